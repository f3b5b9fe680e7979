//! What a server's files need from the surveys of all servers. Only deploy sees those, so it leaves this on each server
//! for `picored install`.
//!
//! What one server says must not add a directive to another's web server, or make it serve a folder such as /etc.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fs;

use serde::{Deserialize, Serialize};

use crate::encoding::json;
use crate::tools::web::hand_over::{CHALLENGES, FOLDER, Survey};

pub const FILE: &str = "learned.json";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learned {
    pub sources: BTreeSet<Source>,
    /// A new server has no ACME client yet, so it gets the others' names and webroots.
    pub names: BTreeSet<String>,
    pub folders: BTreeSet<String>,
    /// A certbot answers at port 80 itself, as with `--nginx`.
    pub has_certbot: bool,
    pub needs_relay: bool,
}

/// An address that a server's connections come from, and that is not in the file.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Source {
    pub addr: IpAddr,
    /// That server's address in the file.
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
    /// The one that doctor asks for.
    pub token: String,
}

/// A name whose certificate a server renews over HTTP. acme-clients.sh explains the fields.
#[derive(Serialize, Deserialize)]
pub struct Renewal {
    pub client: String,
    pub name: String,
    pub source: String,
}

impl Learned {
    pub fn stored() -> Option<Self> {
        json::read(&fs::read(format!("{FOLDER}/{FILE}")).ok()?).ok()
    }

    /// A retired server's addresses may go to a stranger.
    pub fn forget_retired(&mut self, own: &Survey) {
        self.sources.retain(|source| own.servers.contains(&source.server));
    }

    pub fn add_sources(&mut self, other: &Survey, own: &Survey) {
        let Some(site) = other.plan.sites.first() else { return };
        let unknown = other.sources.iter().filter(|addr| !own.servers.contains(addr));
        self.sources.extend(unknown.map(|&addr| Source { addr, server: site.addr }));
    }

    pub fn add_renewals(&mut self, other: &Renewals) {
        self.needs_relay |= other.is_needed;
        for Renewal { client, name, source } in &other.renewals {
            self.names.insert(name.clone());
            self.has_certbot |= client == "certbot" && source == "port-80";
            if [CHALLENGES, "/acme-challenges", "/www/dehydrated"].iter().any(|end| source.ends_with(end)) {
                self.folders.insert(source.clone());
            }
        }
    }
}
