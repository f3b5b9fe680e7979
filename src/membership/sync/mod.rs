//! Push/pull: two nodes send each other their whole member list, the table, over TCP. This file decides when, and takes the result.
//!
//! Gossip may lose messages, so each node does that regularly with a random member. It also does so when it notices that it
//! has missed something, and to join a cluster.
//!
//! `merge` encodes the table that we send, and applies the peer's.

mod merge;

use core::net::SocketAddr;
use core::time::Duration;

use super::join::JoinError;
use super::rate_limit::ask_now;
use super::wire_addr::WireAddr;
use super::{Event, Member, Membership, State, TryId};
use crate::limits;
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::stream::{NodeState, PushPull, WireState};
use crate::wire::{Claim, Ping};

/// The latest time after the start for the first periodic push/pull. It comes at a random time between a quarter of
/// this and all of it, so after 5 to 20 s.
const FIRST_PUSH_PULL: Duration = Duration::from_secs(20);

/// The number of members from which a table is too large to gossip without need. A smaller one fits into two or three
/// packets.
const LARGE_TABLE: usize = 16;

/// When the next push/pull is due, and when the rate-limited ones last began.
pub(super) struct SyncSchedule {
    /// The time of the next periodic push/pull.
    pub next_at: Instant,
    /// No periodic push/pull has been started yet.
    is_first: bool,
    /// When [`Membership::sync_about_unknown_dead`] last started a push/pull.
    unknown_dead_at: Option<Instant>,
    /// When [`Membership::sync_if_pinged_alone`] last started a push/pull.
    pinged_alone_at: Option<Instant>,
    /// Set while a node that knew no running peer merges a large table. Its alive entries are not gossiped.
    pub is_merging_first_table: bool,
    /// Set after a long pause, until a peer's table has arrived or this time has come. Gossip does not repeat what a node has
    /// missed, so it fetches the table of the peers that ping it. A random member may have died meanwhile.
    pub outdated_until: Option<Instant>,
}

impl SyncSchedule {
    pub fn new(now: Instant, interval: Duration, rng: &mut Rng) -> Self {
        let first = FIRST_PUSH_PULL.min(interval);
        let next_at = now + first / 4 + rng.duration_below(first * 3 / 4);
        Self {
            next_at,
            is_first: true,
            unknown_dead_at: None,
            pinged_alone_at: None,
            is_merging_first_table: false,
            outdated_until: None,
        }
    }
}

impl Membership {
    /// Starts a push/pull with a random member and schedules the next one.
    pub(super) fn periodic_push_pull(&mut self, now: Instant) {
        let interval = push_pull_scale(self.config.timing.push_pull_interval, self.estimated_members(now));
        // The pause between the first and the second push/pull is random too. That spreads out nodes that started
        // together.
        let pause = if self.sync.is_first { self.rng.duration_below(interval) } else { interval };
        self.sync.is_first = false;
        self.sync.next_at = now + pause;
        let me = &self.config.node;
        let picked = self.table.pick(&mut self.rng, 1, &|m| m.state == State::Alive && m.name != *me);
        if let Some(to) = picked.first().map(|m| m.addr) {
            self.sync_with(now, to);
        }
    }

    /// Starts a push/pull with `peer`, unless one is under way.
    pub fn request_sync(&mut self, now: Instant, peer: SocketAddr) {
        self.begin_input(now);
        self.sync_with(now, peer);
        self.finish_input(now);
    }

    /// Starts a push/pull with a member whose tags may be out of date here.
    pub fn request_table(&mut self, now: Instant, node: &str) {
        self.begin_input(now);
        self.ask_for_table(now, node);
        self.finish_input(now);
    }

    /// Starts a rate-limited push/pull with a member that answers pings, but whose alive message we have missed. That
    /// message may deny a suspicion, or announce a new address after a restart.
    pub(super) fn ask_for_table(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        // `ask_now` is the rate limit. It returns whether enough time has passed, and then records the new request.
        if ask_now(&mut member.asked_at, now) {
            let addr = member.addr;
            self.sync_with(now, addr);
        }
    }

    /// Fetches the sender's table when an unknown member is declared dead. That member was already failing when we joined,
    /// and its address may still be published.
    pub(super) fn sync_about_unknown_dead(&mut self, now: Instant, claim: &Claim<'_>) {
        // `claim` says that `node` is dead according to `from`. A member that leaves says so about itself.
        let has_left_on_purpose = claim.from == claim.node;
        if has_left_on_purpose || self.is_forgotten(now, claim.node) || self.leaving.is_some() {
            return;
        }
        let Some(sender) = self.table.get(claim.from) else { return };
        let is_running_peer = sender.state.is_running() && sender.name != self.config.node;
        if is_running_peer && ask_now(&mut self.sync.unknown_dead_at, now) {
            self.sync_with(now, sender.addr);
        }
    }

    /// Fetches the sender's table when a node that knows no members is pinged. Such a node restarted before its peers
    /// noticed, so they gossip nothing to it, and it may have no join targets. The request goes to the IP address that
    /// the packet came from, and never to one that the ping merely names.
    pub(super) fn sync_if_pinged_alone(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        let is_alone = self.members().len() <= 1;
        if is_alone && *ping.source.node != *self.config.node && ask_now(&mut self.sync.pinged_alone_at, now)
        {
            let port = if ping.source.port == 0 { from.port() } else { ping.source.port };
            self.sync_with(now, SocketAddr::new(from.ip(), port));
        }
    }
}

/// Lengthens the interval in a large cluster: twice as long for 33 to 64 members, three times for 65 to 128, and so on
/// (memberlist's pushPullScale).
fn push_pull_scale(interval: Duration, members: usize) -> Duration {
    const SCALE_FROM: usize = 32;
    interval * (members.max(SCALE_FROM).next_power_of_two().ilog2() - SCALE_FROM.ilog2() + 1)
}

/// Why tables are exchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::membership) enum SyncCause {
    /// To bring our table and a member's into agreement.
    Member,
    /// A second exchange with the same peer, right after the first. It fetches the peer's denial if the first has told
    /// it that it is suspected. Or it brings the peer the many members that it lacked, or those of our tags that are
    /// too long for gossip.
    FollowUp,
    /// To join the entry of the setting `join` that has this index.
    Target(usize),
    /// For `picored join`.
    Operator(TryId),
    /// To rejoin a member from the state file.
    Restored,
}

/// Why two nodes exchange their member lists. Such an exchange is called a *push/pull*.
///
/// The cause stays with the TCP connection, and decides who is told of the result.
impl SyncCause {
    pub fn is_join(self) -> bool {
        !matches!(self, Self::Member | Self::FollowUp)
    }
}

/// One half of a push/pull.
#[derive(Clone, Copy)]
pub(in crate::membership) enum Exchange<'a> {
    /// The table that this node sends when it starts an exchange.
    Request(SyncCause),
    /// The reply to a peer that has sent this table.
    Reply(&'a PushPull<'a>),
}

/// Ends a *push/pull* that this node has started.
///
/// `streams` calls this with the peer's table or with an error. The result goes to the code that asked for the exchange,
/// and to the log.
impl Membership {
    /// Handles the peer's reply.
    pub(in crate::membership) fn push_pull_answered(
        &mut self,
        now: Instant,
        peer: SocketAddr,
        cause: SyncCause,
        table: &PushPull<'_>,
    ) {
        // If the reply shows that we have connected to ourselves, that address is not tried again.
        self.note_own_address(cause, peer, table);
        let error = match self.merge(now, table, Some(peer)) {
            // Even a merged table may not count as a join, for example if the peer has the name of another member.
            Ok(()) => self.join_error(cause, peer, table).map(Box::from),
            Err(error) => Some(error),
        };

        if error.is_none() && self.needs_follow_up(peer, cause, table) {
            self.push_pull(now, peer, SyncCause::FollowUp);
        }
        self.push_pull_done(now, peer, cause, error.as_deref().map(JoinError::new));
    }

    /// Whether a second exchange with `peer` must follow at once.
    fn needs_follow_up(&self, peer: SocketAddr, cause: SyncCause, table: &PushPull<'_>) -> bool {
        if cause == SyncCause::FollowUp {
            return false;
        }
        // The peer is a suspect. It has sent its reply before it read in our table that it is suspected. So its denial
        // is not in this reply, and its gossip may not reach anybody. The second exchange fetches the denial.
        if self.members().any(|m| m.addr == peer && m.state == State::Suspect) {
            return true;
        }
        // This node may be joining two clusters at once. Its request may then be from before it got the first cluster's
        // table, which it does not gossip. The second exchange brings that table to the other cluster.
        let alive_there = table.nodes.iter().filter(|node| node.state == WireState::Alive).count();
        if cause.is_join() && self.table.count_running() >= alive_there + LARGE_TABLE {
            return true;
        }
        // A routine exchange (`Member`) does not carry our tags that are too long for gossip. If the peer lacks them,
        // the second exchange brings them, because a firewall may keep the peer from fetching them.
        cause == SyncCause::Member && self.peer_lacks_own_long_tags(table)
    }

    /// Reports the result of an exchange, with or without a reply.
    pub(in crate::membership) fn push_pull_done(
        &mut self,
        now: Instant,
        peer: SocketAddr,
        cause: SyncCause,
        error: Option<JoinError>,
    ) {
        match cause {
            SyncCause::Member | SyncCause::FollowUp => {}
            // An entry of the setting `join`. `target_tried` reports the result itself.
            SyncCause::Target(index) => return self.target_tried(now, index, peer, error),
            // A member from the state file. The next one is contacted, whatever the result.
            SyncCause::Restored => {
                self.rejoin_next(now);
                if error.is_some() {
                    return; // The member from the state file may have been gone for long, so this is not logged.
                }
                self.announce_first_join();
            }
            SyncCause::Operator(id) => {
                self.operator_join_tried(now, id, error.clone().map(|error| error.text));
                if error.is_some() {
                    return; // Only the operator gets the error.
                }
            }
        }
        let join = cause.is_join();
        self.events.push_back(Event::Synced { addr: peer, join, error: error.map(|error| error.text) });
    }
}

/// Learns from the entries for failed members in a peer's member list. memberlist, the Go library whose protocol
/// picored speaks, ignores such an entry unless it has the member as running.
///
/// picored needs them. A node that joins after par1 has failed must still know of par1, to count its vote and to remove its
/// address from DNS. Of two entries for a member, the one with the higher incarnation is the newer. `meta` is a member's
/// encoded tags.
impl Membership {
    /// Merges an entry that lists `node` as failed.
    fn merge_failed(&mut self, now: Instant, node: &NodeState<'_>) {
        self.take_later_failure(now, node);
        self.take_last_tags(now, node);
        // A member that was removed from our list recently is not added again.
        if !self.is_forgotten(now, node.name) {
            self.add_failed(now, node);
        }
    }

    /// Adds the member if it is unknown.
    fn add_failed(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(mut member) = self.unheard_member(now, &node.as_alive()) else { return };
        if self.table.members().len() >= limits::MEMBERS_MAX {
            return self.refuse_member(node.name);
        }
        // An intent is a member's announcement that it joins or leaves on purpose. It may have arrived before this entry.
        if let Some(early) = self.serf.take_early_intent(now, node.name) {
            member.set_intent(early.intent);
        }

        // As in Serf, a dead member that had announced that it leaves has not failed.
        let has_failed = !member.intent_leaves;
        member.state = if has_failed { State::Dead } else { State::Left };
        self.table.insert(member, &mut self.rng);
        self.joins.needs_review = true;
        if has_failed {
            self.events.push_back(Event::FoundFailed { node: node.name.into() });
        }
    }

    /// Turns a member that has left into a failed one, if the peer's entry is newer. The member must then have returned
    /// and failed while this node was away. The difference matters: unlike a member that has left, a failed one keeps
    /// its vote and may still serve visitors.
    fn take_later_failure(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        // `said_goodbye` means that the member has itself told us that it leaves.
        let has_left = member.state == State::Left && member.said_goodbye;
        if !has_left || !has_same_address(node, member) || node.incarnation <= member.incarnation {
            return;
        }

        member.set_state(now, State::Dead);
        member.incarnation = node.incarnation;
        member.said_goodbye = false;
        self.joins.needs_review = true;
        self.events.push_back(Event::FoundFailed { node: node.name.into() });
    }

    /// Adopts newer tags of a failed member. Its last update, such as entering maintenance, may have reached only
    /// the peer, and all nodes must count it the same way.
    fn take_last_tags(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        if member.state != State::Dead || !has_same_address(node, member) {
            return;
        }
        let has_newer_tags = node.incarnation > member.meta_incarnation && *node.meta != *member.meta;
        if !has_newer_tags || node.meta.len() > limits::META_MAX {
            return;
        }

        // `false`: the member has not kept running since its old tags, so they must not be relied on.
        member.set_meta(now, node.meta, false);
        member.meta_incarnation = node.incarnation;
        member.incarnation = member.incarnation.max(node.incarnation);
        self.joins.needs_review = true;
        self.events.push_back(Event::LastTags { node: node.name.into() });
    }
}

fn has_same_address(node: &NodeState<'_>, member: &Member) -> bool {
    WireAddr::parse(node.addr, node.port) == Some(member.wire_addr())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn the_push_pull_interval_matches_memberlist() {
        let tables: Value =
            serde_json::from_str(include_str!("../../../tests/vectors/tables.json")).expect("vector is JSON");
        for row in tables["push_pull_scale"].as_array().expect("a list") {
            let n = row["n"].as_u64().expect("a number") as usize;
            for base in [15, 30, 60] {
                let expected = row[format!("base_{base}s_ns")].as_u64().expect("nanoseconds");
                let scaled = push_pull_scale(Duration::from_secs(base), n);
                assert_eq!(scaled, Duration::from_nanos(expected), "n {n}");
            }
        }
    }
}
