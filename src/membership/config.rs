//! The settings of membership.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use crate::wire::crypt::KeyRing;

#[derive(Clone)]
pub struct Config {
    /// This node's name.
    pub node: Rc<str>,
    /// Members that show another cluster name are refused.
    pub cluster: Box<str>,
    /// The address that others reach this node at.
    pub advertise: SocketAddr,
    pub label: Box<[u8]>,
    pub keys: KeyRing,
    /// DMin, DMax and DCur of the version vector.
    pub delegate_versions: [u8; 3],
    pub timing: Timing,
    /// The targets to join. They are retried forever.
    pub join: Vec<Target>,
    /// Names that are expected and never forgotten.
    pub members: Vec<Box<str>>,
    /// The networks that may talk to this node. An empty list allows all.
    pub allow: Vec<Cidr>,
    /// Failed members that are neither in `members` nor in `join` are forgotten after this.
    pub forget_after: Duration,
}

/// The settings that [`super::Membership::reconfigure`] can change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changeable {
    pub join: Vec<Target>,
    pub members: Vec<Box<str>>,
    pub allow: Vec<Cidr>,
    pub forget_after: Duration,
}

impl Changeable {
    pub fn of(config: &Config) -> Self {
        Self {
            join: config.join.clone(),
            members: config.members.clone(),
            allow: config.allow.clone(),
            forget_after: config.forget_after,
        }
    }
}

/// memberlist's timing parameters, under the names of its `Config`.
#[derive(Clone, Debug, PartialEq)]
pub struct Timing {
    pub probe_interval: Duration,
    pub probe_timeout: Duration,
    pub gossip_interval: Duration,
    pub gossip_nodes: usize,
    pub suspicion_mult: u32,
    pub indirect_checks: usize,
    pub retransmit_mult: u32,
    pub push_pull_interval: Duration,
    pub gossip_to_the_dead: Duration,
    pub tcp_timeout: Duration,
    /// How long a member must be failed before another address may take its name over.
    pub reclaim_after: Duration,
}

/// An address to join: a literal, or a host name that is looked up at each try.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Addr(SocketAddr),
    Name { host: Box<str>, port: u16 },
}

impl Target {
    /// Whether two different names may mean the same server: they differ only in case, or one lacks the domain.
    pub fn are_alike(a: &str, b: &str) -> bool {
        let bare = |name: &str| name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
        let (short, long) = if a.len() <= b.len() { (bare(a), bare(b)) } else { (bare(b), bare(a)) };
        let rest = long.strip_prefix(&*short);
        a != b && rest.is_some_and(|rest| rest.is_empty() || (rest.starts_with('.') && !short.contains('.')))
    }
}

/// A network in prefix notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cidr {
    pub addr: IpAddr,
    pub prefix: u8,
}

impl Cidr {
    /// Whether `ip` is in this network.
    pub fn contains(&self, ip: IpAddr) -> bool {
        let shared = |a: u128, b: u128, width: u32| {
            let prefix = u32::from(self.prefix).min(width);
            prefix == 0 || (a ^ b) >> (width - prefix) == 0
        };
        match (self.addr, ip) {
            (IpAddr::V4(net), IpAddr::V4(ip)) => shared(net.to_bits().into(), ip.to_bits().into(), 32),
            (IpAddr::V6(net), IpAddr::V6(ip)) => shared(net.to_bits(), ip.to_bits(), 128),
            _ => false,
        }
    }
}
