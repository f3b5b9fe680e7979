//! Indirect pings, which one member sends for another.
//!
//! If fra1 gets no ack from par1, it asks nyc1 to ping par1. nyc1 is then a *relay*, and fra1 the *requester*. The relay
//! passes par1's ack on. If none comes, it sends a nack, which shows the requester that its own network works. This file
//! picks the relays for this node's pings, and acts as a relay for others.

use core::net::SocketAddr;
use std::rc::Rc;

use crate::limits;
use crate::membership::transmit::Outgoing;
use crate::membership::{Member, Membership, Refusal, State};
use crate::time::Instant;
use crate::wire::IndirectPing;

/// A member sends nacks if it understands at least this version of the gossip protocol.
const NACK_FROM: u8 = 4;

/// A member that was chosen to ping another one for us.
pub(in crate::membership) struct PickedRelay {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub sends_nacks: bool,
}

/// A ping that we have sent for a requester.
#[derive(Debug)]
pub(in crate::membership) struct RelayedPing {
    /// The sequence number of our ping, which its ack repeats.
    pub seq: u32,
    /// When we stop waiting for the ack.
    pub deadline: Instant,
    requester: SocketAddr,
    /// The number that the requester expects in our ack or nack.
    requester_seq: u32,
    wants_nack: bool,
}

/// Whether `member` is new enough to send nacks. `vsn` lists its protocol versions.
pub(in crate::membership) fn sends_nacks(member: &Member) -> bool {
    let [_, highest_version, ..] = member.vsn;
    highest_version >= NACK_FROM
}

impl Membership {
    /// Picks the members that ping `node` for us.
    pub(in crate::membership) fn pick_relays(&mut self, node: &str) -> Vec<PickedRelay> {
        let picked = self.table.pick(&mut self.rng, self.config.timing.indirect_checks, &|m| {
            m.state == State::Alive && m.name != self.config.node && *m.name != *node
        });
        picked
            .iter()
            .map(|m| PickedRelay { node: m.name.clone(), addr: m.addr, sends_nacks: sends_nacks(m) })
            .collect()
    }

    /// Handles a request to ping another member.
    pub(in crate::membership) fn handle_indirect_ping(
        &mut self,
        now: Instant,
        from: SocketAddr,
        request: &IndirectPing<'_>,
    ) {
        let requester = self.reply_address(from, &request.source);
        if self.prober.relays.len() >= limits::RELAYS_MAX {
            self.counters.refuse(Refusal::Relays);
            if request.nack {
                self.send(requester, Outgoing::Nack { seq: request.seq });
            }
            return;
        }

        let seq = self.prober.next_seq();
        let deadline = now + self.config.timing.probe_timeout;
        let relay =
            RelayedPing { seq, deadline, requester, requester_seq: request.seq, wants_nack: request.nack };
        self.prober.relays.push(relay);
        match self.relay_target(request) {
            Some(to) => self.send(to, Outgoing::Ping { node: request.node.into(), seq, suspect: None }),
            // No member has the requested address, so no ping is sent. The entry stays in `relays` all the same, so
            // that the requester gets its nack at the deadline. Without a nack, it would doubt its own network.
            None => self.counters.refuse(Refusal::NoMember),
        }
    }

    /// The address to ping. It must be a member's, or anybody could make us send packets anywhere.
    fn relay_target(&self, request: &IndirectPing<'_>) -> Option<SocketAddr> {
        let target = self.parse_addr(request.target, request.port)?.socket();
        // Nearly always it is the named member's, which spares the search.
        let mut candidates = self.table.get(request.node).into_iter().chain(self.members());
        if candidates.any(|member| member.addr == target) { Some(target) } else { None }
    }

    /// Passes the ack for the relayed ping with the index `at` on to its requester.
    pub(super) fn relayed_ping_answered(&mut self, at: usize) {
        let relay = self.prober.relays.swap_remove(at);
        let asker = self.name_at(relay.requester);
        self.send(relay.requester, Outgoing::Ack { seq: relay.requester_seq, asker });
    }

    /// Sends the requested nacks for relayed pings that timed out.
    pub(in crate::membership) fn expire_relays(&mut self, now: Instant) {
        while let Some(at) = self.prober.relays.iter().position(|relay| relay.deadline <= now) {
            let relay = self.prober.relays.swap_remove(at);
            if relay.wants_nack {
                self.send(relay.requester, Outgoing::Nack { seq: relay.requester_seq });
            }
        }
    }
}
