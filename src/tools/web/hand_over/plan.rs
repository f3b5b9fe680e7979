//! `plan.json`: what deploy has made the web servers' files from.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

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
    /// The web servers number them from 1.
    pub peers: Vec<Peer>,
    pub sites: Vec<Site>,
    pub nginx: NginxSettings,
    /// The operator's own `RemoteIPHeader`.
    pub apache_header: Option<String>,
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

/// The operator's settings that our file hides or needs, and therefore repeats.
#[derive(PartialEq, Serialize, Deserialize)]
pub struct NginxSettings {
    /// `set_real_ip_from` in the `http` block.
    pub trusted: BTreeSet<String>,
    pub address_headers: BTreeSet<String>,
    /// Directives that keep a filter or a limit from applying twice.
    pub resets: Vec<String>,
    /// The largest `client_max_body_size`, in bytes. 0 is no limit.
    pub body_max: u64,
    /// Each target of an `error_page 502`, with the first names of its server blocks.
    pub pages: BTreeMap<String, BTreeSet<String>>,
    /// At most this many of `$1` to `$9` come from a `server_name`.
    #[serde(default)]
    pub captures: usize,
}

impl Plan {
    /// The plan of /etc/picored.json is in /etc/picored-web.
    pub fn read(config: &Path) -> Result<Option<Self>, String> {
        let path = format!("{}-web/plan.json", config.with_extension("").display());
        let plan = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
        };
        plan.map_err(|why| format!("{path}: {why}; run `picored install` or scripts/deploy"))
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
