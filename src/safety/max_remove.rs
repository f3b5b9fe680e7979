//! The max_remove rule: limits the share of addresses that all nodes together remove within five minutes.

use core::time::Duration;
use std::collections::VecDeque;

use super::addresses::{Addresses, difference, union};
use super::{Decision, Reason};
use crate::time::{Instant, earliest};

/// The time over which removals add up.
pub const WINDOW: Duration = Duration::from_mins(5);

/// The sets that one job has had published within [`WINDOW`], oldest first.
#[derive(Debug, Default)]
pub struct RemovalHistory(VecDeque<RecentSet>);

/// A set that is published, or was within the window.
#[derive(Debug)]
struct RecentSet {
    addresses: Addresses,
    /// When another set replaced this one. It is `None` for the current set.
    replaced_at: Option<Instant>,
}

impl RemovalHistory {
    /// Cancels all removals in `decision` if they would bring the removals within the window above `percent`. The
    /// addresses that it would remove are then desired again, and listed as held.
    pub fn limit(&mut self, now: Instant, percent: u8, published: &Addresses, decision: &mut Decision) {
        self.note(now, published);
        let Some(desired) = &decision.desired else { return };
        // `leaving` counts every address that was published within the window and is no longer desired, including those
        // that are already gone. It is measured against `of`, the size of the largest set in the window.
        let recent = self.0.iter().fold(Vec::new(), |all, set| union(&all, &set.addresses));
        let leaving = difference(&recent, desired).len();
        let of = self.0.iter().map(|set| set.addresses.len()).max().unwrap_or(0);
        // The addresses that this decision would remove.
        let held = difference(published, desired);
        if held.is_empty() || leaving * 100 <= of * usize::from(percent) {
            return;
        }

        let reason = Reason::TooMany { leaving, of, percent };
        decision.desired = Some(union(desired, &held).into());
        decision.held.extend(held.into_iter().map(|address| (address, reason.clone())));
        decision.guard = Some(reason);
        // Decide again when the oldest set leaves the window.
        let oldest_expires = self.0.front().and_then(|set| Some(set.replaced_at? + WINDOW));
        decision.until = earliest([decision.until, oldest_expires]);
    }

    /// Records `published` as the current set, and drops the sets that were replaced before the window.
    fn note(&mut self, now: Instant, published: &Addresses) {
        self.0
            .retain(|set| set.addresses != *published && set.replaced_at.is_none_or(|at| now < at + WINDOW));
        if let Some(last) = self.0.back_mut() {
            last.replaced_at.get_or_insert(now);
        }
        // Joining the two oldest sets bounds the memory, and loses no removal.
        if self.0.len() >= crate::limits::REMOVAL_HISTORY_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            self.0[0].addresses = union(&self.0[0].addresses, &oldest.addresses).into();
        }
        self.0.push_back(RecentSet { addresses: published.clone(), replaced_at: None });
    }
}
