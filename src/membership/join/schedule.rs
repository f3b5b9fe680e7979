//! Decides which attempts to join a *target*, an entry of the setting `join`, are due.
//!
//! Each target has its own time for the next attempt. But in a large cluster many servers may be missing, and every node
//! would keep trying each of them. So a node that knows a peer *paces* its retries once there are many. Nothing is lost by
//! that: a missing server joins by itself when it starts, and the pings of failed members end a network split.

use core::time::Duration;

use super::Joins;
use super::target::JoinPhase;
use crate::limits;
use crate::membership::Membership;
use crate::time::{Instant, earliest};

/// The most targets that wait for a retry without being paced.
const UNPACED_MAX: usize = 8;
/// The pause between two paced retries.
const PACE: Duration = Duration::from_secs(10);

/// What [`Membership::plan_attempts`] has found.
#[derive(Default)]
pub(super) struct Schedule {
    /// When the next attempt is due.
    pub next_at: Option<Instant>,
    /// The index of the only target that may be retried next. It is `None` unless the retries are paced.
    next_retry: Option<usize>,
    /// When the last retry began.
    retried_at: Instant,
}

impl Joins {
    /// When the next attempt on the target at `index` is due, if one is planned.
    fn due_at(&self, index: usize) -> Option<Instant> {
        let join = &self.targets[index];
        let own_time = join.next_try()?;
        match self.schedule.next_retry {
            Some(next) if next == index => Some(own_time.max(self.schedule.retried_at + PACE)),
            Some(_) if join.is_retry() => None,
            _ => Some(own_time),
        }
    }
}

impl Membership {
    /// Updates the schedule. Call it after a target has changed.
    pub(in crate::membership) fn plan_attempts(&mut self) {
        let targets = self.joins.targets.iter().enumerate();
        let retries = targets.filter(|(_, join)| join.is_retry() && join.next_try().is_some());
        let is_paced = retries.clone().count() > UNPACED_MAX && self.knows_somebody();
        // The target that has been due for the longest goes first, so all take turns.
        let first = retries.min_by_key(|(_, join)| join.next_try()).map(|(index, _)| index);

        let joins = &mut self.joins;
        joins.schedule.next_retry = if is_paced { first } else { None };
        joins.schedule.next_at = earliest((0..joins.targets.len()).map(|index| joins.due_at(index)));
    }

    /// Starts an attempt for each target that is due, or postpones it if too many are running.
    pub(super) fn start_due_attempts(&mut self, now: Instant) {
        if self.joins.schedule.next_at.is_none_or(|at| now < at) {
            return;
        }
        let count = self.joins.targets.len();
        let mut running =
            self.joins.targets.iter().filter(|join| join.phase == JoinPhase::Exchanging).count();
        // Start at a random target, or all nodes would ask the same servers, and dead ones would delay the rest.
        let first = if count > limits::JOINS_MAX { self.rng.below(count) } else { 0 };

        for index in (first..count).chain(0..first) {
            if self.joins.due_at(index).is_none_or(|at| now < at) {
                continue;
            }
            if self.joins.targets[index].is_retry() {
                self.joins.schedule.retried_at = now;
            }
            if running < limits::JOINS_MAX {
                self.start_attempt(now, index);
            } else {
                self.joins.targets[index].postpone(now);
            }
            if self.joins.targets[index].phase == JoinPhase::Exchanging {
                running += 1;
            }
        }
        self.plan_attempts();
    }
}
