//! The *book*: the other servers as picored last knew them. The marks with their addresses are made from it.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::encoding::json;

/// The book's file, in the folder of the marks.
pub const FILE: &str = "peers.json";
/// The word that stands for the secret while none is known. No web server accepts it.
pub const NO_SECRET: &str = "none";

/// The content of [`FILE`].
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerBook {
    /// This server's address and its peers for each app.
    pub sites: BTreeMap<String, SitePeers>,
    /// The addresses at which the relay asks, in order.
    pub relayed: Vec<IpAddr>,
    /// The addresses of this server.
    pub own: BTreeSet<IpAddr>,
    /// The addresses of the other servers. A request from there may name a visitor if it has a secret.
    pub senders: BTreeSet<IpAddr>,
    /// A secret for each gossip key. This server shows the first, and accepts all.
    pub secrets: Vec<String>,
    /// The addresses in the configuration. One that was missing here the last time belongs to a new server.
    pub listed: BTreeSet<IpAddr>,
    /// The leases of servers that cannot prove anything yet.
    pub advances: BTreeMap<IpAddr, Advance>,
}

/// Another server to which visitors can be handed over.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// The server's name.
    pub node: String,
    /// The address at which its web server is reached.
    pub addr: IpAddr,
}

/// The servers of one site.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct SitePeers {
    /// This server's address for the site.
    pub addr: IpAddr,
    /// The peers, the best first.
    pub peers: Vec<Peer>,
}

/// A lease that does not depend on the daemon. A new server needs one to get its first certificate, which it must have
/// before picored can be installed there.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Advance {
    /// The end of the lease, in seconds since 1970.
    pub until: u64,
    /// Set if the address was in the configuration when this server got its first book. Its server may then have died long ago.
    pub is_inherited: bool,
}

impl PeerBook {
    /// Whether a site has another address of its own than in the `former` book, or a peer that it lacked there.
    pub fn has_news_since(&self, former: &Self) -> bool {
        self.sites.iter().any(|(app, site)| {
            former.sites.get(app).is_none_or(|former| {
                former.addr != site.addr || site.peers.iter().any(|peer| !former.peers.contains(peer))
            })
        })
    }

    /// The book in this folder of marks. A damaged one counts as missing, because the daemon makes it again.
    pub fn read(marks: &Path) -> Option<Self> {
        json::read(&fs::read(marks.join(FILE)).ok()?).ok()
    }

    /// The secret that this server shows.
    pub fn secret(&self) -> &str {
        self.secrets.first().map_or(NO_SECRET, String::as_str)
    }
}
