//! Maps each running attempt to the check or probe that started it. An *attempt* is one execution of a check of a local
//! app, or one request of a probe, which tests a witness or another server's app.

use crate::agent::AttemptId;
use crate::safety::verify::ProbeId;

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
