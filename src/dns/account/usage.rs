//! What this server has recently done with the provider's account. It does no I/O.
//!
//! All runs of the handlers on one server share this record, and `budget.rs` decides from it whether another may begin. A run
//! that has begun makes a *reservation* for the requests that it expects to make, so that runs which start together do not all
//! count on the same room. A *task* is one handler's routine work: its periodic comparisons (resyncs) and dry runs (retests).

use core::time::Duration;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::tools::lookup::limits::{Cost, Limit};

/// The longest pause after a refusal. If `Retry-After` is longer, one request is tried after this time, because the
/// limit may have been raised or the clock changed.
pub const PAUSE_MAX: Duration = Duration::from_mins(10);
/// A routine task that has not used the API for this long is forgotten.
const TASK_LIFETIME: Duration = Duration::from_hours(4 * 24);
/// Requests within this time share an entry of the log.
pub const ENTRY_LENGTH: Duration = Duration::from_millis(250);
/// How long a run's reservation counts. By then, the run has made most of its requests or was killed.
pub const RESERVATION_LIFETIME: Duration = Duration::from_secs(3);
/// The longest log. No provider's limit is above 5,000 requests.
const ENTRIES_MAX: usize = 5_000;

/// What this server has done with the account. Times are since 1970.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct AccountUsage {
    /// When requests were made and what they cost, the oldest first.
    pub log: Vec<(Duration, Cost)>,
    /// When each run that is under way began, and what it expected to spend.
    pub reserved: BTreeMap<String, (Duration, Cost)>,
    /// The provider has asked for no requests until then.
    paused_until: Duration,
    /// When each handler's resync or retest last used the API, and what it spent.
    #[serde(rename = "turns")]
    pub routine_runs: BTreeMap<String, (Duration, Cost)>,
    /// For each handler, a hash of the name servers' answer at its last *false alarm*. When requests are scarce, a
    /// resync asks the zone's name servers, and only uses the API if they show wrong records. If the API then shows the
    /// right ones, that was a false alarm. A later resync that gets the same answer does not use the API again.
    pub false_alarms: BTreeMap<String, u64>,
}

impl AccountUsage {
    /// Drops what no longer counts, and what lies in the future because the clock was set back.
    pub fn forget_old(&mut self, now: Duration, limits: &[Limit]) {
        let longest = limits.iter().map(Limit::window).max().unwrap_or_default();

        self.log.retain(|&(at, _)| is_within(now, at, longest));
        self.log.drain(..self.log.len().saturating_sub(ENTRIES_MAX));
        self.reserved.retain(|_, (at, _)| is_within(now, *at, RESERVATION_LIFETIME));
        self.routine_runs.retain(|_, (at, _)| is_within(now, *at, TASK_LIFETIME));
        self.paused_until = self.paused_until.min(now + PAUSE_MAX);
    }

    /// Enters requests into the log.
    pub fn spend(&mut self, now: Duration, cost: Cost) {
        match self.log.last_mut() {
            Some((at, sum)) if now < *at + ENTRY_LENGTH => *sum += cost,
            _ => self.log.push((now, cost)),
        }
    }

    /// Notes that the provider has asked for no requests for `wait`.
    pub fn pause(&mut self, now: Duration, wait: Duration) {
        self.paused_until = self.paused_until.max(now + wait.min(PAUSE_MAX));
    }

    /// How many requests count towards `limit` now.
    pub fn spent(&self, now: Duration, limit: &Limit) -> u32 {
        let recent = self.log.iter().filter(|(at, _)| now < *at + limit.window());
        recent.map(|(_, cost)| limit.counted(*cost)).sum()
    }

    /// How much longer the pause lasts that the provider has asked for.
    pub fn pause_left(&self, now: Duration) -> Duration {
        self.paused_until.saturating_sub(now)
    }
}

/// Whether `at` is less than `age` before `now`, and not in the future.
fn is_within(now: Duration, at: Duration, age: Duration) -> bool {
    now.checked_sub(at).is_some_and(|elapsed| elapsed < age)
}
