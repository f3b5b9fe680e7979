//! Notices that a check's listening socket has gone or is back, so that the check need not wait for its interval.
//!
//! The driver asks the kernel. The answer only moves a check forward, and never counts as a result.

use core::time::Duration;

use super::schedule::Schedule;
use crate::time::Instant;

/// The shortest time between two lookups.
const LOOKUP_EVERY: Duration = Duration::from_secs(1);

/// The time and the result of the last lookup.
#[derive(Default)]
pub struct Listener(Option<(Instant, bool)>);

impl Listener {
    pub fn is_due(&self, now: Instant, check: &Schedule) -> bool {
        let Some((at, exists)) = self.0 else { return true };
        // A check can pass without a listener, for example through a port that is forwarded to a container. One lookup
        // for each of its runs is then enough.
        let is_useless = !exists && check.last().is_some_and(|(ran, it)| it.passed() && ran <= at);
        !is_useless && now.since(at) >= LOOKUP_EVERY
    }

    /// Returns whether the result differs from the last one.
    pub fn update(&mut self, now: Instant, exists: bool) -> bool {
        self.0.replace((now, exists)).is_some_and(|(_, before)| before != exists)
    }
}
