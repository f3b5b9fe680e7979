//! The max_remove rule: limits the share of addresses that all nodes together remove within five minutes.

use core::time::Duration;
use std::collections::VecDeque;

use super::addresses::{Addresses, difference, union};
use super::{Decision, Reason};
use crate::time::{Instant, earliest};

pub const WINDOW: Duration = Duration::from_secs(300);

/// The sets that one job had published within the window, oldest first, each with the time when it was replaced.
#[derive(Debug, Default)]
pub struct History(VecDeque<(Addresses, Option<Instant>)>);

impl History {
    /// Keeps every published address if `decision` would bring the recent removals above `percent`.
    pub fn limit(&mut self, now: Instant, percent: u8, published: &Addresses, decision: &mut Decision) {
        self.note(now, published);
        let Some(desired) = &decision.desired else { return };
        let recent = self.0.iter().fold(Vec::new(), |all, (set, _)| union(&all, set));
        let leaving = difference(&recent, desired).len();
        let of = self.0.iter().map(|(set, _)| set.len()).max().unwrap_or(0);
        let held = difference(published, desired);
        if held.is_empty() || leaving * 100 <= of * usize::from(percent) {
            return;
        }
        let reason = Reason::TooMany { leaving, of, percent };
        decision.desired = Some(union(desired, &held).into());
        decision.held.extend(held.into_iter().map(|address| (address, reason.clone())));
        decision.guard = Some(reason);
        let oldest_expires = self.0.front().and_then(|(_, replaced)| Some((*replaced)? + WINDOW));
        decision.until = earliest([decision.until, oldest_expires]);
    }

    fn note(&mut self, now: Instant, published: &Addresses) {
        self.0.retain(|(set, replaced)| set != published && replaced.is_none_or(|at| now < at + WINDOW));
        if let Some((_, replaced)) = self.0.back_mut() {
            replaced.get_or_insert(now);
        }
        // Joining the two oldest sets bounds the memory, and loses no removal.
        if self.0.len() >= crate::limits::REMOVAL_HISTORY_MAX
            && let Some((oldest, _)) = self.0.pop_front()
        {
            self.0[0].0 = union(&self.0[0].0, &oldest).into();
        }
        self.0.push_back((published.clone(), None));
    }
}
