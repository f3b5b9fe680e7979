//! What the configuration says about DNS: the managed names, their handlers' settings and the servers' addresses.
//!
//! A *managed* name is one that a shared handler keeps up to date. The handler's variable `DNS_NAME` lists its names.
//! Nothing in this file sends a DNS query.

use core::net::IpAddr;

use domain::base::Rtype;

use super::message::{A, AAAA};
use crate::config::Config;
use crate::delivery;
use crate::membership::Target;

/// A managed name, with the handler that updates it.
#[derive(Clone)]
pub struct Managed<'a> {
    pub(super) config: &'a Config,
    pub handler: &'a delivery::Config,
    /// The name in lower case, without a final dot.
    pub name: String,
}

/// The types of addresses to ask for.
#[derive(Clone, Copy)]
pub struct Kinds {
    pub a: bool,
    pub aaaa: bool,
}

/// The names in `DNS_NAME` of all handlers that one node runs for the cluster.
pub fn managed(config: &Config) -> Vec<Managed<'_>> {
    let mut all = Vec::new();
    for handler in shared_handlers(config) {
        for name in variable(handler, "DNS_NAME").split_ascii_whitespace() {
            all.push(Managed { config, handler, name: name.trim_end_matches('.').to_ascii_lowercase() });
        }
    }
    all
}

/// The handlers that publish addresses, and that one node runs for the cluster.
pub fn shared_handlers(config: &Config) -> impl Iterator<Item = &delivery::Config> {
    config.agent.handlers.iter().filter(|handler| handler.mode.publishes() && handler.place.is_one())
}

/// The value of a variable in the handler's environment. It is empty if the variable is not set.
pub fn variable<'a>(handler: &'a delivery::Config, name: &str) -> &'a str {
    handler.env.iter().find(|(its, _)| **its == *name).map_or("", |(_, value)| value)
}

/// All addresses that the configuration gives for the servers, sorted. If it has no list of servers, the addresses in
/// `join` are used.
pub fn server_addresses(config: &Config) -> Vec<IpAddr> {
    let mut addrs = config.agent.publish.clone();
    for server in &config.servers {
        addrs.extend(server.apps.iter().flat_map(|(_, addrs)| addrs));
    }
    if config.servers.is_empty() {
        addrs.extend(config.agent.membership.join.iter().filter_map(Target::addr).map(|addr| addr.ip()));
    }
    addrs.sort_unstable();
    addrs.dedup();
    addrs
}

impl Managed<'_> {
    /// Another name, to be looked up with the same handler's settings.
    pub fn renamed(&self, name: &str) -> Self {
        Self { name: name.trim_end_matches('.').to_ascii_lowercase(), ..*self }
    }

    /// Whether the handler writes records of this address's type.
    pub fn has_type_of(&self, addr: IpAddr) -> bool {
        self.kinds().has(if addr.is_ipv4() { A } else { AAAA })
    }

    /// The types of record that the handler writes: both, unless its variable `DNS_TYPES` names only one.
    pub(super) fn kinds(&self) -> Kinds {
        let types = variable(self.handler, "DNS_TYPES").trim();
        Kinds { a: types != "AAAA", aaaa: types != "A" }
    }
}

impl Kinds {
    /// The numbers of these record types in a DNS message.
    pub(super) fn numbers(self) -> impl Iterator<Item = Rtype> {
        [A, AAAA].into_iter().filter(move |&kind| self.has(kind))
    }

    pub(super) fn has(self, kind: Rtype) -> bool {
        (kind == A && self.a) || (kind == AAAA && self.aaaa)
    }
}
