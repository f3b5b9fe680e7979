//! What the command-line tools need to know about each server in `nodes`: its name, apps and addresses.

use core::net::{IpAddr, SocketAddr};

use super::Config;
use super::nodes::ListedNode;
use crate::agent;

/// An entry of `nodes`, or a member of a pool.
#[derive(Clone, PartialEq)]
pub struct Server {
    pub name: Box<str>,
    /// The address at which the other nodes reach this server.
    pub gossip: Option<SocketAddr>,
    /// The apps that it serves, with the addresses that it publishes for each.
    pub apps: Vec<(Box<str>, Vec<IpAddr>)>,
    /// The server's own `publish` addresses, and its gossip address.
    pub addrs: Vec<IpAddr>,
    /// The host name that stands for its first address. The lists above lack that address until it is known.
    pub host: Option<Box<str>>,
    /// Set if `nodes` has the server.
    pub is_listed: bool,
    /// Set if the file does not fix the server's addresses, and it is not known to have them now. A stranger may.
    pub is_absent: bool,
}

impl Server {
    /// Describes the server of `entry`. `agent` has the settings as they were read for that server.
    pub(super) fn new(entry: &ListedNode<'_>, agent: &agent::Config) -> Self {
        Self::of(entry.name, entry.gossip, entry.host, agent)
    }

    /// Whether the file has this server and all its addresses.
    pub fn is_fixed(&self) -> bool {
        self.is_listed && self.host.is_none()
    }

    /// Describes this server, which is an unlisted member of a pool.
    pub(super) fn of_pool_member(config: &Config) -> Self {
        let Config { agent, advertise, host, .. } = config;
        Self { is_listed: false, ..Self::of(&agent.membership.node, *advertise, host.as_deref(), agent) }
    }

    fn of(name: &str, gossip: Option<SocketAddr>, host: Option<&str>, agent: &agent::Config) -> Self {
        let gossip_ip = Vec::from_iter(gossip.map(|addr| addr.ip()));
        // Without `publish`, the node's gossip address is published.
        let default = if agent.publish.is_empty() && host.is_none() { &gossip_ip } else { &agent.publish };
        let mut apps = Vec::new();
        for app in agent.apps.iter().filter(|app| app.check.is_served()) {
            let addrs = if app.publish.is_empty() { default } else { &app.publish };
            apps.push((app.check.name.clone(), addrs.clone()));
        }

        let addrs = [&agent.publish[..], &gossip_ip].concat();
        Self {
            name: name.into(),
            gossip,
            apps,
            addrs,
            host: host.map(Into::into),
            is_listed: true,
            is_absent: false,
        }
    }

    /// Adds the address for which the server's host name stands. `port` is the port for gossip.
    pub fn set_changing_address(&mut self, addr: IpAddr, port: u16) {
        self.gossip.get_or_insert(SocketAddr::new(addr, port));
        self.addrs.insert(0, addr);
        self.apps.iter_mut().for_each(|(_, addrs)| addrs.insert(0, addr));
    }

    pub fn serves(&self, app: &str) -> bool {
        self.apps.iter().any(|(name, _)| **name == *app)
    }

    /// The addresses that the server publishes for `app`. Empty if it does not serve the app.
    pub fn addresses(&self, app: &str) -> &[IpAddr] {
        self.apps.iter().find(|(name, _)| **name == *app).map_or(&[], |(_, addrs)| addrs)
    }
}
