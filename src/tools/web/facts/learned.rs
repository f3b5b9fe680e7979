//! What a server's files need from the surveys of all servers. Only deploy sees those, so it leaves this on each server
//! for `picored install`.
//!
//! What one server says must not add a directive to another's web server, or make it serve a folder such as /etc.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fs;

use serde::{Deserialize, Serialize};

use super::FOLDER;
use super::challenges::CHALLENGES;
use super::survey::WebSurvey;
use crate::encoding::json;

pub const FILE: &str = "learned.json";

/// The content of `learned.json`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learned {
    pub sources: BTreeSet<SourceAddress>,
    /// The names that any server renews. A new server has no ACME client yet, so its relay needs those of the others.
    pub names: BTreeSet<String>,
    /// The folders in which any server's ACME client puts its tokens.
    pub folders: BTreeSet<String>,
    /// Set if some server's certbot answers at port 80 itself, as it does with `--nginx`.
    pub has_certbot: bool,
    /// Set if any server needs the relay.
    pub needs_relay: bool,
}

/// An address that a server's connections come from, and that is not in picored's configuration.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceAddress {
    pub addr: IpAddr,
    /// The address that the configuration has for the same server.
    server: IpAddr,
}

/// The part of `picored __renewals` that the relay is made from. It is empty for a server that shares no name.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Renewals {
    pub is_needed: bool,
    pub renewals: Vec<Renewal>,
    pub names: Vec<String>,
    pub peers: Vec<IpAddr>,
    /// The name of the token that doctor requests to test the relay.
    pub token: String,
}

/// A name whose certificate a server renews over HTTP. acme-clients.sh explains the fields.
#[derive(PartialEq, Serialize, Deserialize)]
pub struct Renewal {
    pub client: String,
    pub name: String,
    pub source: String,
}

impl Renewal {
    /// The `source` of a client that answers at port 80 itself, ahead of the relay.
    pub const AT_PORT_80: &str = "port-80";
    /// The `source` of a renewal that cannot be relayed.
    pub const OTHER: &str = "other";

    pub fn new(client: &str, name: &str, source: &str) -> Self {
        let source = if is_plain(source) { source.trim_end_matches('/') } else { Self::OTHER };
        Self { client: client.into(), name: name.to_ascii_lowercase(), source: source.into() }
    }
}

/// Whether the path has only characters that are safe to write into a web server's configuration.
pub fn is_plain(path: &str) -> bool {
    path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte))
}

impl Learned {
    pub fn stored() -> Option<Self> {
        json::read(&fs::read(format!("{FOLDER}/{FILE}")).ok()?).ok()
    }

    /// Drops the source addresses of servers that are no longer in the configuration, because they may go to a stranger.
    pub fn forget_retired(&mut self, own: &WebSurvey) {
        self.sources.retain(|source| own.servers.contains(&source.server));
    }

    pub fn add_sources(&mut self, other: &WebSurvey, own: &WebSurvey) {
        let Some(site) = other.plan.sites.first() else { return };
        let unknown = other.sources.iter().filter(|addr| !own.servers.contains(addr));
        self.sources.extend(unknown.map(|&addr| SourceAddress { addr, server: site.addr }));
    }

    pub fn add_renewals(&mut self, other: &Renewals) {
        self.needs_relay |= other.is_needed;
        for Renewal { client, name, source } in &other.renewals {
            self.names.insert(name.clone());
            self.has_certbot |= client == "certbot" && source == Renewal::AT_PORT_80;
            if [CHALLENGES, "/acme-challenges", "/www/dehydrated"].iter().any(|end| source.ends_with(end)) {
                self.folders.insert(source.clone());
            }
        }
    }
}
