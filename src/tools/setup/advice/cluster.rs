//! The warnings about the cluster as a whole: an empty `join`, a witness inside the cluster, and a `min_up` that allows no
//! failure. In this file, `own` is this server's gossip address.

use core::net::{IpAddr, SocketAddr};

use super::own_address;
use crate::config::{Config, Problem};
use crate::driver::net::advertise;
use crate::membership;
use crate::safety::MinUp;

/// Adds the warnings about the cluster.
pub fn warn(config: &Config, notes: &mut Vec<Problem>) {
    let own = own_address(config);
    warn_of_empty_join(config, notes);
    warn_of_witnesses(config, own, notes);
    warn_of_min_up(config, count_servers(config, own), notes);
}

/// Warns if the file names no other server, although a handler publishes addresses.
fn warn_of_empty_join(config: &Config, notes: &mut Vec<Problem>) {
    let membership = &config.agent.membership;
    // `members` is the setting that lists the names of the expected servers.
    let is_alone =
        membership.join.is_empty() && membership.members.iter().all(|name| **name == *membership.node);
    if is_alone && config.agent.handlers.iter().any(|handler| handler.mode.publishes()) {
        let text = "is empty: this server assumes it is the only one, and its handlers remove all other addresses \
             from DNS; list all servers";
        notes.push(Problem::unplaced("join", text.into()));
    }
}

/// Warns about each witness that is a server of this cluster.
fn warn_of_witnesses(config: &Config, own: Option<SocketAddr>, notes: &mut Vec<Problem>) {
    for (index, witness) in config.agent.safety.witness.iter().enumerate() {
        if let Some(addr) = witness.addr().filter(|addr| is_in_cluster(config, own, addr.ip())) {
            let text = format!(
                "{} is a server of this cluster. It reaches itself even when it is cut off, and would then \
                 remove the others from DNS; use an endpoint outside the cluster",
                addr.ip()
            );
            notes.push(Problem::unplaced(&format!("safety.witness[{index}]"), text));
        }
    }
}

/// Warns about each app whose `min_up`, the least number of servers that must be up, is not met once a single server
/// fails.
fn warn_of_min_up(config: &Config, servers: usize, notes: &mut Vec<Problem>) {
    if servers <= 1 {
        return;
    }
    for app in &config.agent.apps {
        let needs_all_servers = match app.policy.min_up {
            MinUp::Count(count) => count as usize >= servers,
            MinUp::Percent(percent) => (servers - 1) * 100 < servers * usize::from(percent),
        };
        if needs_all_servers {
            let text = format!(
                "requires all {servers} servers in this file, so one failure already counts as \"all_down\"; \
                 use a lower value"
            );
            notes.push(Problem::unplaced(&format!("apps.{}.min_up", app.check.name), text));
        }
    }
}

/// Whether `ip` belongs to a server of this cluster.
fn is_in_cluster(config: &Config, own: Option<SocketAddr>, ip: IpAddr) -> bool {
    ip.is_loopback()
        || own.is_some_and(|own| own.ip() == ip)
        || config.agent.publish.contains(&ip)
        || advertise::is_joined(&config.agent.membership.join, ip)
        || config.servers.iter().any(|server| server.addrs.contains(&ip))
}

/// The number of servers that the file names, including this one.
pub fn count_servers(config: &Config, own: Option<SocketAddr>) -> usize {
    let membership = &config.agent.membership;
    let joins_itself = membership.join.iter().any(|target| match target {
        membership::Target::Addr(addr) => own == Some(*addr),
        membership::Target::Name { host, .. } => {
            **host == *membership.node || membership::Target::are_alike(host, &membership.node)
        }
    });
    let joined = if joins_itself { membership.join.len() } else { membership.join.len() + 1 };
    joined.max(membership.members.len())
}
