//! Applies suspect and dead messages to the member table (memberlist's suspectNode and deadNode).
//!
//! Both are *accusations*, of the type [`Claim`]: the member `from` says that `node` has stopped answering. An accusation
//! names the incarnation that it is about. The accused refutes it with an alive message of a higher incarnation. A suspect
//! that does not do so in time is declared dead.
//!
//! A member that leaves on purpose first gossips Serf's *leave intent*, and then its *goodbye*, a dead message about
//! itself.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use crate::membership::suspicion::{self, Suspicion};
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Member, Membership, State};
use crate::time::Instant;
use crate::wire::{Alive, Claim, Message};

/// The longest time that we expect between a member's leave intent and the first suspicion of it. The member gossips
/// its intent and its goodbye for up to 5 s each. Then a peer must probe it, and a slow peer may need two attempts.
/// This is twice the sum of those times.
pub(super) const LEAVE_TIME: Duration = Duration::from_secs(30);

impl Membership {
    /// Handles a suspect message. It starts a suspicion, or confirms the running one, which then ends sooner.
    pub(in crate::membership) fn handle_suspect(&mut self, now: Instant, claim: &Claim<'_>) {
        // Repeated accusations of this node may show that the peers cannot reach it.
        self.inbound.handle_accusation(claim, &self.config.node);
        let Some(member) = self.table.get_mut(claim.node) else { return };
        if claim.incarnation < member.incarnation {
            // The accusation is outdated. If it is about this node, its sender has missed our refutation.
            return self.repeat_refutation(claim);
        }

        // Suppose that a peer already lists the member as failed. Such peers send no confirmations, so memberlist would
        // wait for the longest timeout. We count the peer's list as the confirmation, and use the shortest. That needs a
        // doubt of our own: the member is a suspect already, or only the state file says that it runs (`!heard`).
        let is_confirmed = member.failed_elsewhere && (member.suspicion.is_some() || !member.heard);
        if let Some(suspicion) = &mut member.suspicion {
            if is_confirmed {
                suspicion.shorten();
            } else if suspicion.confirm(claim.from) {
                self.broadcast(claim.node, &Message::Suspect(*claim));
            }
            return;
        }
        if member.state != State::Alive {
            return;
        }
        if *claim.node == *self.config.node {
            return self.refute(claim.incarnation);
        }

        // Start a new suspicion of another member, and gossip it.
        let timing = &self.config.timing;
        let cluster_size = self.estimated_members(now);
        let mut suspicion =
            Suspicion::new(now, claim.from, cluster_size, timing.suspicion_mult, timing.probe_interval);
        if is_confirmed {
            suspicion.shorten();
        }
        let Some(member) = self.table.get_mut(claim.node) else { return };
        member.suspicion = Some(Box::new(suspicion));
        member.incarnation = claim.incarnation;
        member.set_state(now, State::Suspect);
        self.broadcast(claim.node, &Message::Suspect(*claim));
        self.events.push_back(Event::Suspected { node: claim.node.into(), from: claim.from.into() });
    }

    /// Handles a dead message.
    pub(in crate::membership) fn handle_dead(&mut self, now: Instant, claim: &Claim<'_>) {
        self.inbound.handle_accusation(claim, &self.config.node);
        let me = self.config.node.clone();
        let Some(member) = self.table.get_mut(claim.node) else {
            // We have missed a member, so we may ask the accuser for its member list.
            return self.sync_about_unknown_dead(now, claim);
        };
        if claim.incarnation < member.incarnation {
            return self.repeat_refutation(claim);
        }
        if let Some(previous) = &member.previous_owner
            && previous.may_be_meant_by(now, claim, self.config.timing.gossip_to_the_dead)
        {
            // The message may be about a server that had this name before. Reduce it to a suspicion, which the new
            // server can refute. A goodbye names the member itself as the accuser, so this node takes that part
            // instead.
            let from = if is_goodbye(claim) { &*me } else { claim.from };
            return self.handle_suspect(now, &Claim { from, ..*claim });
        }

        member.suspicion = None;
        if !member.state.is_running() {
            return;
        }
        let leave_heard = member.leave_heard;
        let has_leave_intent = leave_heard.is_some_and(|at| now.since(at) <= self.leave_intent_lifetime(now));
        if *claim.node != *me {
            self.apply_dead(now, claim, has_leave_intent);
        } else if self.leaving.is_some() {
            // A leaving node does not refute its death. It turns the message into its own goodbye.
            self.apply_dead(now, &Claim { from: &me, ..*claim }, has_leave_intent);
        } else {
            self.refute(claim.incarnation);
        }
    }

    /// Accepts a dead message, gossips it, and reports that the member has left or failed.
    fn apply_dead(&mut self, now: Instant, claim: &Claim<'_>, has_leave_intent: bool) {
        let Some(member) = self.table.get_mut(claim.node) else { return };
        // As in Serf, a member that dies after a leave intent has left. Its goodbye may have been lost.
        let has_left = is_goodbye(claim) || has_leave_intent;
        member.incarnation = claim.incarnation;
        member.said_goodbye = is_goodbye(claim);
        member.set_state(now, if has_left { State::Left } else { State::Dead });

        self.joins.needs_review = true;
        self.broadcast(claim.node, &Message::Dead(*claim));
        let node: Rc<str> = claim.node.into();
        let event =
            if has_left { Event::Left { node } } else { Event::Failed { node, from: claim.from.into() } };
        self.events.push_back(event);
    }

    /// For how long after its leave intent a dead member counts as left, and not as failed. That is until the slowest
    /// suspicion would have ended.
    fn leave_intent_lifetime(&self, now: Instant) -> Duration {
        let timing = &self.config.timing;
        let members = self.estimated_members(now);
        LEAVE_TIME + suspicion::timeout_max(timing.suspicion_mult, members, timing.probe_interval)
    }

    /// Declares the suspects dead that did not refute in time.
    pub(in crate::membership) fn expire_suspicions(&mut self, now: Instant) {
        let over = self.table.active().filter(|member| is_suspicion_over(now, member));
        let over = Vec::from_iter(over.map(|member| member.name.clone()));
        for node in &over {
            self.declare_dead(now, node);
        }

        // This node has waited in vain for one whole suspicion, and nobody is left who could confirm the others.
        let is_peer = |member: &Member| member.state == State::Alive && member.name != self.config.node;
        if !over.is_empty() && !self.table.members().iter().any(is_peer) {
            let suspects = Vec::from_iter(self.table.active().map(|member| member.name.clone()));
            for node in &suspects {
                if let Some(suspicion) = self.table.get_mut(node).and_then(|member| member.suspicion.as_mut())
                {
                    suspicion.shorten();
                }
            }
        }
    }

    /// Declares `node` dead in this node's name. Such a claim is always about the present owner of the name.
    pub(in crate::membership) fn declare_dead(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        member.previous_owner = None;
        let claim = Claim { node, from: &self.config.node.clone(), incarnation: member.incarnation };
        self.handle_dead(now, &claim);
    }
}

fn is_goodbye(dead: &Claim<'_>) -> bool {
    dead.from == dead.node
}

fn is_suspicion_over(now: Instant, member: &Member) -> bool {
    member.suspicion.as_ref().is_some_and(|suspicion| suspicion.deadline() <= now)
}

/// Corrects what the other members say about this node.
///
/// To refute a wrong message, it gossips an alive message with a higher incarnation. If it hears "par1 is suspect at 5",
/// par1 replies "par1 is alive at 6".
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
