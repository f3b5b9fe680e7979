//! Renders the files that Apache includes for the hand-over and the relay.
//!
//! The templates get their values as JSON. A list of *rows* repeats some lines, and `only_if` keeps or drops them. A
//! *peer* is a server that takes this one's visitors. The *plan* lists this server's sites and peers, and stores some
//! of the operator's settings.
//!
//! Apache needs two pools of connections for each peer, so the peer's address is written in two ways. Connections to
//! its `kept_host` stay open for later requests, and those to its `host` do not. The *unkept* sites, which are those
//! with a primary, use only `host`.

use core::net::IpAddr;

use serde_json::{Value, json};

use crate::tools::web::render::hand_over::{HandOverInput, Rendered, attempts, keeps_connections, one_of};
use crate::tools::web::render::relay::RelayInput;
use crate::tools::web::render::template::{Templates, merged, only_if, rows, templates};

/// The plan's key for the operator's own `RemoteIPHeader`.
pub const ADDRESS_HEADER_KEY: &str = "apache_header";
/// The plan's key for the response headers that the operator's configuration sets. After a hand-over, both servers would
/// set them.
pub const HEADERS_KEY: &str = "apache_response_headers";
const TEMPLATES: Templates = templates! { "apache-relay.conf" "apache-servers.conf" "apache.conf" };

/// Renders the file for an operator who wants only the relay.
pub fn relay_alone(relay: &RelayInput) -> Rendered {
    vec![("apache.conf", TEMPLATES.file("apache-relay.conf", &relay.values(json!({}))))]
}

/// Renders the file that picored's line includes.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let HandOverInput { own, relay, .. } = *input;
    let header: Option<String> = own.plan.copied.get(ADDRESS_HEADER_KEY);
    let response_headers: Vec<String> = own.plan.copied.get(HEADERS_KEY).unwrap_or_default();
    let relay_text = TEMPLATES.render("apache-relay.conf", &relay.values(json!({})));

    let kept_hosts = Vec::from_iter(own.plan.peers.iter().map(|peer| other_spelling(peer.addr)));
    let with_kept_host = |(peer, host): (&Value, &String)| merged(peer, json!({ "kept_host": host }));
    let peers = Vec::from_iter(input.peers().iter().zip(&kept_hosts).map(with_kept_host));
    let unkept_sites = own.plan.sites.iter().filter(|site| !keeps_connections(site));

    let values = input.values(json!({
        // The relay's rules, if picored's line is to bring them too.
        "relays": rows("relay", relay.is_in_line.then_some(relay_text)),
        // The order in which the peers are tried.
        "attempts": attempts(&peers),
        "peers": peers,
        "hosts_pattern": one_of(input.hosts().iter().chain(&kept_hosts)),
        "unkept_pattern": one_of(unkept_sites.flat_map(|site| site.all_names())),
        // The visitor's address travels in the operator's `RemoteIPHeader` if he has one, and otherwise in picored's
        // own.
        "own_header": only_if(header.is_none()),
        "apache_header": header.as_deref().unwrap_or("Picored-Visitor"),
        "response_headers": rows("header", response_headers),
        // The name of a file that must exist for the marks to count. `running` is a link to the daemon's entry in
        // /proc, so the marks lapse when the daemon dies. A container does not see that entry, so it uses `ready`,
        // which always exists.
        "running": if own.plan.container.is_some() { "ready" } else { "running" },
    }));
    vec![("apache.conf", TEMPLATES.file("apache.conf", &values))]
}

/// The same address, written in another way. Apache has one pool of connections for each URL, so a second pool needs that.
fn other_spelling(addr: IpAddr) -> String {
    match addr {
        // inet_aton(3) takes the last two bytes as one number, so 192.0.2.1 is also 192.0.513.
        IpAddr::V4(addr) => {
            let [a, b, c, d] = addr.octets();
            format!("{a}.{b}.{}", u16::from_be_bytes([c, d]))
        }
        // The last two groups may be written like an IPv4 address.
        IpAddr::V6(addr) => {
            let [start @ .., _, _] = addr.segments().map(|group| format!("{group:x}"));
            let [.., a, b, c, d] = addr.octets();
            format!("[{}:{a}.{b}.{c}.{d}]", start.join(":"))
        }
    }
}
