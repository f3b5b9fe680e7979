//! Encodes this node's member list (its *table*) for a *push/pull*, the exchange of tables over TCP.
//!
//! Not every member is included. One that we know only second-hand may have been removed by the other nodes, and our table
//! would bring it back.

use super::Exchange;
use crate::collections::long_buffer;
use crate::limits::STREAM_MAX;
use crate::membership::member::MemberSource;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Member, Membership, versions};
use crate::time::Instant;
use crate::wire::stream;
use crate::wire::stream::NodeState;

/// The bytes that one message may spend on *long tags*, which are tags that are too long for gossip. Those that do not
/// fit follow in the next exchange.
const LONG_TAGS_ROOM: usize = STREAM_MAX / 4;

/// A member to send, with the encoded values that its [`NodeState`] borrows.
struct Entry<'a> {
    member: &'a Member,
    addr: WireAddr,
    long_tags: Option<Vec<u8>>,
}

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
