//! Applies an alive message to the member table (memberlist's aliveNode).
//!
//! The message announces a member's name, address and encoded tags (`meta`). It also has an incarnation. Normally the
//! higher incarnation wins: if par1 is listed as suspect at 5, a message that it is alive at 6 ends the suspicion, and one
//! at 5 does not.

use core::net::SocketAddr;
use core::time::Duration;

use super::Familiarity;
use super::accusation::LEAVE_TIME;
use crate::limits;
use crate::membership::previous_owner::PreviousOwner;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Member, Membership, Refusal, State};
use crate::tags::Name;
use crate::time::Instant;
use crate::wire::stream::WireState;
use crate::wire::{Alive, Message};

impl Membership {
    /// Handles an alive message. If it is part of a member list that we have requested, `from` is the peer that replied.
    pub(in crate::membership) fn handle_alive(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        from: Option<SocketAddr>,
    ) {
        let Some(addr) = self.check_alive(now, alive, from) else { return };
        let is_about_me = *alive.node == *self.config.node;
        if is_about_me && self.leaving.is_some() {
            return;
        }
        // An unknown member is added, unless it was removed from the table recently and the message may be stale
        // gossip.
        let Some(member) = self.table.get(alive.node) else {
            let may_be_stale = self.check_forgotten(now, alive, addr.socket());
            if !may_be_stale {
                self.add_member(now, alive, addr);
            }
            return;
        };

        let has_other_address = !self.is_address_of(member, addr);
        if has_other_address && !self.may_take_over(now, member) {
            // The name is still in use at the old address. If the message came from that old address, the member itself
            // says that it has moved. A member that is still looking for its address may move again, too. Otherwise two
            // servers have the same name.
            let moves_again = member.has_unproven_address() && alive.incarnation > member.incarnation;
            if (from == Some(member.addr) || moves_again) && member.state.is_running() && !is_about_me {
                self.confirm_move(now, alive, addr.socket());
            } else {
                self.handle_name_conflict(now, alive, addr.socket());
            }
        } else if is_about_me {
            self.handle_alive_about_me(alive, addr, from);
        } else if has_other_address {
            // The name is free, so the new address gets it.
            self.take_over(now, alive, addr);
        } else if alive.incarnation > member.incarnation {
            self.apply_alive(now, alive, addr, Familiarity::Known);
        } else if may_have_restarted(now, member) {
            self.ask_whether_back(now, alive.node);
        } else if alive.incarnation == member.incarnation {
            // The message has no news, but confirms a member that only the state file has listed as running.
            self.note_heard(alive.node);
        }
    }

    /// Adds an unknown member, unless the table is full and no member can be removed.
    fn add_member(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        // memberlist would keep a useless dead entry for incarnation 0.
        if alive.incarnation == 0 {
            return;
        }
        if self.table.members().len() >= limits::MEMBERS_MAX && !self.make_room() {
            return self.refuse_member(alive.node);
        }

        // Like memberlist, add it as dead and then apply the alive message.
        let mut member = Member::new(alive.node, addr.socket(), now);
        member.state = State::Dead;
        member.incarnation = 0;
        // Serf's announcement that the member joins or leaves may have arrived first.
        if let Some(early) = self.serf.take_early_intent(now, alive.node) {
            member.set_intent(early.intent);
            member.leave_heard = if early.intent.is_leave { Some(early.heard) } else { None };
        }
        self.table.insert(member, &mut self.rng);

        let familiarity =
            if self.is_forgotten(now, alive.node) { Familiarity::Known } else { Familiarity::New };
        self.retention.tombstones.retain(|tombstone| *tombstone.node != *alive.node);
        self.apply_alive(now, alive, addr, familiarity);
    }

    /// Reports that the table has no room for `node`.
    pub(in crate::membership) fn refuse_member(&mut self, node: &str) {
        self.counters.refuse(Refusal::Members);
        self.events.push_back(Event::TableFull { node: node.into() });
    }

    /// Accepts an alive message, gossips it unless it is part of the first table, and reports what has changed.
    pub(in crate::membership) fn apply_alive(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        addr: WireAddr,
        familiarity: Familiarity,
    ) {
        if !self.sync.is_merging_first_table {
            self.broadcast(alive.node, &Message::Alive(*alive));
        }
        let Some(member) = self.table.get_mut(alive.node) else { return };
        let is_known = familiarity == Familiarity::Known;
        let old_state = member.state;
        let old_addr = member.addr;
        // A member is not `heard` while only the state file says that it runs.
        let was_heard = member.heard;
        let has_new_tags = *member.meta != *alive.meta;

        if is_known {
            record_return(now, member, alive, self.config.timing.probe_interval);
        }
        member.set_alive(now, alive, addr);
        let node = member.name.clone();
        let new_addr = member.addr;

        // A member that is back or has moved may match an entry of the setting `join`.
        self.joins.needs_review |= old_state != State::Alive || !was_heard || old_addr != new_addr;
        // The extra pings that were to find out whether it runs are no longer needed.
        self.enquiries.retain(|enquiry| *enquiry.node != *node);
        self.watches.retain(|watch| watch.node != node);

        // Report what has changed.
        if is_known && old_addr != new_addr {
            self.events.push_back(Event::Moved { node: node.clone(), from: old_addr, to: new_addr });
        }
        if !old_state.is_running() || !was_heard {
            let returned = is_known && !old_state.is_running();
            return self.events.push_back(Event::Joined { node, returned });
        }
        if old_state == State::Suspect {
            self.events.push_back(Event::Recovered { node: node.clone() });
        }
        if has_new_tags {
            self.events.push_back(Event::Updated { node });
        }
    }
}

/// Whether an alive message with an old incarnation may still be true, because the member has restarted and counts from
/// 1 again. That is possible if it is listed as dead, or has left long enough ago. The caller then pings the member to
/// find out.
fn may_have_restarted(now: Instant, member: &Member) -> bool {
    let has_finished_leaving = member.state == State::Left && now.since(member.since) > LEAVE_TIME;
    member.wire_state() == WireState::Dead || has_finished_leaving
}

/// Records for how long a known member has not answered, before `alive` is applied to it.
fn record_return(now: Instant, member: &mut Member, alive: &Alive<'_>, probe_interval: Duration) {
    let unanswered_for = match member.state {
        // A suspicion begins one probe interval after the first unanswered ping.
        State::Suspect => now.since(member.since) + probe_interval,
        // A failure always counts as a long absence.
        State::Dead => Duration::MAX,
        State::Alive | State::Left => Duration::ZERO,
    };
    let is_new_process = member.has_restarted(alive.meta);
    member.absences.handle_return(now, unanswered_for, is_new_process);

    // If it had announced that it leaves, that no longer applies.
    member.intent_leaves &= member.state.is_running();
    member.leave_heard = None;
}

/// What happens when an alive message has a known name, but another address.
///
/// If the member of that name is gone, the new address *takes the name over*: par1 has failed, and a new server called par1
/// replaces it. If the member still runs, two servers have one name, which is a *conflict*.
impl Membership {
    /// Whether `addr` is the address under which `member` is listed.
    ///
    /// Serf may encode an IPv4 address in 16 bytes, and a picored that has replaced the agent encodes it in 4.
    /// memberlist takes those for two addresses. We take them for one if the member is this node. We also do if
    /// `reclaim_after` is zero. That setting is how long a member must have been failed before another address may take
    /// its name.
    pub(super) fn is_address_of(&self, member: &Member, addr: WireAddr) -> bool {
        let ignores_encoding = member.name == self.config.node || self.config.timing.reclaim_after.is_zero();
        member.wire_addr() == addr || (ignores_encoding && member.addr == addr.socket())
    }

    /// Whether another address may have the name of `member` now.
    pub(super) fn may_take_over(&self, now: Instant, member: &Member) -> bool {
        match member.state {
            // A member that has itself announced its departure frees its name at once, unless it is this node.
            State::Left if member.said_goodbye => *member.name != *self.config.node,
            State::Dead | State::Left => now.since(member.since) >= self.config.timing.reclaim_after,
            // A member known only from the state file may have moved since.
            State::Alive | State::Suspect => !member.heard,
        }
    }

    /// Moves the name to another address. The previous owner is remembered, because gossip about it may still arrive.
    pub(in crate::membership) fn take_over(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        let Some(old_member) = self.table.get(alive.node) else { return };
        let previous =
            PreviousOwner { since: now, incarnation: old_member.incarnation, successor: alive.incarnation };

        self.apply_alive(now, alive, addr, Familiarity::Known);
        if let Some(member) = self.table.get_mut(alive.node) {
            member.previous_owner = Some(Box::new(previous));
            // A server with a changing address is expected to move, so that does not lengthen its hold.
            if member.tags().has(Name::Host) {
                member.absences.flaps = 0;
            }
        }
    }

    /// Reports that another address claims a name that is in use. Unless the name is ours or `reclaim_after` is set, this
    /// also pings the old address, which loses the name if it does not answer.
    pub(super) fn handle_name_conflict(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) {
        self.events.push_back(Event::Conflict { node: alive.node.into(), addr });
        if *alive.node == *self.config.node {
            self.own_name.claimed_at(now, addr);
        } else if self.config.timing.reclaim_after.is_zero() {
            self.challenge(now, alive);
        }
    }
}
