//! `plan.json`: the sites that this server shares with others, as `install` or deploy has made the web servers' files for them.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::book::{Peer, PeerBook};
use super::challenges::Challenges;

/// This server's sites and their peers. The daemon's children test and mark the sites by it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct HandOverPlan {
    /// This server's name.
    pub node: String,
    /// The folder of the marks.
    pub marks: PathBuf,
    /// The folder in memory in which marks can be set while the disk cannot be written.
    pub marks_in_memory: Option<PathBuf>,
    /// A hash of the files that were written with this plan. The web server sends that of the files which it has loaded.
    /// Version 0.10 has written none.
    pub files_id: Option<String>,
    /// What the web server can see of this machine.
    #[serde(default)]
    pub sight: Sight,
    /// The host names that must not be handed over, because the web server's configuration makes that unsafe. They are
    /// stored because the daemon's user may be unable to read that configuration.
    #[serde(default)]
    pub forbidden: Vec<String>,
    /// Set if the operator has chosen to do without the hand-over.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_waived: bool,
    /// Set if the first install has found a proxy that cannot hand over. The tests then report the hand-over as broken. An
    /// upgrade never sets it, so that an existing installation does not suddenly begin to warn.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_other_proxy: bool,
    /// The fixed addresses at which the relay asks the other servers.
    #[serde(default)]
    pub relayed: Vec<IpAddr>,
    /// The peers of all sites. The file has only those with a fixed address, and [`Self::read_in`] adds the current ones.
    pub peers: Vec<Peer>,
    /// The peers that a test leaves out, by name.
    #[serde(skip)]
    pub left_out: BTreeSet<String>,
    /// The sites that this server shares with at least one peer.
    pub sites: Vec<SharedSite>,
    /// The web server's container, or `None` if the web server runs on the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Container>,
    /// The operator's own settings of the web server, as far as picored's files depend on them.
    #[serde(flatten)]
    pub copied: Copied,
}

/// What a web server can see of its machine. That decides how a mark can be made to lapse.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Sight {
    /// It sees the marks in memory, and the daemon's entry in /proc.
    #[default]
    All,
    /// It sees the marks in memory, but no process of another user.
    Files,
    /// It sees only the marks on the disk, because it runs in a container or under SELinux.
    Disk,
}

/// An app that this server shares with at least one peer.
#[derive(Clone, Serialize, Deserialize)]
pub struct SharedSite {
    pub app: String,
    /// This server's address for the site.
    pub addr: IpAddr,
    /// The site's host names.
    pub names: Vec<String>,
    /// Each name's counterpart with or without `www`. The site may or may not serve it.
    pub aliases: Vec<String>,
    /// The site's peers, as positions in [`HandOverPlan::peers`].
    pub peers: Vec<usize>,
    /// How many peers the site can have, whichever members come and go.
    #[serde(default)]
    pub places: usize,
    /// Set if only one server of the site is in DNS at a time (`publish_max` is 1).
    #[serde(default)]
    pub has_primary: bool,
    /// The name of the server that the configuration makes the primary. `None` unless the site's standbys are
    /// read-only.
    pub only_writer: Option<String>,
}

/// The facts about a web server's container. They are stored, so that a set-up can reuse them while the container is
/// down.
#[derive(Clone, Serialize, Deserialize)]
pub struct Container {
    /// The port for HTTPS inside the container.
    pub port: u16,
    /// How the web server in the container answers a CA's challenges.
    pub challenges: Challenges,
}

/// Settings from the operator's own web server configuration that picored's files must repeat or respect, such as nginx's
/// limit for uploads. Each adapter has its own keys.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Copied(BTreeMap<String, Value>);

impl Copied {
    /// The setting with this key. `None` if it is missing, or is no `T`.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        T::deserialize(self.0.get(key)?).ok()
    }

    pub fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub fn set(&mut self, key: &str, value: &impl Serialize) {
        self.0.insert(key.into(), json!(value));
    }
}

impl SharedSite {
    /// The site's host names, and then their aliases.
    pub fn all_names(&self) -> impl Iterator<Item = &String> {
        self.names.iter().chain(&self.aliases)
    }
}

impl HandOverPlan {
    /// The folder with the plan for a configuration file: /etc/picored-web for /etc/picored.json.
    pub fn folder_of(config: &Path) -> String {
        format!("{}-web", config.with_extension("").display())
    }

    /// Reads the plan that belongs to the configuration file at `config`. `None` if there is no plan.
    pub fn read(config: &Path) -> Result<Option<Self>, String> {
        Self::read_in(&Self::folder_of(config))
    }

    /// Reads the plan in this folder, with the peers that the marks have now. `None` if there is no plan.
    pub fn read_in(folder: &str) -> Result<Option<Self>, String> {
        let Some(mut plan) = Self::as_written(folder)? else { return Ok(None) };
        if let Some(book) = PeerBook::read(&plan.marks).filter(|_| plan.files_id.is_some()) {
            plan.adopt(&book);
        }
        Ok(Some(plan))
    }

    /// Gives the sites the addresses and the peers that the book has for them.
    pub fn adopt(&mut self, book: &PeerBook) {
        for site in &mut self.sites {
            let Some(current) = book.sites.get(&site.app) else { continue };
            site.addr = current.addr;
            site.peers = current.peers.iter().map(|peer| position_in(&mut self.peers, peer)).collect();
        }
    }

    /// Reads `plan.json` in this folder. `None` if there is no such file.
    pub fn as_written(folder: &str) -> Result<Option<Self>, String> {
        let path = format!("{folder}/plan.json");
        let plan = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
        };
        plan.map_err(|why| format!("{path}: {why}; run `picored install` or scripts/deploy"))
    }

    /// The address at which this server's web server listens. It is that of the first site.
    pub fn addr(&self) -> Option<IpAddr> {
        self.sites.first().map(|site| site.addr)
    }

    /// The site's peers, each with its place in the site's list. The first place is 1.
    pub fn peers_of(&self, site: &SharedSite) -> Vec<(usize, &Peer)> {
        let peers = site.peers.iter().filter_map(|&position| self.peers.get(position));
        (1..).zip(peers).filter(|(_, peer)| !self.left_out.contains(&peer.node)).collect()
    }
}

/// Returns the peer's position in the list, and appends the peer if it is new.
pub fn position_in(peers: &mut Vec<Peer>, peer: &Peer) -> usize {
    peers.iter().position(|known| known == peer).unwrap_or_else(|| {
        peers.push(peer.clone());
        peers.len() - 1
    })
}

/// The text with which the web server on the server `node` answers a test request, so that the test sees which server
/// it has reached. The name is in hex, because it may have characters that are not allowed in a web server's
/// configuration.
pub fn answer_of(node: &str) -> String {
    node.bytes().fold("picored-".into(), |answer, byte| format!("{answer}{byte:02x}"))
}
