//! Notices that a check's listening socket has gone or is back, or that connections pile up, so that the check need not wait
//! for its interval.
//!
//! A *lookup* is the driver's question to the kernel whether a socket listens at an address. Its answer can only make a
//! check run earlier. It never counts as a result of the check.

use core::net::SocketAddr;
use core::time::Duration;

use super::App;
use super::schedule::{Schedule, Step};
use crate::time::Instant;

/// The shortest time between two lookups.
const LOOKUP_EVERY: Duration = Duration::from_secs(1);

/// What is known about the socket that one check connects to.
#[derive(Default)]
pub struct Listener {
    last: Option<ListenerLookup>,
}

#[derive(Clone, Copy)]
struct ListenerLookup {
    at: Instant,
    exists: bool,
}

impl App {
    /// Returns an address that is due for a lookup, whose answer goes to [`App::handle_listener`]. Lookups have no
    /// timer. They are only made when the daemon is awake anyway.
    pub fn poll_listener(&self, now: Instant) -> Option<SocketAddr> {
        let checks = self.config.checks.iter().zip(&self.checks);
        checks
            .filter(|(_, check)| check.listener.is_due(now, &check.schedule))
            .find_map(|(config, _)| config.listener)
    }

    /// Records whether a socket listens at `addr`. If that has changed, the checks of that address run after `delay`.
    pub fn handle_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool, delay: Duration) {
        for (config, check) in self.config.checks.iter().zip(&mut self.checks) {
            if config.listener == Some(addr) && check.listener.update(now, exists) {
                check.schedule.run_early(now + delay, exists);
            }
        }
    }

    /// Whether a check wants to know how many connections wait at this machine's listening sockets.
    pub fn wants_waiting_connections(&self, now: Instant) -> bool {
        self.checks().any(|check| check.wants_count(now))
    }

    /// Takes that number. If it has grown, the app may hang, and the checks that have asked for it run early.
    pub fn handle_waiting_connections(&mut self, now: Instant, waiting: u32) {
        for check in &mut self.checks {
            if check.schedule.handle_count(now, waiting) {
                self.actions.push_back(check.action(Step::Start));
            }
        }
    }
}

impl Listener {
    /// Whether to ask the kernel again.
    pub fn is_due(&self, now: Instant, check: &Schedule) -> bool {
        let Some(ListenerLookup { at, exists }) = self.last else { return true };
        // A check can pass without a local listener, for example through a port that is forwarded to a container. That
        // seems to be the case if the check has passed, and a later lookup has found no listener. More lookups would
        // tell nothing then, so they pause until the check has run again.
        let passed_before_lookup =
            check.last().is_some_and(|(ran_at, outcome)| outcome.passed() && ran_at <= at);
        let is_useless = passed_before_lookup && !exists;
        !is_useless && now.since(at) >= LOOKUP_EVERY
    }

    /// Records the result of a lookup, and returns whether it differs from the last one.
    pub fn update(&mut self, now: Instant, exists: bool) -> bool {
        let has_changed = self.last.is_some_and(|last| last.exists != exists);
        self.last = Some(ListenerLookup { at: now, exists });
        has_changed
    }
}
