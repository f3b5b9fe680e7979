//! The relay for ACME challenges, as configuration for nginx, Apache and Caddy.
//!
//! A web server serves a token from its own folders, or else asks each peer in turn. Its requests carry the header
//! Picored-Relay, and a request with that header is never passed on.

use core::net::IpAddr;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::learned::{Learned, Renewals};
use super::template::{self, merged, only_if, rows};
use crate::tools::web::hand_over::{CHALLENGES, Survey};

pub const FOLDER: &str = "/etc/picored-acme";
pub const TOKEN_CONTENT: &str = "relayed by picored\n";
/// Each peer takes an internal redirect. nginx allows ten, and the relay needs three more.
pub const PEERS_MAX: usize = 7;
/// What a dead peer costs. It leaves time to repeat one lost SYN.
pub(super) const TIMEOUT_SECS: usize = 2;
/// For a peer that has taken the connection. A small server is busy while it makes its keys.
const ANSWER_SECS: usize = 5;

/// One server's relay.
pub(super) struct Relay {
    values: Value,
    /// In Apache and Caddy, the relay hides the site's own rules. So the hand-over's line may leave it out.
    pub is_in_line: bool,
}

impl Relay {
    pub fn new(own: &Renewals, sites: Option<&Survey>, learned: &Learned) -> Self {
        let has_rules = sites.is_some_and(|sites| sites.challenges.has_rules);
        let hosts = hosts(&own.peers);
        let peers = hosts.iter().zip(1..);
        let peers = peers.map(|(host, number)| json!({ "host": host, "number": number, "next": number + 1 }));
        let names = own.names.iter().chain(&learned.names).filter(|name| is_plain_name(name));

        let values = json!({
            "label": "picored",
            "peers": Value::from_iter(peers),
            "hosts": hosts.join(" "),
            // For `certbot --nginx`, the relay has a location that hides the site's own.
            "certbot": only_if(learned.has_certbot && !has_rules),
            "captures": captures(sites.map_or(0, |sites| sites.plan.nginx.captures)),
            "folders": rows("folder", folders(own, sites, learned)),
            "names": rows("name", BTreeSet::from_iter(names)),
            "longest_name": "picored.".repeat(30) + "relay.invalid",
            "timeout": TIMEOUT_SECS,
            "answer_timeout": ANSWER_SECS,
            "total_timeout": ANSWER_SECS * (hosts.len() + 1),
        });
        Self { values, is_in_line: !has_rules || learned.needs_relay }
    }

    /// The paths and contents of the relay alone.
    pub fn files(&self, token: &str) -> [(String, String); 4] {
        [
            (format!("{}/{token}", own_tokens()), TOKEN_CONTENT.into()),
            (format!("{FOLDER}/nginx.conf"), template::file("nginx-relay-alone.conf", &self.values)),
            (format!("{FOLDER}/apache.conf"), template::file("apache-relay.conf", &self.values)),
            (format!("{FOLDER}/Caddyfile"), template::file("caddy-relay-site.conf", &self.values)),
        ]
    }

    /// Relays with different labels can stand in one server block.
    pub fn text(&self, template: &str, label: &str) -> String {
        template::render(template, &merged(&self.values, json!({ "label": label })))
    }
}

fn hosts(peers: &[IpAddr]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    peers.iter().filter(|peer| seen.insert(**peer)).take(PEERS_MAX).map(|peer| in_url(*peer)).collect()
}

/// Where ACME clients put their tokens.
fn folders(own: &Renewals, sites: Option<&Survey>, learned: &Learned) -> BTreeSet<String> {
    let mut folders = learned.folders.clone();
    folders.insert(own_tokens());
    folders.extend(own.renewals.iter().map(|renewal| renewal.source.clone()));
    folders.extend(sites.iter().flat_map(|sites| sites.challenges.folders.clone()));

    folders.retain(|folder| folder.len() > 1 && folder.starts_with('/') && is_plain(folder));
    folders
}

fn own_tokens() -> String {
    format!("{FOLDER}/webroot{CHALLENGES}")
}

/// No other characters go into a web server's configuration.
pub fn is_plain(path: &str) -> bool {
    path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte))
}

fn is_plain_name(name: &str) -> bool {
    name.starts_with(char::is_alphanumeric)
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
}

/// The rows that save and restore nginx's `$1` to `$COUNT`.
pub(super) fn captures(count: usize) -> Value {
    if count == 0 {
        return json!([]);
    }
    let saved = Vec::from_iter((1..=count).map(|number| format!("${number}")));
    json!([{ "saved": saved.join(" "), "pattern": vec!["(.*)"; count].join(" ") }])
}

pub fn in_url(addr: IpAddr) -> String {
    if addr.is_ipv6() { format!("[{addr}]") } else { addr.to_string() }
}
