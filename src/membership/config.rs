//! The settings of the gossip protocol, which finds out which members are alive. memberlist is the Go library whose
//! protocol picored speaks.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use crate::wire::crypt::KeyRing;

/// All settings of the gossip.
#[derive(Clone, PartialEq)]
pub struct Config {
    /// This node's name.
    pub node: Rc<str>,
    /// Members that show another cluster name are refused.
    pub cluster: Box<str>,
    /// The address that others reach this node at.
    pub advertise: SocketAddr,
    /// The setting `label`: a text that precedes every packet and stream. Those with another label are refused. It may
    /// be empty.
    pub label: Box<[u8]>,
    /// The keys that encrypt the gossip.
    pub keys: KeyRing,
    /// The lowest, the highest and the current version of the protocol that runs on top of memberlist, which is Serf's.
    /// All three are 0 in a cluster of plain memberlist.
    pub delegate_versions: [u8; 3],
    pub timing: Timing,
    /// The targets to join. They are retried forever.
    pub join: Vec<Target>,
    /// The names of the members that are expected. They stay in the member list however long they are failed.
    pub members: Vec<Box<str>>,
    /// The networks that may talk to this node. An empty list allows all.
    pub allow: Vec<Cidr>,
    /// How long a failed member stays in the member list, unless `members` or `join` names it.
    pub forget_after: Duration,
}

/// The settings that [`super::Membership::reconfigure`] can change. They mean the same as in [`Config`].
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
    /// How often this node pings the next member.
    pub probe_interval: Duration,
    /// How long it waits for the ack before it asks other members to ping that one.
    pub probe_timeout: Duration,
    /// How often it sends waiting news to other members.
    pub gossip_interval: Duration,
    /// To how many random members it sends the news each time.
    pub gossip_nodes: usize,
    /// A factor for the time that a member stays suspect before it is declared failed.
    pub suspicion_mult: u32,
    /// How many other members are asked to ping a member that has not answered.
    pub indirect_checks: usize,
    /// A factor for how often each piece of news is sent.
    pub retransmit_mult: u32,
    /// How often this node exchanges its whole member list with a peer.
    pub push_pull_interval: Duration,
    /// How long a failed member still gets gossip, so that it can learn of its failure and deny it.
    pub gossip_to_the_dead: Duration,
    /// The time limit of an exchange over TCP.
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

    /// Whether two different names may mean the same server: they differ only in case or in a final dot, or one lacks
    /// the domain, as with `par1` and `par1.example.com`.
    pub fn are_alike(a: &str, b: &str) -> bool {
        let bare = |name: &str| name.trim_suffix('.').to_ascii_lowercase();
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
        // The highest `prefix` bits are set. An IPv4 address uses the top 32 bits of the mask.
        let mask = !u128::MAX.unbounded_shr(self.prefix.into());
        match self.addr {
            IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & (mask >> 96) as u32).into(),
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & mask).into(),
        }
    }
}
