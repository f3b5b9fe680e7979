//! What a server's web server files need to know about the other servers.
//!
//! Each server reports its sites in a *survey*, and the certificates that it renews in [`Renewals`]. Only deploy sees the
//! reports of all servers. It stores this summary on each, so that a later `picored install` there makes the same files. A
//! *token* is the file that an ACME client offers to the CA to prove that it controls a name.
//!
//! Another server's report is not trusted. It must not add a directive to this web server, or make it serve a folder such
//! as /etc. So a path must have only plain characters, and end as a folder for tokens usually does.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fs;

use serde::{Deserialize, Serialize};

use super::FOLDER;
use super::challenges::CHALLENGES;
use super::survey::WebSurvey;
use crate::encoding::json;

/// The name of the file in picored's folder that has [`Learned`].
pub const FILE: &str = "learned.json";

/// The content of `learned.json`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Learned {
    /// The addresses from which the servers' connections come, as far as picored's configuration lacks them. The web
    /// server must accept handed-over requests from these too.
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
    /// The address that the connections come from.
    pub addr: IpAddr,
    /// The address that the configuration has for the same server.
    pub server: IpAddr,
}

/// One server's report on its certificates: the part of the output of `picored __renewals` that the relay is made from.
/// It is empty for a server that shares no host name with another.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Renewals {
    /// Whether this server needs the other servers to relay its challenges.
    pub is_needed: bool,
    /// The certificates that this server renews.
    pub renewals: Vec<Renewal>,
    /// The names that this server shares with others.
    pub names: Vec<String>,
    /// The fixed addresses at which the relay asks the other servers.
    pub peers: Vec<IpAddr>,
    /// How many servers the relay can have to ask, whichever members come and go.
    pub places: usize,
    /// The name of the token that doctor requests to test the relay.
    pub token: String,
}

/// A name whose certificate a server renews over HTTP.
#[derive(PartialEq, Serialize, Deserialize)]
pub struct Renewal {
    /// The ACME client, such as `certbot`.
    pub client: String,
    /// The host name in the certificate.
    pub name: String,
    /// Where the client puts its tokens: a folder, [`Self::AT_PORT_80`] or [`Self::OTHER`].
    pub source: String,
}

impl Renewal {
    /// The `source` of a client that uses no folder, because it answers the CA at port 80 itself, before the relay sees
    /// the request.
    pub const AT_PORT_80: &str = "port-80";
    /// The `source` of a renewal that cannot be relayed.
    pub const OTHER: &str = "other";

    /// Describes a renewal. A `source` with unsafe characters becomes [`Self::OTHER`].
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
    /// Reads the summary that the last deploy has stored on this server.
    pub fn stored() -> Option<Self> {
        json::read(&fs::read(format!("{FOLDER}/{FILE}")).ok()?).ok()
    }

    /// Drops the source addresses of servers that are no longer in the configuration, because a provider may give such
    /// an address to a stranger. `own` is this server's survey, whose `servers` has all addresses in the configuration.
    pub fn forget_retired(&mut self, own: &WebSurvey) {
        self.sources.retain(|source| own.servers.contains(&source.server));
    }

    /// Adds the addresses from which the server with the survey `other` connects, unless the configuration has them
    /// already. `own` is the survey of the server whose files are being made.
    pub fn add_sources(&mut self, other: &WebSurvey, own: &WebSurvey) {
        let Some(site) = other.plan.sites.first() else { return };
        let unknown = other.sources.iter().filter(|addr| !own.servers.contains(addr));
        self.sources.extend(unknown.map(|&addr| SourceAddress { addr, server: site.addr }));
    }

    /// Adds what the relay must know from one server's report on its certificates.
    pub fn add_renewals(&mut self, other: &Renewals) {
        self.needs_relay |= other.is_needed;
        for Renewal { client, name, source } in &other.renewals {
            self.names.insert(name.clone());
            self.has_certbot |= client == "certbot" && source == Renewal::AT_PORT_80;
            // Only a folder with one of the endings that ACME clients use is accepted.
            if [CHALLENGES, "/acme-challenges", "/www/dehydrated"].iter().any(|end| source.ends_with(end)) {
                self.folders.insert(source.clone());
            }
        }
    }
}
