//! Connects the checks and the probes to the driver.

use super::logging::Outbox;
use super::{Action, AttemptId, OwnApp};
use crate::check;
use crate::limits::LATE_REQUESTS_MAX;
use crate::safety::verify::{EndpointProbes, PROBE_TIMEOUT, ProbeId, ProbeStep};
use crate::time::Instant;

/// The receiver of an attempt's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// Check number `check` of app number `app`.
    Check { app: usize, check: usize },
    /// A probe of a witness, or of a server's public endpoint.
    Probe(ProbeId),
}

struct RunningAttempt {
    id: AttemptId,
    owner: Owner,
    /// Set for a child process, whose end the driver reports even after an abort. It does not report the end of an
    /// aborted connection.
    is_child: bool,
}

/// The running attempts: one per check, and up to [`crate::limits::VERIFY_TRIES_MAX`] probes.
#[derive(Default)]
pub struct Attempts {
    entries: Vec<RunningAttempt>,
    /// The ID that was given out last.
    last: AttemptId,
}

impl Attempts {
    /// Registers a new attempt and returns its ID. `is_child` says whether it runs as a child process.
    pub fn start(&mut self, owner: Owner, is_child: bool) -> AttemptId {
        self.last = self.last.wrapping_add(1);
        self.entries.push(RunningAttempt { id: self.last, owner, is_child });
        self.last
    }

    /// Removes a finished attempt and returns its owner.
    pub fn end(&mut self, id: AttemptId) -> Option<Owner> {
        let index = self.entries.iter().position(|entry| entry.id == id)?;
        Some(self.entries.swap_remove(index).owner)
    }

    /// Returns the attempt to abort. A child process stays registered until it exits.
    pub fn abort(&mut self, owner: Owner) -> Option<AttemptId> {
        let id = self.find(owner)?;
        self.entries.retain(|entry| entry.id != id || entry.is_child);
        Some(id)
    }

    /// The running attempt of `owner`, if any.
    pub fn find(&self, owner: Owner) -> Option<AttemptId> {
        self.entries.iter().find(|entry| entry.owner == owner).map(|entry| entry.id)
    }

    /// Forwards the checks' actions to the driver, and returns whether an app's results have changed.
    pub fn drain_checks(
        &mut self,
        now: Instant,
        apps: &mut [OwnApp],
        removed: &mut Vec<OwnApp>,
        outbox: &mut Outbox,
    ) -> bool {
        start_late_requests(now, apps);
        let mut has_changed = false;
        for own in apps.iter_mut().chain(&mut *removed) {
            let app = own.number;
            while let Some(action) = own.checks.poll_action() {
                match action {
                    check::Action::Start { check, target, timeout } => {
                        let id = self.start(Owner::Check { app, check }, target.is_child());
                        outbox.push(Action::Attempt { id, target, timeout });
                    }
                    check::Action::Abort { check } => {
                        let aborted = self.abort(Owner::Check { app, check });
                        // The driver does not report an aborted connection, and the check does not wait for it.
                        if let Some(id) = aborted {
                            outbox.push(Action::AttemptAbort { id });
                        }
                    }
                    check::Action::Kill { check } => {
                        if let Some(id) = self.find(Owner::Check { app, check }) {
                            outbox.push(Action::AttemptKill { id });
                        }
                    }
                }
            }
            has_changed |= own.poll_check_change();
        }
        removed.retain(|own| !own.checks.is_idle());
        has_changed
    }

    /// Has the driver start and abort the probes' requests.
    pub fn drain_probes(&mut self, probes: &mut EndpointProbes, outbox: &mut Outbox) {
        while let Some(step) = probes.poll_step() {
            match step {
                ProbeStep::Start { id, target } => {
                    let is_child = false; // A probe is a connection.
                    let id = self.start(Owner::Probe(id), is_child);
                    outbox.push(Action::Attempt { id, target, timeout: PROBE_TIMEOUT });
                }
                ProbeStep::Abort { id } => {
                    let aborted = self.abort(Owner::Probe(id));
                    if let Some(id) = aborted {
                        outbox.push(Action::AttemptAbort { id });
                    }
                }
            }
        }
    }
}

/// Gives the free places for a late answer to the checks that have waited longest.
fn start_late_requests(now: Instant, apps: &mut [OwnApp]) {
    let open: usize = apps.iter().map(|own| own.checks.late_requests()).sum();
    for _ in open..LATE_REQUESTS_MAX {
        let wanting = apps.iter_mut().filter(|own| own.checks.wants_late_request_since().is_some());
        let Some(own) = wanting.min_by_key(|own| own.checks.wants_late_request_since()) else { return };
        own.checks.start_late_request(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(app: usize, check: usize) -> Owner {
        Owner::Check { app, check }
    }

    #[test]
    fn an_answer_finds_its_owner_once() {
        let mut attempts = Attempts::default();
        let (a, b) = (attempts.start(check(0, 1), false), attempts.start(Owner::Probe(1), false));
        assert_eq!(attempts.end(b), Some(Owner::Probe(1)));
        assert_eq!(attempts.end(b), None);
        assert_eq!(attempts.end(a), Some(check(0, 1)));
    }

    #[test]
    fn an_aborted_connection_is_forgotten_and_an_aborted_child_waited_for() {
        let mut attempts = Attempts::default();
        let (connection, child) = (attempts.start(check(0, 0), false), attempts.start(check(0, 1), true));
        assert_eq!(attempts.abort(check(0, 0)), Some(connection));
        assert_eq!(attempts.end(connection), None);
        assert_eq!(attempts.abort(check(0, 1)), Some(child));
        assert_eq!(attempts.find(check(0, 1)), Some(child));
        assert_eq!(attempts.end(child), Some(check(0, 1)));
    }
}
