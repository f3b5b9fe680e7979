//! Renders the files that Apache includes for the hand-over and the relay.
//!
//! The templates get their values as JSON, in which a list of *rows* repeats some lines. A *peer* is a server that takes
//! this one's visitors. Each peer is written in two ways: Apache keeps the connections to its `kept_host` open, and not
//! those to its `host`. The *unkept* sites use only the latter.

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
const TEMPLATES: Templates = templates! { "apache-relay.conf" "apache.conf" };

pub fn relay_alone(relay: &RelayInput) -> Rendered {
    vec![("apache.conf", TEMPLATES.file("apache-relay.conf", &relay.values(json!({}))))]
}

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
        "relays": rows("relay", relay.is_in_line.then_some(relay_text)),
        "attempts": attempts(&peers),
        "peers": peers,
        "hosts_pattern": one_of(input.hosts().iter().chain(&kept_hosts)),
        "unkept_pattern": one_of(unkept_sites.flat_map(|site| site.all_names())),
        "own_header": only_if(header.is_none()),
        "apache_header": header.as_deref().unwrap_or("Picored-Visitor"),
        "response_headers": rows("header", response_headers),
        // The file that must exist for the marks to count. `running` is a link to the daemon's entry in /proc, so the marks
        // lapse when the daemon dies. A container does not see that entry, and looks for another file.
        "running": if own.plan.container.is_some() { "ready" } else { "running" },
    }));
    vec![("apache.conf", TEMPLATES.file("apache.conf", &values))]
}

/// The same address, written in another way. Apache has one pool of connections for each URL, so a second pool needs that.
fn other_spelling(addr: IpAddr) -> String {
    match addr {
        // As inet_aton(3) reads it.
        IpAddr::V4(addr) => {
            let [a, b, c, d] = addr.octets();
            format!("{a}.{b}.{}", u16::from_be_bytes([c, d]))
        }
        IpAddr::V6(addr) => {
            let [start @ .., _, _] = addr.segments().map(|group| format!("{group:x}"));
            let [.., a, b, c, d] = addr.octets();
            format!("[{}:{a}.{b}.{c}.{d}]", start.join(":"))
        }
    }
}
