//! The agent's settings. `crate::config` builds them from the configuration file, at the start and for each reload.

use core::net::IpAddr;

use super::setup::Setup;
use crate::history::Page;
use crate::{check, delivery, membership, safety};

/// The agent's validated configuration.
#[derive(Clone, PartialEq)]
pub struct Config {
    /// The settings of gossip.
    pub membership: membership::Config,
    pub apps: Vec<AppConfig>,
    pub handlers: Vec<delivery::Config>,
    /// The settings of the safety rules that apply to the whole node.
    pub safety: safety::Config,
    /// The addresses to publish for this node. If empty, the advertised address is used.
    pub publish: Vec<IpAddr>,
    /// The first address in `publish`, if it stands for a host name and so may change.
    pub changing_address: Option<IpAddr>,
    /// The operator's own tags.
    pub tags: Vec<(Box<str>, Box<str>)>,
    /// The file that holds the gossip keys. `None` if they are in the configuration itself, or if there are none.
    pub keys_file: Option<Box<str>>,
    /// The settings of the status page. `None` if this node writes none.
    pub status_page: Option<Page>,
    /// A summary of the settings that must be the same on all servers. `None` if the file has no `nodes`.
    pub setup: Option<Setup>,
}

/// The settings of one app.
#[derive(Clone, Debug, PartialEq)]
pub struct AppConfig {
    /// The app's name and its health checks.
    pub check: check::Config,
    /// The settings that decide which of the app's servers are published.
    pub policy: safety::AppPolicy,
    /// The addresses to publish for this app. If empty, the node's `publish` is used.
    pub publish: Vec<IpAddr>,
}
