//! The settings of membership.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use crate::wire::crypt::KeyRing;

#[derive(Clone, PartialEq)]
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
    /// Returns `None` for a host name.
    pub fn addr(&self) -> Option<SocketAddr> {
        if let Self::Addr(addr) = self { Some(*addr) } else { None }
    }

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
        Self { addr: ip, ..*self }.network() == self.network()
    }

    /// `addr` without the bits beyond the prefix.
    pub fn network(&self) -> IpAddr {
        let mask = !u128::MAX.unbounded_shr(self.prefix.into());
        match self.addr {
            IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & (mask >> 96) as u32).into(),
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & mask).into(),
        }
    }
}
