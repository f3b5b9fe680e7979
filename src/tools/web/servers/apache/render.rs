//! Renders the files that Apache includes for the hand-over and the relay.
//!
//! Apache chooses its settings for a connection by the URL. An address in its usual spelling leads to a pool of kept
//! connections, which only a peer with a fixed address has. picored's own spelling leads to a new connection.

use serde_json::{Value, json};

use crate::tools::web::marks::{SPELLING_PATTERN, SPELLINGS, in_url};
use crate::tools::web::render::hand_over::{
    HOP, HandOverInput, Rendered, keeps_connections, one_of, patterns,
};
use crate::tools::web::render::template::{Templates, only_if, rows, templates};

/// The plan's key for the operator's own `RemoteIPHeader`.
pub const ADDRESS_HEADER_KEY: &str = "apache_header";
/// The plan's key for whether the operator has set `RemoteIPProxyProtocol`.
pub const PROXY_PROTOCOL_KEY: &str = "apache_proxy_protocol";
/// The plan's key for the response headers that the operator's configuration sets. After a hand-over, both servers would
/// set them.
pub const HEADERS_KEY: &str = "apache_response_headers";
const TEMPLATES: Templates = templates! {
    "apache-guarded.conf" "apache-list.conf" "apache-relay.conf" "apache-verify.conf" "apache-write.conf" "apache.conf"
};
/// All addresses. Apache refuses the prefix length 0.
const EVERYBODY: &str = "0.0.0.0/1 128.0.0.0/1 ::/1 8000::/1";

/// Renders the file for an operator who wants only the relay.
pub fn relay_alone(input: &HandOverInput<'_>) -> Rendered {
    vec![("apache.conf", TEMPLATES.file("apache-relay.conf", &values(input)))]
}

/// Renders the file that picored's line includes.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    vec![("apache.conf", TEMPLATES.file("apache.conf", &values(input)))]
}

fn values(input: &HandOverInput<'_>) -> Value {
    let plan = &input.own.plan;
    let marks = plan.marks.display();
    let header: Option<String> = plan.copied.get(ADDRESS_HEADER_KEY);
    let response_headers: Vec<String> = plan.copied.get(HEADERS_KEY).unwrap_or_default();
    let unkept_sites = plan.sites.iter().filter(|site| !keeps_connections(site));
    let pooled_hosts = Vec::from_iter(input.pooled().iter().map(|peer| in_url(peer.addr)));
    let pooled = input.pooled().iter().map(|peer| json!({ "address": peer.addr, "host": in_url(peer.addr) }));

    // Apache's list of proxies is fixed. If a sender can have any address, the list has all, and only the proof counts.
    let has_own_way = header.is_some() || plan.copied.get(PROXY_PROTOCOL_KEY) == Some(true);
    let (senders, sender_patterns) = if input.own.is_open && !has_own_way {
        (EVERYBODY.into(), vec![".*".into()])
    } else {
        // An empty list is refused.
        let listed = input.fixed_senders().into_iter().map(|addr| format!(" {addr}"));
        (format!("{HOP}{}", String::from_iter(listed)), patterns(input.fixed_senders()))
    };
    let is_proved = format!(
        "-f '{marks}/leases/%{{CONN_REMOTE_ADDR}}' || (req_novary('Picored-Secret') =~ /^[0-9a-f]{{32}}$/ && \
         -f '{marks}/senders/%{{CONN_REMOTE_ADDR}}/%{{req_novary:Picored-Secret}}')"
    );
    let forgeries = sender_patterns.iter().map(|pattern| {
        format!("%{{CONN_REMOTE_ADDR}} != %{{REMOTE_ADDR}} && %{{CONN_REMOTE_ADDR}} =~ /^({pattern})$/ && !({is_proved})")
    });

    input.values(json!({
        "pooled": Value::from_iter(pooled),
        "pooled_pattern": one_of(&pooled_hosts),
        "spellings": rows("spelling", SPELLINGS),
        "spelling_pattern": SPELLING_PATTERN,
        "unkept_pattern": one_of(unkept_sites.flat_map(|site| site.all_names())),
        "senders": senders,
        "forgeries": rows("condition", forgeries),
        // A request that one of our servers has made itself, and not on behalf of a visitor.
        "from_server": format!("-z req_novary('X-Forwarded-For') && -f '{marks}/senders/%{{REMOTE_ADDR}}/known'"),
        // The visitor's address travels in the operator's `RemoteIPHeader` if he has one, and otherwise in picored's
        // own.
        "own_header": only_if(header.is_none()),
        "apache_header": header.as_deref().unwrap_or("Picored-Visitor"),
        "response_headers": rows("header", response_headers),
        // The name of a file that must exist for the marks to count. `running` is a link to the daemon's entry in
        // /proc, so the marks lapse when the daemon dies. A container does not see that entry, so it uses `ready`,
        // which always exists.
        "running": if plan.container.is_some() { "ready" } else { "running" },
    }))
}
