//! Decides which of the due probes start. They start in the order in which they became due, within two limits: a few sites
//! on one port of a server at a time, and [`VERIFY_TRIES_MAX`] connections in all.
//!
//! A *probe* tests whether a witness or another node's app answers. Each endpoint has an entry, and the entries for the
//! sites on one port of a server form a `group`.

use super::EndpointProbes;
use super::ports::SITES_AT_ONCE;
use crate::limits::VERIFY_TRIES_MAX;
use crate::time::Instant;

/// A waiting probe's place in the queue. Two places are compared field by field, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuePlace {
    pub(super) due_at: Instant,
    /// A site whose last probe has timed out lets the others go first.
    has_timed_out: bool,
    /// The entry's index.
    index: usize,
}

impl EndpointProbes {
    /// Starts due probes in order, and stops at the first that does not fit.
    pub(super) fn start_due(&mut self, now: Instant) {
        while let Some(next) = self.next_to_start()
            && next.due_at <= now
        {
            self.entries[next.index].start(now, &mut self.connections);
        }
    }

    /// The first probe in the queue, unless its connections do not fit.
    pub(super) fn next_to_start(&self) -> Option<QueuePlace> {
        self.first_in_queue().filter(|first| self.has_room_for(first.index))
    }

    /// The earliest waiting probe whose port is not busy with other sites.
    fn first_in_queue(&self) -> Option<QueuePlace> {
        let running = self.entries.iter().filter(|entry| entry.is_running());
        let running_groups: Vec<usize> = running.map(|entry| entry.group).collect();

        let places = self.entries.iter().enumerate().filter_map(|(index, entry)| {
            let due_at = entry.due_at()?;
            let running_on_port = running_groups.iter().filter(|&&group| group == entry.group).count();
            if running_on_port >= SITES_AT_ONCE {
                return None;
            }
            Some(QueuePlace { due_at, has_timed_out: entry.has_timed_out, index })
        });
        places.min()
    }

    /// Whether the probe's connections, one for each of its addresses, fit the limit. If no other is open, they always
    /// do.
    fn has_room_for(&self, index: usize) -> bool {
        let needed = self.entries[index].wanted.targets.len();
        let open: usize = self.entries.iter().map(|entry| entry.open_connections().len()).sum();
        open == 0 || open + needed <= VERIFY_TRIES_MAX
    }
}
