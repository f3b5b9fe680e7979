//! Sends, receives and requests *long tags*: tags that exceed the 512 bytes of metadata (`meta`) that gossip carries.
//!
//! They travel only in a *push/pull*, the exchange of member lists (*tables*) over TCP. Each entry of a table has a
//! field for them. That field has three forms: it contains the tags, it is empty to say "I lack them", or it is absent
//! and says nothing.

use core::net::SocketAddr;

use super::{Exchange, SyncCause};
use crate::limits::LONG_TAGS_NODES_MAX;
use crate::membership::{Event, Member, Membership, State};
use crate::time::Instant;
use crate::wire::stream::{NodeState, PushPull};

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
