//! Parses and validates the configuration. This module does no I/O. [`Config::parse`] is its main function.
//!
//! `schema` declares the keys, `file` parses the JSON, and `section` reads an object according to its keys. `reading` goes
//! through the whole file, and calls the other files, which each build one part of the settings. `report` collects the
//! errors and warnings, and the values that `check-config --show` prints.
//!
//! All servers can share one file. Its `nodes` object then has an *entry* for each server, with what differs there, such as
//! its addresses.

pub mod address;
mod apps;
mod argv;
mod cluster;
pub mod data;
mod environment;
mod examples;
mod field;
mod file;
mod gossip_address;
mod handlers;
mod headers;
mod hosts;
pub mod key;
pub mod keys;
mod lists;
mod metadata;
mod nodes;
mod packed;
mod peers;
mod problem;
pub mod profile;
mod publish;
mod reading;
pub mod reload;
mod report;
mod safety;
pub mod schema;
mod section;
mod server;
pub mod setting;
mod setup;
mod sites;
mod spot;
mod tags;
#[cfg(test)]
mod tests;
pub mod units;
pub(crate) mod url;
mod verify;
mod version;
mod web_check;

use core::net::{IpAddr, SocketAddr};

use serde_json::Value;

use crate::agent;
use crate::encoding::packed::reads_back;
pub use hosts::host_name;
use nodes::{ListedNode, Nodes};
pub use problem::Problem;
pub use publish::private_default;
use report::Report;
pub use report::fold;
use schema::top::Profile;
pub use server::Server;

/// A checked configuration.
#[derive(Clone, PartialEq)]
pub struct Config {
    /// The addresses at which to listen for gossip, to be tried in order. The default is `[::]`, for IPv6 and IPv4, and
    /// then 0.0.0.0.
    pub bind: Vec<SocketAddr>,
    /// The address at which the peers reach this node. If it is `None`, the driver detects the address.
    pub advertise: Option<SocketAddr>,
    /// The path of the control socket.
    pub control: Box<str>,
    /// The path of the state file.
    pub state: Box<str>,
    pub log: Log,
    /// The preset for the timing of gossip.
    pub profile: Profile,
    /// The agent's settings. `membership.advertise` is the unspecified address until one is configured or detected.
    pub agent: agent::Config,
    /// Warnings, such as a cluster of two without a witness.
    pub notes: Vec<Problem>,
    /// The programs that the file names, for the driver to check. These are no problems yet. The type is reused because
    /// it has a position in the file, and each `text` is a program's path.
    pub programs: Vec<Problem>,
    /// Set if the file has `nodes`, but no entry for this machine, or if this machine's host name has no address. The
    /// daemon refuses to start then. It is no ordinary error, because `check-config` may run on a workstation.
    pub unlisted: Option<Problem>,
    /// The entries of `nodes`, for the command line. The daemon drops them.
    pub servers: Vec<Server>,
    /// The host name in this server's `publish`. The settings lack its address until [`Config::parse_at`] is given that.
    pub host: Option<Box<str>>,
}

/// The `log` part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    pub level: log::LevelFilter,
    /// The log file's path. `None` means stderr.
    pub file: Option<Box<str>>,
    /// The size in bytes at which the file is rotated. One old file is kept.
    pub max_size: u64,
}

/// A function that reads a file of secrets. See [`Config::parse`].
pub type ReadSecret<'a> = &'a mut dyn FnMut(&str) -> Result<String, String>;

impl Config {
    /// Validates the whole file and returns all problems in file order.
    ///
    /// `default_node` is the host name, which is the node's name unless the file sets `node`. `read_secret` reads
    /// `keys_file` and `env_file`, and must reject a file that other users can read. `secrets_allowed` is an error if
    /// other users can read the configuration itself, which then must not contain secrets.
    pub fn parse(
        text: &str,
        default_node: &str,
        secrets_allowed: Result<(), String>,
        read_secret: ReadSecret<'_>,
    ) -> Result<Self, Vec<Problem>> {
        Self::parse_at(text, default_node, None, secrets_allowed, read_secret)
    }

    /// Like [`Config::parse`]. `location` is the host name in this server's `publish`, with its current address.
    pub fn parse_at(
        text: &str,
        default_node: &str,
        location: Option<(&str, IpAddr)>,
        secrets_allowed: Result<(), String>,
        read_secret: ReadSecret<'_>,
    ) -> Result<Self, Vec<Problem>> {
        let mut value = file::parse(text).map_err(|problem| vec![problem])?;
        let mut report = Report::default();
        // Warn of leftover placeholders, and copy each app and handler with `{site}` in its name for every site.
        examples::note(&mut report, &value);
        sites::expand(&mut report, &mut value);
        let config = reading::read(&mut report, value, default_node, location, &secrets_allowed, read_secret);
        let config = report.finish(text, config)?;

        // The daemon gets the result from a child, in a packed form. Make sure that packing loses nothing.
        debug_assert!(reads_back(&config), "the daemon would get another configuration from its child");
        Ok(config)
    }
}

/// Returns the settings of a valid file with all defaults filled in and without secrets.
pub fn effective_values(text: &str, default_node: &str, read_secret: ReadSecret<'_>) -> Option<Value> {
    let mut value = file::parse(text).ok()?;
    let mut report = Report::default();
    sites::expand(&mut report, &mut value);
    // This makes the report collect the value of each key that is read.
    report.shown = Some(serde_json::Map::new());
    reading::read(&mut report, value, default_node, None, &Ok(()), read_secret);
    report.is_good().then(|| report.shown.into())
}

/// The node for which the file is read.
struct NodeContext<'a> {
    name: &'a str,
    /// The node's own entry in `nodes`.
    entry: Option<&'a ListedNode<'a>>,
    nodes: &'a Nodes<'a>,
    /// The current address of the host name in the node's `publish`, if that is known.
    changing_address: Option<IpAddr>,
    /// An error if the file is too open to contain secrets. See [`Config::parse`].
    secrets_allowed: &'a Result<(), String>,
    read_secret: ReadSecret<'a>,
    /// The file is first read for this machine, and then again for each entry of `nodes`. This is set during the first
    /// reading. The later ones skip the settings that are the same for all servers.
    is_first_reading: bool,
}

impl NodeContext<'_> {
    /// Whether the node is a member of a pool, and has no entry in `nodes`.
    fn is_pool_member(&self) -> bool {
        self.entry.is_none() && self.nodes.iter().next().is_some()
    }
}
