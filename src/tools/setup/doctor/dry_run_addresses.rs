//! The addresses that `doctor` gives a handler for its dry run.
//!
//! They should be the ones that the daemon would publish with this file, so that the dry run shows the real change. They come
//! from `nodes`. Without that setting they come from the running daemon's status, and without a daemon from `join`.

use core::net::IpAddr;

use crate::config::Config;
use crate::control::{Instance, Status};
use crate::membership::Target;
use crate::safety::addresses::{self, Address};
use crate::safety::ranking::publish_limit::PublishLimit;

/// The addresses for `app`, sorted. `status` is that of the daemon, if one runs.
pub fn for_app(config: &Config, status: Option<&Status>, app: &str) -> Vec<Address> {
    let mut known_apps = status.iter().flat_map(|status| &status.apps);
    // The app in the daemon's status, provided that the daemon knows its desired set, `publish`.
    let published_app = known_apps.find(|known| known.name == app && known.publish.is_some());
    let instances = published_app.map_or(&[][..], |app| &app.instances);

    let mut set = if !config.servers.is_empty() {
        from_nodes(config, instances, app)
    } else if published_app.is_some() {
        from_daemon(instances)
    } else {
        from_join(config)
    };

    let configured = config.agent.apps.iter().find(|known| *known.check.name == *app);
    if let Some(limit) = configured.and_then(|app| app.policy.publish_limit.as_ref()) {
        keep_preferred(&mut set, limit);
    }
    addresses::sorted(set)
}

/// The addresses of the file's servers, except those that the daemon has left out of its desired set.
/// `instance.published` says whether an instance is in that set.
fn from_nodes(config: &Config, instances: &[Instance], app: &str) -> Vec<Address> {
    let mut set = Vec::new();
    for server in &config.servers {
        let is_kept_out =
            instances.iter().any(|instance| instance.node == *server.name && !instance.published);
        if !is_kept_out {
            set.extend(server.addresses(app).iter().map(|&addr| address(&server.name, addr)));
        }
    }
    set
}

/// The addresses of the instances in the daemon's desired set.
fn from_daemon(instances: &[Instance]) -> Vec<Address> {
    let mut set = Vec::new();
    for instance in instances.iter().filter(|instance| instance.published) {
        let addrs = instance.addrs.iter().filter_map(|addr| addr.parse().ok());
        set.extend(addrs.map(|addr| address(&instance.node, addr)));
    }
    set
}

/// The addresses in `join` and `publish`. Nothing names the servers here, so each address serves as its server's name.
fn from_join(config: &Config) -> Vec<Address> {
    let joined = config.agent.membership.join.iter().filter_map(Target::addr).map(|addr| addr.ip());
    let addrs = joined.chain(config.agent.publish.iter().copied());
    addrs.map(|addr| address(&addr.to_string(), addr)).collect()
}

fn address(node: &str, addr: IpAddr) -> Address {
    Address { addr, node: node.into() }
}

/// Keeps the addresses of at most `publish_max` servers. The servers in the app's `prefer` setting are chosen first.
fn keep_preferred(set: &mut Vec<Address>, limit: &PublishLimit) {
    let preferred = limit.prefer.iter().map(|node| &**node);
    let mut chosen: Vec<Box<str>> = Vec::new();
    for node in preferred.chain(set.iter().map(|address| &*address.node)) {
        let has_address = set.iter().any(|address| *address.node == *node);
        let is_chosen = chosen.iter().any(|known| **known == *node);
        if has_address && !is_chosen && chosen.len() < limit.publish_max {
            chosen.push(node.into());
        }
    }
    set.retain(|address| chosen.iter().any(|node| **node == *address.node));
}
