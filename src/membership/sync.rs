//! Push/pull: when to exchange member tables, what to send, and how to merge the peer's table.
//!
//! Gossip may lose messages. So two nodes regularly send each other their whole member list, the *table*, over TCP. That is
//! a *push/pull*, and a join is one too. Of two entries for one member, the higher *incarnation* is the newer. A member
//! raises that counter when its tags change, and to *refute* the claim that it is suspect or dead.
//!
//! *Long tags* exceed the 512 bytes that gossip carries, and travel only in push/pulls. An entry's field for them has the
//! tags, or is empty to say "I lack them", or is absent.

use core::net::SocketAddr;
use core::time::Duration;

use super::enquiry::ask_now;
use super::member::{MemberSource, State, WireAddr};
use super::streams::{Exchange, SyncCause};
use super::target::JoinError;
use super::versions::{Versions, speaks, verify_protocol};
use super::{Event, Member, Membership};
use crate::collections::long_buffer;
use crate::limits::{LONG_TAGS_NODES_MAX, STREAM_MAX};
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::stream::{self, NodeState, PushPull, WireState};
use crate::wire::{Claim, Ping};

/// The latest time after the start for the first periodic push/pull. It comes at a random time in the last three quarters
/// of this.
const FIRST_PUSH_PULL: Duration = Duration::from_secs(20);

pub(super) struct SyncSchedule {
    /// The time of the next periodic push/pull.
    pub next_at: Instant,
    is_first: bool,
    /// When [`Membership::sync_about_unknown_dead`] last started a push/pull.
    unknown_dead_at: Option<Instant>,
    /// When [`Membership::sync_if_pinged_alone`] last started a push/pull.
    pinged_alone_at: Option<Instant>,
}

impl SyncSchedule {
    pub fn new(now: Instant, interval: Duration, rng: &mut Rng) -> Self {
        let first = FIRST_PUSH_PULL.min(interval);
        let next_at = now + first / 4 + rng.duration_below(first * 3 / 4);
        Self { next_at, is_first: true, unknown_dead_at: None, pinged_alone_at: None }
    }
}

impl Membership {
    /// Starts a push/pull with `peer`, unless one is under way.
    pub fn request_sync(&mut self, now: Instant, peer: SocketAddr) {
        self.begin_input(now);
        self.sync_with(now, peer);
        self.finish_input(now);
    }

    /// Starts a push/pull with a random member and schedules the next one.
    pub(super) fn periodic_push_pull(&mut self, now: Instant) {
        let interval = push_pull_scale(self.config.timing.push_pull_interval, self.estimated_members(now));
        // A random first pause spreads out nodes that started together.
        let pause = if self.sync.is_first { self.rng.duration_below(interval) } else { interval };
        self.sync.is_first = false;
        self.sync.next_at = now + pause;
        let me = &self.config.node;
        let picked = self.table.pick(&mut self.rng, 1, |m| m.state == State::Alive && m.name != *me);
        if let Some(to) = picked.first().map(|m| m.addr) {
            self.sync_with(now, to);
        }
    }

    /// Encodes the table as a push/pull. It omits most members that this node has never seen alive itself, members due to
    /// be forgotten, and long-gone members whose versions could make the peer reject the table.
    pub(super) fn encode_table(&self, now: Instant, exchange: Exchange<'_>) -> Vec<u8> {
        let dead_time = self.config.timing.gossip_to_the_dead;
        let own = self.own_vsn();
        // Long tags that find no room follow in the next exchange.
        let mut room = STREAM_MAX / 4;
        let shown: Vec<(&Member, WireAddr, Option<Vec<u8>>)> = self
            .members()
            .filter(|m| self.is_passed_on(now, m) && !self.is_overdue(now, m))
            .filter(|m| m.is_current(now, dead_time) || speaks(&m.vsn, &own))
            .map(|m| (m, m.wire_addr(), self.long_tags_field(m, exchange, &mut room)))
            .collect();
        let nodes = shown.iter().map(|(m, addr, long)| NodeState {
            name: &m.name,
            addr: addr.bytes(),
            port: m.addr.port(),
            incarnation: m.incarnation,
            meta: &m.meta,
            state: m.wire_state(),
            long_tags: long.as_deref(),
            vsn: &m.vsn,
        });
        let join = match exchange {
            Exchange::Request(cause) => cause.is_join(),
            Exchange::Reply(table) => table.join,
        };
        let user_state = self.serf.encode_user_state(self.table.members(), &self.queries);
        let mut out = if room < STREAM_MAX / 4 { long_buffer() } else { Vec::new() };
        stream::encode_push_pull(join, nodes, &user_state, &mut out);
        out
    }

    /// The value of [`NodeState::long_tags`] for `member`. Its size is subtracted from `room`.
    ///
    /// A reply has the long tags that the peer lacks. A request has only ours, and only if the peer probably lacks them. So
    /// an idle cluster sends none.
    fn long_tags_field(&self, member: &Member, exchange: Exchange<'_>, room: &mut usize) -> Option<Vec<u8>> {
        let long = member.long_tags.as_ref()?;
        if !long.has_arrived() {
            return Some(Vec::new());
        }

        let is_own = member.name == self.config.node;
        let is_wanted = match exchange {
            Exchange::Request(cause) => is_own && cause != SyncCause::Member,
            Exchange::Reply(table) => lacks_long_tags(table, member),
        };
        let fits = is_own || *room > 0;
        if !is_wanted || !fits {
            return None;
        }

        let bytes = long.packed.encode();
        *room = room.saturating_sub(bytes.len());
        Some(bytes)
    }

    /// Asks for the long tags that have not arrived. The requests alternate between their owner and a random other member.
    pub(super) fn request_long_tags(&mut self, now: Instant) {
        let mut due = Vec::new();
        for member in self.table.members_mut() {
            let is_running = member.is_known_to_run();
            let Some(long) = &mut member.long_tags else { continue };
            if long.handle_timeout(now, &member.meta) {
                self.events.push_back(Event::LastTags { node: member.name.clone() });
            }
            if let Some(requests) = long.poll_request(now)
                && is_running
            {
                due.push((member.addr, requests));
            }
        }
        for (addr, earlier_requests) in due {
            // Every second request goes to one other member, if there is any.
            let others = earlier_requests % 2;
            let is_other =
                |m: &Member| m.state == State::Alive && m.name != self.config.node && m.addr != addr;
            let to =
                self.table.pick(&mut self.rng, others as usize, is_other).first().map_or(addr, |m| m.addr);
            if self.streams.has_spare() {
                self.sync_with(now, to);
            }
        }
    }

    fn take_long_tags(&mut self, node: &NodeState<'_>) {
        let Some(bytes) = node.long_tags else { return };
        // Failed members keep their long tags, so allow for twice the limit.
        let holds =
            |m: &&Member| *m.name != *node.name && m.long_tags.as_ref().is_some_and(|it| it.has_arrived());
        let has_room = self.members().filter(holds).count() < 2 * LONG_TAGS_NODES_MAX;
        let long = self.table.get_mut(node.name).and_then(|member| member.long_tags.as_mut());
        if has_room && long.is_some_and(|long| long.accept(bytes)) {
            self.events.push_back(Event::LastTags { node: node.name.into() });
        }
    }

    /// Merges a peer's table. `from` is the peer's address if we opened the stream. An error changes nothing.
    pub(super) fn merge(
        &mut self,
        now: Instant,
        table: &PushPull<'_>,
        from: Option<SocketAddr>,
    ) -> Result<(), Box<str>> {
        self.verify_versions(now, table)?;
        let believed = table.nodes.iter().filter(|node| self.counters.check_incarnation(node.incarnation));
        let mut believed: Vec<&NodeState<'_>> = believed.collect();
        // memberlist sends them unordered. In name order, inserting many new members moves few entries.
        believed.sort_by_key(|node| node.name);
        let me = self.config.node.clone();
        for node in &believed {
            if *node.name == *me {
                self.see_own_tags(node);
            }
            let accuse = Claim { node: node.name, from: &me, incarnation: node.incarnation };
            match node.state {
                WireState::Alive => self.handle_alive(now, &node.as_alive(), from),
                WireState::Left => self.handle_dead(now, &Claim { from: node.name, ..accuse }),
                // As in memberlist, a death in a peer's table only starts a suspicion.
                WireState::Dead | WireState::Suspect => {
                    if let Some(member) = self.table.get_mut(node.name) {
                        member.failed_elsewhere |= node.state == WireState::Dead && member.state.is_running();
                    }
                    self.handle_suspect(now, &accuse);
                }
                WireState::Unknown => {}
            }
        }
        self.handle_user_state(now, table.user_state);
        for node in believed.iter().filter(|node| node.state == WireState::Dead) {
            self.add_failed(now, node);
        }
        for node in &believed {
            self.take_long_tags(node);
        }
        Ok(())
    }

    /// Runs memberlist's verifyProtocol over both tables.
    fn verify_versions(&self, now: Instant, table: &PushPull<'_>) -> Result<(), Box<str>> {
        let dead_time = self.config.timing.gossip_to_the_dead;
        let remote = table.nodes.iter().map(|node| Versions {
            name: node.name,
            alive: node.state == WireState::Alive,
            vsn: node.vsn.try_into().unwrap_or([0; 6]),
            known: node.vsn.len() == 6,
        });
        let counts = |m: &&Member| m.is_current(now, dead_time) && m.source == MemberSource::Own;
        let local = self.table.members().iter().filter(counts).map(|m| Versions {
            name: &m.name,
            alive: m.state == State::Alive,
            vsn: m.vsn,
            known: true,
        });
        verify_protocol(local.chain(remote))
    }

    /// Handles the reply to a push/pull that we started.
    pub(super) fn push_pull_answered(
        &mut self,
        now: Instant,
        peer: SocketAddr,
        cause: SyncCause,
        table: &PushPull<'_>,
    ) {
        self.note_own_address(cause, peer, table);
        let error = self.merge(now, table, Some(peer)).err();
        let error = error.or_else(|| self.join_error(cause, peer, table).map(Into::into));
        // Two cases need a second exchange. A suspect has replied before it read that it is suspected, so its refutation is
        // not in this reply, and its gossip may not reach anybody.
        let is_suspect = self.members().any(|m| m.addr == peer && m.state == State::Suspect);
        // Or the peer lacks our long tags. We send them, because a firewall may keep it from fetching them.
        let lacks_ours =
            |node: &NodeState<'_>| *node.name == *self.config.node && node.long_tags == Some(&[]);
        let lacks_ours = cause == SyncCause::Member && table.nodes.iter().any(lacks_ours);
        if error.is_none() && cause != SyncCause::Refutation && (is_suspect || lacks_ours) {
            self.push_pull(now, peer, SyncCause::Refutation);
        }
        self.push_pull_done(now, peer, cause, error.as_deref().map(JoinError::new));
    }

    pub(super) fn push_pull_done(
        &mut self,
        now: Instant,
        peer: SocketAddr,
        cause: SyncCause,
        error: Option<JoinError>,
    ) {
        match cause {
            SyncCause::Member | SyncCause::Refutation => {}
            SyncCause::Target(i) => return self.target_tried(now, i, peer, error),
            SyncCause::Restored => {
                self.rejoin_next(now);
                if error.is_some() {
                    return; // it may have been gone for long
                }
                self.announce_first_join();
            }
            SyncCause::Operator(id) => {
                self.operator_join_tried(now, id, error.clone().map(|it| it.text));
                if error.is_some() {
                    return; // only the operator gets the error
                }
            }
        }
        let join = cause.is_join();
        self.events.push_back(Event::Synced { addr: peer, join, error: error.map(|it| it.text) });
    }

    /// Fetches the accuser's table when an unknown member is declared dead. That member was already failing when we
    /// joined, and its address may still be published.
    pub(super) fn sync_about_unknown_dead(&mut self, now: Instant, claim: &Claim<'_>) {
        let is_news = claim.from != claim.node && !self.is_forgotten(now, claim.node);
        let Some(accuser) = self.table.get(claim.from) else { return };
        let is_peer = accuser.state.is_running() && accuser.name != self.config.node;
        if is_news && is_peer && self.leaving.is_none() && ask_now(&mut self.sync.unknown_dead_at, now) {
            self.sync_with(now, accuser.addr);
        }
    }

    /// Fetches the sender's table when a node that knows no members is pinged. Such a node restarted before its
    /// peers noticed, so they gossip nothing to it, and it may have no join targets. Only the packet's source is
    /// contacted.
    pub(super) fn sync_if_pinged_alone(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        let is_alone = self.members().len() <= 1;
        if is_alone && *ping.source.node != *self.config.node && ask_now(&mut self.sync.pinged_alone_at, now)
        {
            let port = if ping.source.port == 0 { from.port() } else { ping.source.port };
            self.sync_with(now, SocketAddr::new(from.ip(), port));
        }
    }
}

/// Whether the peer that sent `table` lacks the current long tags of `member`.
fn lacks_long_tags(table: &PushPull<'_>, member: &Member) -> bool {
    match table.nodes.iter().find(|node| *node.name == *member.name) {
        None => true,
        // The peer has the same metadata, so it says itself whether it lacks the long tags.
        Some(known) if *known.meta == *member.meta => known.long_tags == Some(&[]),
        // The peer has other metadata. It needs ours, unless its own is newer.
        Some(known) => known.incarnation <= member.incarnation,
    }
}

/// Scales the interval by `ceil(log2(members / 32)) + 1` above 32 members (memberlist's pushPullScale).
fn push_pull_scale(interval: Duration, members: usize) -> Duration {
    const SCALE_FROM: usize = 32;
    interval * (members.max(SCALE_FROM).next_power_of_two().ilog2() - SCALE_FROM.ilog2() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn the_push_pull_interval_matches_memberlist() {
        let tables: Value =
            serde_json::from_str(include_str!("../../tests/vectors/tables.json")).expect("vector is JSON");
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
