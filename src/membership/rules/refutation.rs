//! Corrects what the other members say about this node.
//!
//! The messages about a node are ordered by its *incarnation*, a counter that only the node itself raises. To *refute* a
//! wrong message, it gossips an alive message with a higher incarnation. If it hears "par1 is suspect at 5", par1 replies
//! "par1 is alive at 6".

use core::net::SocketAddr;

use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Membership};
use crate::wire::{Alive, Claim, Message};

impl Membership {
    /// Refutes an alive message about this node, unless it is outdated or correct. `from` is set if the message is part of
    /// a member list that we have requested.
    pub(super) fn handle_alive_about_me(
        &mut self,
        alive: &Alive<'_>,
        addr: WireAddr,
        from: Option<SocketAddr>,
    ) {
        let me = self.me_mut();

        // A peer may have our IPv4 address in its 16-byte ("mapped") form, from a Serf agent that ran here before.
        // memberlist compares the bytes and would ignore the 4-byte form, so we adopt the longer one.
        let peer_has_mapped_form = from.is_some() && addr.socket() == me.addr && addr.is_mapped();
        if peer_has_mapped_form && !me.mapped {
            me.mapped = true;
            return self.refute(alive.incarnation);
        }

        // The message is correct if it has our present tags (`meta`) and protocol versions (`vsn`).
        let is_correct = *me.meta == *alive.meta && me.vsn == *alive.vsn;
        if alive.incarnation > me.incarnation || (alive.incarnation == me.incarnation && !is_correct) {
            self.refute(alive.incarnation);
        }
    }

    /// Announces an incarnation above `wrong_incarnation`. If that is already the highest possible number, we cannot
    /// outbid it. Peers then accept our alive messages only after they have removed us from their member lists.
    pub(super) fn refute(&mut self, wrong_incarnation: u32) {
        let me = self.me_mut();
        me.incarnation = me.incarnation.max(wrong_incarnation).saturating_add(1);
        let incarnation = me.incarnation;

        // Lifeguard: having to refute suggests that this node is slow, so its health score gets worse.
        self.prober.awareness.apply(1);
        self.broadcast_own_alive();
        self.events.push_back(Event::Refuted { incarnation });
    }

    /// Repeats our alive message when a suspect or dead message names an old incarnation, because its sender has missed
    /// the refutation. Otherwise the sender could go on to declare this node dead, as happens with memberlist. Nothing
    /// is added if the message is still in the gossip queue.
    pub(super) fn repeat_refutation(&mut self, claim: &Claim<'_>) {
        let me = &*self.config.node;
        if claim.node == me && self.leaving.is_none() && !self.outbox.broadcasts.has(me) {
            self.broadcast_own_alive();
        }
    }

    /// Queues our own alive message for gossip.
    pub(in crate::membership) fn broadcast_own_alive(&mut self) {
        let me = self.me();
        let addr = me.wire_addr();
        let alive = Alive {
            node: &me.name,
            addr: addr.bytes(),
            port: addr.port,
            incarnation: me.incarnation,
            meta: &me.meta,
            vsn: &me.vsn,
        };
        let bytes = Message::Alive(alive).to_bytes();
        self.outbox.broadcasts.push(&self.config.node, &bytes);
    }
}
