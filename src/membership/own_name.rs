//! Detects that the cluster knows another server under this node's name, as after a server was cloned.
//!
//! Both servers see alive messages that claim their name for the other's address. The members ping only the one that they
//! know by that name. So a server that sees such a claim and gets no pings is the one that the cluster ignores.

use core::net::SocketAddr;
use core::time::Duration;

use crate::time::Instant;
use crate::wire::Ping;

/// The longest time between two pings to a node that the cluster knows. The usual time is about one probe interval.
const PING_GAP_MAX: Duration = Duration::from_mins(1);
/// How long another server's claim to our name counts. Every exchange of member lists repeats the claim, and those are six
/// minutes apart in the largest clusters.
const CLAIM_LIFETIME: Duration = Duration::from_mins(10);

/// The signs of whether the cluster knows this server by its name, or another server.
#[derive(Debug, Default)]
pub(super) struct OwnName {
    /// When another member last pinged this node by its name.
    pinged_at: Option<Instant>,
    /// The time and address of the last conflicting claim.
    claimed: Option<(Instant, SocketAddr)>,
}

impl OwnName {
    /// Records a UDP or TCP ping. `own` is this node's name. A ping to that name from another node shows that the
    /// cluster knows this server, and so voids the claim.
    pub fn pinged(&mut self, now: Instant, ping: &Ping<'_>, own: &str) {
        if *ping.node == *own && *ping.source.node != *own {
            self.pinged_at = Some(now);
            self.claimed = None;
        }
    }

    pub fn was_pinged(&self) -> bool {
        self.pinged_at.is_some()
    }

    /// Records a conflicting claim, unless this node was pinged by its name recently.
    pub fn claimed_at(&mut self, now: Instant, addr: SocketAddr) {
        if self.pinged_at.is_none_or(|at| now.since(at) > PING_GAP_MAX) {
            self.claimed = Some((now, addr));
        }
    }

    /// The address of the other server that the cluster knows by this node's name, if there is a recent claim.
    pub fn namesake(&self, now: Instant) -> Option<SocketAddr> {
        self.claimed.filter(|(at, _)| now.since(*at) <= CLAIM_LIFETIME).map(|(_, addr)| addr)
    }
}
