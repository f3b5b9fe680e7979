//! The host names that this server shares with other servers, and the addresses at which it reaches those.
//!
//! A CA may send its challenge for such a name to any of the servers, so these are the names that need the relay.

use core::net::IpAddr;
use std::path::Path;

use crate::config::{Config, Server};
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::names::names_of_app;
use crate::tools::web::render::relay::FOLDER;

/// A name that this server shares with others.
pub struct SharedName<'a> {
    /// The host name.
    pub name: String,
    /// The app that is served under it.
    pub app: &'a str,
}

/// Finds the shared names of the server `own`. `renewals` are the certificates that it renews.
pub fn shared_names<'a>(config: &Config, own: &'a Server, renewals: &[Renewal]) -> Vec<SharedName<'a>> {
    let mut shared = Vec::new();
    for (app, _) in &own.apps {
        // An app with only one server shares no name, and is skipped. But if this server still has a relay from the
        // time when there were more, its names count. The relay is then rendered again, and so stops asking the servers
        // that were removed.
        let serving = config.servers.iter().filter(|server| server.serves(app));
        if serving.count() < 2 && !config.agent.safety.is_pool && !Path::new(FOLDER).exists() {
            continue;
        }

        let mut names = names_of_app(config, app);
        // A `www` name may be a CNAME of the bare name. No handler lists it then, but it leads to the same servers.
        for renewal in renewals {
            if renewal.name.strip_prefix("www.").is_some_and(|bare| names.contains(bare)) {
                names.insert(renewal.name.clone());
            }
        }
        shared.extend(names.into_iter().map(|name| SharedName { name, app }));
    }
    shared
}

/// The other servers that the relay can ask, each with its address. `None` if this server shares no name.
pub fn relay_addresses<'a>(config: &'a Config, own: &Server) -> Option<Vec<(&'a Server, IpAddr)>> {
    let shared = shared_names(config, own, &[]);
    if shared.is_empty() {
        return None;
    }
    let others = config.servers.iter().filter(|server| server.name != own.name);
    Some(others.filter_map(|server| Some((server, relay_address(own, server, &shared)?))).collect())
}

/// The address at which the relay asks the other server. IPv4 is preferred, because a web server more often lacks a
/// listener for IPv6.
fn relay_address(own: &Server, other: &Server, shared: &[SharedName<'_>]) -> Option<IpAddr> {
    shared.iter().flat_map(|shared| reachable(own, other, shared.app)).min_by_key(IpAddr::is_ipv6)
}

/// The other server's addresses for the app that this server can reach, because it has an address of the same family
/// (IPv4 or IPv6). If they have no family in common, all the other server's addresses.
pub fn reachable(own: &Server, other: &Server, app: &str) -> Vec<IpAddr> {
    let has_family = |addr: &IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let mut addresses = other.addresses(app).to_vec();
    if addresses.iter().any(has_family) {
        addresses.retain(has_family);
    }
    addresses
}
