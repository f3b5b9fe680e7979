//! Ends a *push/pull*, an exchange of member lists (*tables*) over TCP, that this node has started.
//!
//! `streams` calls this with the peer's table or with an error. The result goes to the code that asked for the exchange,
//! and to the log.

use core::net::SocketAddr;

use super::{LARGE_TABLE, SyncCause};
use crate::membership::join::JoinError;
use crate::membership::{Event, Membership, State};
use crate::time::Instant;
use crate::wire::stream::{PushPull, WireState};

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
