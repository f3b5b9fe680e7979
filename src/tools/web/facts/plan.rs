//! `plan.json`: what deploy has made the web servers' files from.

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::challenges::Challenges;

#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub node: String,
    /// The folder of the marks.
    pub marks: PathBuf,
    /// Where they can be set while the disk cannot be written.
    pub marks_in_memory: Option<PathBuf>,
    /// The web servers' files answer the tests that need a real hand-over. Those of version 0.6 do not.
    #[serde(default)]
    pub has_real_tests: bool,
    /// The names that must not be handed over, for a daemon that may not read what deploy has read.
    #[serde(default)]
    pub forbidden: Vec<String>,
    /// The operator does without the hand-over.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_waived: bool,
    /// The first install has found a proxy that cannot hand over. An upgrade does not set it, and so starts no warning.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_other_proxy: bool,
    /// The web servers number them from 1.
    pub peers: Vec<Peer>,
    pub sites: Vec<Site>,
    /// `None` if the web server runs on the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Container>,
    #[serde(flatten)]
    pub copied: Copied,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct Peer {
    pub node: String,
    pub addr: IpAddr,
}

#[derive(Serialize, Deserialize)]
pub struct Site {
    pub app: String,
    /// This server's.
    pub addr: IpAddr,
    pub names: Vec<String>,
    /// `www` or the bare domain, which the site may or may not have.
    pub aliases: Vec<String>,
    /// Positions in [`Plan::peers`].
    pub peers: Vec<usize>,
    /// `publish_max` is 1.
    #[serde(default)]
    pub has_primary: bool,
    /// The primary that the file names, if the standbys are read-only.
    pub only_writer: Option<String>,
}

/// What a survey keeps while the container is down.
#[derive(Clone, Serialize, Deserialize)]
pub struct Container {
    /// Its own port for HTTPS.
    pub port: u16,
    pub challenges: Challenges,
}

/// What the adapters have copied from their web servers. Each has its own keys.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Copied(BTreeMap<String, Value>);

impl Copied {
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

impl Site {
    pub fn all_names(&self) -> impl Iterator<Item = &String> {
        self.names.iter().chain(&self.aliases)
    }
}

impl Plan {
    /// The plan of /etc/picored.json is in /etc/picored-web.
    pub fn folder_of(config: &Path) -> String {
        format!("{}-web", config.with_extension("").display())
    }

    pub fn read(config: &Path) -> Result<Option<Self>, String> {
        Self::read_in(&Self::folder_of(config))
    }

    pub fn read_in(folder: &str) -> Result<Option<Self>, String> {
        let path = format!("{folder}/plan.json");
        let plan = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
        };
        plan.map_err(|why| format!("{path}: {why}; run `picored install` or scripts/deploy"))
    }

    /// Where this server's web server listens.
    pub fn addr(&self) -> Option<IpAddr> {
        self.sites.first().map(|site| site.addr)
    }

    /// Each with its number.
    pub fn peers_of(&self, site: &Site) -> Vec<(usize, &Peer)> {
        site.peers.iter().filter_map(|&position| Some((position + 1, self.peers.get(position)?))).collect()
    }
}

/// What a server answers to a test. Its name may have characters that a web server's configuration may not.
pub fn answer_of(node: &str) -> String {
    node.bytes().fold("picored-".into(), |answer, byte| format!("{answer}{byte:02x}"))
}
