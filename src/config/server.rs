//! What the command-line tools need to know about each server in `nodes`: its name, apps and addresses.

use core::net::{IpAddr, SocketAddr};

use super::nodes::ListedNode;
use crate::agent;

/// An entry of `nodes`.
#[derive(Clone, PartialEq)]
pub struct Server {
    pub name: Box<str>,
    /// The address at which the other nodes reach this server.
    pub gossip: Option<SocketAddr>,
    /// The apps that it serves, with the addresses that it publishes for each.
    pub apps: Vec<(Box<str>, Vec<IpAddr>)>,
    /// The server's own `publish` addresses, and its gossip address.
    pub addrs: Vec<IpAddr>,
}

impl Server {
    /// Describes the server of `entry`. `agent` has the settings as they were read for that server.
    pub(super) fn new(entry: &ListedNode<'_>, agent: &agent::Config) -> Self {
        let gossip = Vec::from_iter(entry.gossip.map(|addr| addr.ip()));
        let of_app = |app: &agent::AppConfig| {
            // An app is published at its own `publish` addresses. If it has none, the node's are used, or else the
            // node's gossip address.
            let addrs = [&app.publish, &agent.publish].into_iter().find(|addrs| !addrs.is_empty());
            (app.check.name.clone(), addrs.unwrap_or(&gossip).clone())
        };
        let apps = agent.apps.iter().filter(|app| app.check.is_served()).map(of_app).collect();
        let addrs = [&agent.publish[..], &gossip].concat();
        Self { name: entry.name.into(), gossip: entry.gossip, apps, addrs }
    }

    /// The addresses that the server publishes for `app`. Empty if it does not serve the app.
    pub fn addresses(&self, app: &str) -> &[IpAddr] {
        self.apps.iter().find(|(name, _)| **name == *app).map_or(&[], |(_, addrs)| addrs)
    }
}
