//! Numbers the changes of a site's content. A hash does not show which content is newer, and the servers' clocks may
//! differ. So the numbers form a Lamport clock: a change gets a number above all that this server knows, and servers
//! with the same hash take the highest of their numbers. For example, all have number 4. The first to get a release
//! takes 6, and the others take 6 too once they have the same content. Regular changes get even numbers, and [`STEP`]
//! explains the odd ones.

use super::version::{Content, Peer, newest};
use super::{CopyState, OwnCopy};

/// The amount by which a change raises the highest content number. Odd numbers stand for changes that were made while
/// picored did not run.
pub(super) const STEP: u32 = 2;

impl OwnCopy {
    /// Stores the content that was just read, which has this `hash`, and gives it a number. A rollback is a change like
    /// any other.
    pub fn handle_content(&mut self, hash: u32, peers: &[Peer]) {
        let mut number = match self.content {
            // The first content that this server has ever read has no number yet.
            None => 0,
            Some(known) if known.hash == hash => known.number,
            // The content has changed since this process last read it.
            Some(_) if self.has_read => self.next_number(peers),
            // The content changed while picored did not run, so any change that the others have seen may be newer. The odd
            // number ranks above this server's old content, and below the next regular change.
            Some(known) => known.number | 1,
        };

        // Take the highest number among the servers that have the same content.
        for same in peers.iter().filter_map(|peer| peer.version.content).filter(|other| other.hash == hash) {
            number = number.max(same.number);
            // No server has a regular number yet, and two servers share this content. It gets the first one, so that it
            // counts as newer than the content of a server that is added later, which has 0.
            if self.next_number(peers) == STEP {
                number = STEP;
            }
        }

        self.content = Some(Content { number, hash });
        self.has_read = true;
    }

    /// Whether the content has a number that orders it among the other servers' contents. It has none on a new server, or
    /// after the state file was lost.
    pub fn is_numbered(&self) -> bool {
        self.content.is_some_and(|content| content.number >= STEP)
    }

    /// Makes this copy the newest, at the operator's request.
    pub fn declare_current(&mut self, peers: &[Peer]) {
        if self.has_read {
            self.content = self.content.map(|content| Content { number: self.next_number(peers), ..content });
        }
        self.state = CopyState::Current;
        self.alarm_at = None;
    }

    /// The number for a new change: the next even number above all known ones.
    fn next_number(&self, peers: &[Peer]) -> u32 {
        let highest = newest(peers).content.max(self.content).map_or(0, |content| content.number);
        highest.saturating_add(STEP - highest % STEP)
    }
}
