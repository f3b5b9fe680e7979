//! The values for the templates of the relay for ACME challenges.
//!
//! A web server serves a token from its own folders, or else asks each peer in turn. Its requests carry the header
//! Picored-Relay, and a request with that header is never passed on.
//!
//! A *token* is the file that the CA requests to see who controls a name. It exists only on the server that is renewing,
//! but the CA may ask any server in DNS. The *peers* are those other servers. An *adapter* is the code for one kind of web
//! server.

use core::net::IpAddr;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::template::{merged, only_if, rows};
use crate::tools::web::facts;
use crate::tools::web::facts::challenges::CHALLENGES;
use crate::tools::web::facts::learned::{Learned, Renewals, is_plain};
use crate::tools::web::facts::survey::WebSurvey;

pub const FOLDER: &str = "/etc/picored-acme";
pub const TOKEN_CONTENT: &str = "relayed by picored\n";
/// The most peers that the relay asks. Each takes one of nginx's ten internal redirects, and the relay needs three more.
pub const PEERS_MAX: usize = 7;
/// The timeout for connecting to a peer, and so the delay that a dead peer causes. It leaves time to repeat one lost SYN.
pub const TIMEOUT_SECS: usize = 2;
/// The time that a peer has to answer once it has taken the connection. A small server is busy while it makes its keys.
const ANSWER_SECS: usize = 5;

/// The input from which the adapters render one server's relay.
pub struct RelayInput {
    values: Value,
    /// The folders in which picored puts its own test token.
    own_folders: Vec<String>,
    pub peers: Vec<IpAddr>,
    /// Set if the hand-over's file includes the relay, so that picored's line brings both. In Apache and Caddy, the relay
    /// hides the operator's own rules for challenges. A site with such rules therefore gets it only if some server needs
    /// it.
    pub is_in_line: bool,
}

impl RelayInput {
    /// `own` has the certificates that this server renews, `sites` what was found in its web server, and `learned` what
    /// deploy has found on the other servers.
    pub fn new(own: &Renewals, sites: Option<&WebSurvey>, learned: &Learned) -> Self {
        let has_rules = sites.is_some_and(|sites| sites.challenges.has_rules);
        let is_unread = sites.is_some_and(|sites| sites.challenges.is_unread);
        let addrs = distinct(&own.peers);
        let hosts = Vec::from_iter(addrs.iter().copied().map(in_url));
        let peers = hosts.iter().zip(1..);
        let peers = peers.map(|(host, number)| json!({ "host": host, "number": number, "next": number + 1 }));
        let names = own.names.iter().chain(&learned.names).filter(|name| is_plain_name(name));

        let values = json!({
            "label": "picored",
            "peers": Value::from_iter(peers),
            "hosts": hosts.join(" "),
            // For `certbot --nginx`, the relay has a location that hides the site's own.
            "certbot": only_if(learned.has_certbot && !has_rules),
            "known_folders": only_if(!is_unread),
            "unknown_folders": only_if(is_unread),
            "folders": rows("folder", folders(own, sites, learned)),
            "names": rows("name", BTreeSet::from_iter(names)),
            "longest_name": "picored.".repeat(30) + "relay.invalid",
            "timeout": TIMEOUT_SECS,
            "answer_timeout": ANSWER_SECS,
            "total_timeout": ANSWER_SECS * (hosts.len() + 1),
        });
        Self {
            values,
            own_folders: own_folders(sites),
            peers: addrs,
            is_in_line: !has_rules || learned.needs_relay,
        }
    }

    /// The paths of the token that doctor asks for. A container gets a second one, because it need not mount the relay's
    /// own folder.
    pub fn token_paths(&self, token: &str) -> Vec<String> {
        self.own_folders.iter().map(|folder| format!("{folder}/{token}")).collect()
    }

    /// Adds the relay's values to a web server's own.
    pub fn values(&self, own_values: Value) -> Value {
        merged(&self.values, own_values)
    }
}

/// The first [`PEERS_MAX`] different addresses, in their order.
fn distinct(peers: &[IpAddr]) -> Vec<IpAddr> {
    let mut distinct = Vec::new();
    for peer in peers {
        if distinct.len() < PEERS_MAX && !distinct.contains(peer) {
            distinct.push(*peer);
        }
    }
    distinct
}

/// The folders in which the relay looks for tokens.
fn folders(own: &Renewals, sites: Option<&WebSurvey>, learned: &Learned) -> BTreeSet<String> {
    let mut folders = learned.folders.clone();
    folders.extend(own_folders(sites));
    folders.extend(own.renewals.iter().map(|renewal| renewal.source.clone()));
    folders.extend(sites.iter().flat_map(|sites| sites.challenges.folders.clone()));

    folders.retain(|folder| folder.len() > 1 && folder.starts_with('/') && is_plain(folder));
    folders
}

fn own_folders(sites: Option<&WebSurvey>) -> Vec<String> {
    let mut folders = vec![format!("{FOLDER}/webroot{CHALLENGES}")];
    if sites.is_some_and(|sites| sites.plan.container.is_some()) {
        folders.push(format!("{}/tokens", facts::FOLDER));
    }
    folders
}

pub fn is_plain_name(name: &str) -> bool {
    name.starts_with(char::is_alphanumeric)
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
}

pub fn in_url(addr: IpAddr) -> String {
    if addr.is_ipv6() { format!("[{addr}]") } else { addr.to_string() }
}
