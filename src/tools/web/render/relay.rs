//! The values for the templates of the relay for ACME challenges.
//!
//! A web server serves a token from its own folders, or else asks each peer in turn. Its requests carry the header
//! Picored-Relay, and a request with that header is never passed on.

use core::net::IpAddr;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::template::{only_if, places, rows};
use crate::tools::web::facts;
use crate::tools::web::facts::challenges::{CHALLENGES, Challenges};
use crate::tools::web::facts::learned::{Learned, Renewals, is_plain};
use crate::tools::web::facts::survey::WebSurvey;

/// The folder with picored's files for the relay.
pub const FOLDER: &str = "/etc/picored-acme";
/// The content of the token with which picored tests the relay.
pub const TOKEN_CONTENT: &str = "relayed by picored\n";
/// The most peers that the relay asks. nginx allows a request ten internal redirects. Each peer takes one, and the
/// relay itself needs three.
pub const PEERS_MAX: usize = 7;
/// The most servers of a site among which the relay works.
pub const RELAY_SERVERS_MAX: usize = PEERS_MAX + 1;
/// The timeout for connecting to a peer, and so the delay that a dead peer causes. It leaves time to repeat one lost SYN.
pub const TIMEOUT_SECS: usize = 2;
/// The time that a peer has to answer once it has taken the connection. A small server may answer slowly while its ACME
/// client generates keys.
const ANSWER_SECS: usize = 5;

/// The input from which the adapters render one server's relay.
pub struct RelayInput {
    /// The values for the templates, as one JSON object.
    pub values: Value,
    /// The folders in which picored puts its own test token.
    own_folders: Vec<String>,
    /// The fixed addresses that the relay asks, in order.
    pub peers: Vec<IpAddr>,
    /// Set if the hand-over's file includes the relay, so that picored's line brings both.
    ///
    /// That is the normal case. But in Apache and Caddy, the relay would hide the operator's own rules for challenges.
    /// So if the web server has such rules, the relay is included only if some server needs it.
    pub is_in_line: bool,
}

impl RelayInput {
    /// `own` has the certificates that this server renews, `sites` what was found in its web server, and `learned` what
    /// deploy has found on the other servers.
    pub fn new(own: &Renewals, sites: &WebSurvey, learned: &Learned) -> Self {
        // `has_rules`: the web server has rules of its own for challenges. `is_unread`: its container has not started
        // yet, so its folders for tokens are unknown.
        let Challenges { has_rules, is_unread, .. } = sites.challenges;
        let addrs = distinct(&own.peers);
        let count = own.places.max(addrs.len()).min(PEERS_MAX);
        let webroots = webroots(own, sites);
        let names = own.names.iter().chain(&learned.names).filter(|name| is_plain_name(name));

        let values = json!({
            // A part of the names of the relay's locations in nginx.
            "label": "picored",
            "relay_places": places(count),
            "has_webroots": only_if(!webroots.is_empty()),
            "webroots": webroots,
            // For `certbot --nginx`, the relay needs a location for challenges. That would hide the site's own rules,
            // so it is left out if there are any. `only_if` makes a value with which a template keeps or drops some
            // lines.
            "certbot": only_if(learned.has_certbot && !has_rules),
            "known_folders": only_if(!is_unread),
            "unknown_folders": only_if(is_unread),
            "folders": rows("folder", folders(own, sites, learned)),
            "relay_names": rows("name", BTreeSet::from_iter(names)),
            // A made-up host name of 253 characters, the most that DNS allows. Caddy tries the block with the longest
            // name first, so this name puts the relay's block before the operator's.
            "longest_name": "picored.".repeat(30) + "relay.invalid",
            "answer_timeout": ANSWER_SECS,
            "total_timeout": ANSWER_SECS * (count + 1),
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

/// The folders in which the relay looks for tokens: those that deploy has found on any server, picored's own, those of
/// this server's ACME clients, and those that its web server serves tokens from.
fn folders(own: &Renewals, sites: &WebSurvey, learned: &Learned) -> BTreeSet<String> {
    let mut folders = learned.folders.clone();
    folders.extend(own_folders(sites));
    folders.extend(own.renewals.iter().map(|renewal| renewal.source.clone()));
    folders.extend(sites.challenges.folders.iter().cloned());

    // This drops `/`, unsafe paths, and the sources of renewals that are no folder, such as `port-80`.
    folders.retain(|folder| is_safe_folder(folder));
    folders
}

/// The template's rows for the folders of the shared names. Each counts only for its own name, because another site's may
/// belong to another customer.
fn webroots(own: &Renewals, sites: &WebSurvey) -> Vec<Value> {
    let is_shared = |name: &String| {
        own.names.contains(name) || sites.plan.sites.iter().any(|site| site.aliases.contains(name))
    };
    let roots = sites.challenges.webroots.iter();
    let usable = roots.filter(|(name, root)| is_shared(name) && is_plain_name(name) && is_safe_folder(root));
    usable.map(|(name, root)| json!({ "name": name, "root": root })).collect()
}

fn is_safe_folder(folder: &str) -> bool {
    folder.len() > 1 && folder.starts_with('/') && is_plain(folder)
}

/// The folders in which picored puts its test token. A container gets a second one, inside the hand-over's folder.
fn own_folders(sites: &WebSurvey) -> Vec<String> {
    let mut folders = vec![format!("{FOLDER}/webroot{CHALLENGES}")];
    if sites.plan.container.is_some() {
        folders.push(format!("{}/tokens", facts::FOLDER));
    }
    folders
}

/// Whether the host name is safe to write into a web server's configuration. A wildcard is not.
pub fn is_plain_name(name: &str) -> bool {
    name.starts_with(char::is_alphanumeric)
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
}
