//! Merges a peer's member list into ours.
//!
//! Each entry is treated like the gossip message that says the same: an entry that lists par1 as alive is an alive message
//! about par1. So the usual rules decide whether it is news. They compare incarnations.

use core::net::SocketAddr;

use super::{Exchange, LARGE_TABLE, SyncCause};
use crate::collections::long_buffer;
use crate::limits::{self, LONG_TAGS_NODES_MAX, STREAM_MAX};
use crate::membership::member::MemberSource;
use crate::membership::versions::{self, Versions, verify_protocol};
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Member, Membership, State};
use crate::time::Instant;
use crate::wire::Claim;
use crate::wire::stream::{self, NodeState, PushPull, WireState};

impl Membership {
    /// Merges a peer's table. `from` is the peer's address if we opened the stream. If this returns an error, nothing
    /// was merged.
    pub(in crate::membership) fn merge(
        &mut self,
        now: Instant,
        table: &PushPull<'_>,
        from: Option<SocketAddr>,
    ) -> Result<(), Box<str>> {
        self.verify_versions(now, table)?;
        // Drop the entries whose incarnation is implausibly high.
        let mut nodes: Vec<&NodeState<'_>> =
            table.nodes.iter().filter(|node| self.counters.check_incarnation(node.incarnation)).collect();
        // Peers may send the entries in any order. Our table is sorted by name, so inserting new members in that order
        // is cheapest.
        nodes.sort_by_key(|node| node.name);

        // A node that knows nobody could gossip the table only to the members in it, who have it already.
        self.sync.is_merging_first_table = nodes.len() >= LARGE_TABLE && !self.knows_somebody();
        for node in &nodes {
            self.merge_entry(now, node, from);
        }
        self.sync.is_merging_first_table = false;
        // The table also has a part from Serf, which says who has left on purpose. It must be applied before the next
        // step adds the dead members that we did not know, or those would count as failed.
        self.handle_user_state(now, table.user_state);
        for node in nodes.iter().filter(|node| node.state == WireState::Dead) {
            self.merge_failed(now, node);
        }
        // Store the tags that are too long for gossip, and travel only in tables.
        for node in &nodes {
            self.take_long_tags(node);
        }
        // A peer's own request may have waited in the socket during a pause.
        if from.is_some() {
            self.sync.outdated_until = None;
        }
        Ok(())
    }

    /// Applies one entry as the alive, suspect or dead message that says the same.
    fn merge_entry(&mut self, now: Instant, node: &NodeState<'_>, from: Option<SocketAddr>) {
        let me = self.config.node.clone();
        if *node.name == *me {
            self.report_own_entry(node);
        }

        let incarnation = node.incarnation;
        match node.state {
            WireState::Alive => self.handle_alive(now, &node.as_alive(), from),
            // A dead message in the member's own name means that it has left.
            WireState::Left => {
                self.handle_dead(now, &Claim { node: node.name, from: node.name, incarnation })
            }
            // As in memberlist, a death in a peer's table only starts a suspicion.
            WireState::Dead | WireState::Suspect => {
                if let Some(member) = self.table.get_mut(node.name) {
                    // Remember if the peer already has as failed a member that still runs here.
                    member.failed_elsewhere |= node.state == WireState::Dead && member.state.is_running();
                }
                self.handle_suspect(now, &Claim { node: node.name, from: &me, incarnation });
            }
            // The state is unknown to this version, or the entry was set aside until its member answers a ping.
            WireState::Unknown => {}
        }
    }

    /// Reports a peer's entry for this node if its tags (`meta`) differ from ours. They are then outdated, or those of
    /// a previous process. An entry for a live server that has our name at another address is not reported.
    fn report_own_entry(&mut self, node: &NodeState<'_>) {
        let me = self.me();
        let is_here = WireAddr::parse(node.addr, node.port) == Some(me.wire_addr());
        let is_other_server = !is_here && node.state == WireState::Alive;
        if is_other_server || *node.meta == *me.meta || node.meta.len() > limits::META_MAX {
            return;
        }
        // If the entry has long tags, those are the complete tags, so they are reported in place of `meta`.
        let long = node.long_tags.filter(|long| (1..=limits::LONG_TAGS_MAX).contains(&long.len()));
        self.events.push_back(Event::OwnSeen { meta: long.unwrap_or(node.meta).into() });
    }

    /// Checks that the members of both tables have a protocol version in common (memberlist's verifyProtocol).
    fn verify_versions(&self, now: Instant, table: &PushPull<'_>) -> Result<(), Box<str>> {
        let dead_time = self.config.timing.gossip_to_the_dead;
        // Of our own table, only those members count that this node has seen alive, and that run or have only just
        // gone.
        let first_hand = self
            .table
            .members()
            .iter()
            .filter(|m| m.is_current(now, dead_time) && m.source == MemberSource::Own);
        let local = first_hand.map(|m| Versions {
            name: &m.name,
            alive: m.state == State::Alive,
            vsn: m.vsn,
            known: true,
        });
        let remote = table.nodes.iter().map(|node| Versions {
            name: node.name,
            alive: node.state == WireState::Alive,
            vsn: node.vsn.try_into().unwrap_or([0; 6]),
            // `vsn` is six version numbers. Very old peers send none.
            known: node.vsn.len() == 6,
        });
        verify_protocol(local.chain(remote))
    }
}

/// The bytes that one message may spend on long tags. Those that do not fit follow in the next exchange.
const LONG_TAGS_ROOM: usize = STREAM_MAX / 4;

/// A member to send, with the encoded values that its [`NodeState`] borrows.
struct Entry<'a> {
    member: &'a Member,
    addr: WireAddr,
    long_tags: Option<Vec<u8>>,
}

/// Encodes this node's member list for a *push/pull*.
///
/// Not every member is included. One that we know only second-hand may have been removed by the other nodes, and our table
/// would bring it back.
impl Entry<'_> {
    fn node_state(&self) -> NodeState<'_> {
        let member = self.member;
        NodeState {
            name: &member.name,
            addr: self.addr.bytes(),
            port: member.addr.port(),
            incarnation: member.incarnation,
            meta: &member.meta,
            state: member.wire_state(),
            long_tags: self.long_tags.as_deref(),
            vsn: &member.vsn,
        }
    }
}

impl Membership {
    /// Returns the encoded table, as a request or as a reply.
    pub(in crate::membership) fn encode_table(&self, now: Instant, exchange: Exchange<'_>) -> Vec<u8> {
        let mut room = LONG_TAGS_ROOM;
        let mut entries = Vec::new();
        for member in self.members().filter(|member| self.is_sent(now, member)) {
            let long_tags = self.long_tags_field(member, exchange, &mut room);
            entries.push(Entry { member, addr: member.wire_addr(), long_tags });
        }
        let is_join = match exchange {
            Exchange::Request(cause) => cause.is_join(),
            Exchange::Reply(table) => table.join,
        };
        // Serf adds its own part, which says who has joined or left on purpose.
        let serf_state = self.serf.encode_user_state(self.table.members(), &self.queries);

        // Long tags make the message large. `long_buffer` returns its memory to the system when it is dropped.
        let has_long_tags = room < LONG_TAGS_ROOM;
        let mut out = if has_long_tags { long_buffer() } else { Vec::new() };
        stream::encode_push_pull(is_join, entries.iter().map(Entry::node_state), &serf_state, &mut out);
        out
    }

    /// Whether the table that we send includes `member`.
    fn is_sent(&self, now: Instant, member: &Member) -> bool {
        // Omit a member that we know too little about, or that has been gone for so long that it is due to be removed.
        if !self.is_passed_on(now, member) || self.is_overdue(now, member) {
            return false;
        }
        // A member that runs or has only just gone is always sent. Any other is sent only if we support its protocol
        // versions, because the peer could otherwise reject the whole table.
        member.is_current(now, self.config.timing.gossip_to_the_dead)
            || versions::speaks(&member.vsn, &self.own_vsn())
    }

    /// Whether our knowledge of `member` is good enough to pass on.
    fn is_passed_on(&self, now: Instant, member: &Member) -> bool {
        match member.source {
            // This node has seen it alive.
            MemberSource::Own => true,
            // It is known only from the state file. It is sent once it has been declared failed, if the file is recent.
            MemberSource::File => self.is_recent_failure_from_file(now, member),
            // It is known only because a peer has listed it as failed. It is sent only while our configuration names
            // it. Otherwise two nodes would remind each other of it forever.
            MemberSource::Peer => self.is_expected(member),
        }
    }
}

/// Sends, receives and requests long tags: tags that exceed the 512 bytes of metadata (`meta`) that gossip carries.
///
/// They travel only in a *push/pull*. Each entry of a table has a field for them. That field has three forms: it contains
/// the tags, it is empty to say "I lack them", or it is absent and says nothing.
impl Membership {
    /// The value of [`NodeState::long_tags`] for `member`. Its size is subtracted from `room`.
    ///
    /// A reply has the long tags that the peer lacks. A request has only ours, and only if the peer probably lacks them. So
    /// an idle cluster sends none.
    pub(super) fn long_tags_field(
        &self,
        member: &Member,
        exchange: Exchange<'_>,
        room: &mut usize,
    ) -> Option<Vec<u8>> {
        let long = member.long_tags.as_ref()?;
        if !long.has_arrived() {
            return Some(Vec::new());
        }

        let is_own = member.name == self.config.node;
        let is_wanted = match exchange {
            // A routine exchange (`Member`) goes without them. A join or a follow-up exchange has them.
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

    /// Stores the long tags from an entry of a peer's table, if they are the ones that its member has announced.
    pub(super) fn take_long_tags(&mut self, node: &NodeState<'_>) {
        let Some(bytes) = node.long_tags else { return };
        // Limit the memory for long tags. `LONG_TAGS_NODES_MAX` is the most servers that such a cluster may have.
        // Failed members keep their long tags too, so twice as many are stored.
        let stored = self.members().filter(|m| *m.name != *node.name && has_long_tags(m)).count();
        if stored >= 2 * LONG_TAGS_NODES_MAX {
            return;
        }

        let Some(member) = self.table.get_mut(node.name) else { return };
        let Some(long) = &mut member.long_tags else { return };
        if long.accept(bytes) {
            self.events.push_back(Event::LastTags { node: node.name.into() });
        }
    }

    /// Asks for the long tags that have not arrived.
    pub(in crate::membership) fn request_long_tags(&mut self, now: Instant) {
        let mut due = Vec::new();
        self.table.update_active(&mut |member| {
            let is_running = member.is_known_to_run();
            let Some(long) = &mut member.long_tags else { return };
            // The tags have stayed away for so long that the old ones no longer count, or that they are overdue. The
            // event tells the agent to read the member's tags again.
            if long.handle_timeout(now, &member.meta) {
                self.events.push_back(Event::LastTags { node: member.name.clone() });
            }
            if let Some(earlier_requests) = long.poll_request(now)
                && is_running
            {
                due.push((member.addr, earlier_requests));
            }
        });

        for (owner, earlier_requests) in due {
            // The requests alternate between the tags' owner and a random other member.
            let to = if earlier_requests % 2 == 0 {
                owner
            } else {
                self.random_peer_except(owner).unwrap_or(owner)
            };
            if self.streams.has_spare() {
                self.sync_with(now, to);
            }
        }
    }

    fn random_peer_except(&mut self, addr: SocketAddr) -> Option<SocketAddr> {
        let me = &self.config.node;
        let picked = self
            .table
            .pick(&mut self.rng, 1, &|m| m.state == State::Alive && m.name != *me && m.addr != addr);
        picked.first().map(|member| member.addr)
    }

    /// Whether the peer that sent `table` says that it lacks this node's long tags.
    pub(super) fn peer_lacks_own_long_tags(&self, table: &PushPull<'_>) -> bool {
        table.nodes.iter().any(|node| *node.name == *self.config.node && node.long_tags == Some(&[]))
    }
}

fn has_long_tags(member: &Member) -> bool {
    member.long_tags.as_ref().is_some_and(|long| long.has_arrived())
}

/// Whether the peer that sent `table` lacks the current long tags of `member`.
fn lacks_long_tags(table: &PushPull<'_>, member: &Member) -> bool {
    match table.nodes.iter().find(|node| *node.name == *member.name) {
        None => true,
        // The peer has the same metadata, so it says itself whether it lacks the long tags.
        Some(known) if *known.meta == *member.meta => known.long_tags == Some(&[]),
        // The peer has other metadata. It needs ours, unless its own is newer, which a higher `incarnation` shows.
        Some(known) => known.incarnation <= member.incarnation,
    }
}
