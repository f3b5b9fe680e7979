//! Starts the *attempts* that the agent asks for, and reports their outcomes. An attempt is one run of a check.
//!
//! TCP, Unix socket and HTTP checks run in the event loop, each as an [`Attempt`] at some `index` in the driver's table
//! `slots`. Scripts and HTTPS checks run in a child. The agent enforces the timeouts of both kinds.
//!
//! The outcome of an HTTP check is often known before the response has ended. The rest is still read for a short time, so
//! that the server can finish writing.

mod connection;
mod errors;

use core::time::Duration;
use std::io;

use crate::agent::AttemptId;
use crate::check::attempt::{Outcome, Target};
use crate::check::http::rest_limit;
use crate::check::redirect;
use crate::driver::children::{ChildCommand, Purpose, check_outcome, not_started};
use crate::driver::os::slots::token;
use crate::driver::{Driver, Slot, net, read_buffer};
use crate::limits::ATTEMPTS_MAX;
use crate::time::Instant;
pub use connection::Attempt;
use errors::connect_failure;

impl Driver {
    /// Starts an attempt, in a child if it needs one. If that fails, the agent gets the outcome at once.
    pub fn start_attempt(&mut self, now: Instant, id: AttemptId, target: Target, timeout: Duration) {
        // Behind NAT, this machine lacks the address that it publishes, so a check of that address goes to localhost.
        let target = net::advertise::without_nat(target);
        if let Some(job) = ChildCommand::check(&target, timeout, &self.trusted) {
            let purpose = Purpose::Check { id, target: target.clone() };
            if let Err(error) = self.start_child(job, purpose, /* deadline */ None) {
                self.agent.handle_attempt(now, id, check_outcome(&target, &not_started(&error), &[]));
            }
        } else if let Err(error) = self.open_attempt(id, &target, now + timeout) {
            self.agent.handle_attempt(now, id, connect_failure(&error));
        }
    }

    fn open_attempt(&mut self, id: AttemptId, target: &Target, timeout_at: Instant) -> io::Result<()> {
        let full = || io::Error::other("too many checks under way");
        if self.slots.count(|slot| matches!(slot, Slot::Attempt(_))) >= ATTEMPTS_MAX {
            return Err(full());
        }
        let index = self.slots.vacant().ok_or_else(full)?;
        let attempt = Attempt::open(id, target, timeout_at)?;
        attempt.register(self.poll.registry(), token(index))?;
        self.slots.put(index, Slot::Attempt(attempt));
        Ok(())
    }

    /// Continues an attempt whose socket is ready.
    pub fn attempt_event(&mut self, now: Instant, index: usize) {
        let Some(Slot::Attempt(attempt)) = self.slots.get_mut(index) else { return };
        let outcome = attempt.advance(self.poll.registry(), token(index), read_buffer(&mut self.scratch));
        if let Some(outcome) = outcome {
            self.end_attempt(now, index, outcome);
        } else if attempt.early_outcome().is_some() && attempt.rest_until.is_none() {
            // The outcome has just become known. Allow a short time for reading the rest of the response.
            attempt.rest_until = Some(now + rest_limit(attempt.timeout_at.since(now)));
        }
    }

    /// Ends an attempt with the outcome that is already known, because the rest of the response takes too long.
    pub fn attempt_timeout(&mut self, now: Instant, index: usize) {
        if let Some(Slot::Attempt(attempt)) = self.slots.get_mut(index)
            && let Some(outcome) = attempt.early_outcome().cloned()
        {
            self.end_attempt(now, index, outcome);
        }
    }

    /// Closes an attempt's connection, and then follows a redirect or gives the outcome to the agent.
    fn end_attempt(&mut self, now: Instant, index: usize, mut outcome: Outcome) {
        // Drop the connection first, because the agent may start another at once.
        let Some(Slot::Attempt(Attempt { id, request, exchange, timeout_at, .. })) = self.slots.close(index)
        else {
            return;
        };

        // For an HTTP check, a redirect from example.com to www.example.com, or the other way round, continues the same
        // attempt with the time that is left.
        if let (Some(request), Some(exchange)) = (request, exchange) {
            if let Some(next) = redirect::follow(&request, &outcome, exchange.location()) {
                self.start_attempt(now, id, Target::Http(next.into()), timeout_at.since(now));
                return self.perform_actions(now);
            }
            // If the outcome was reached through a redirect, say so in it. The next check then goes straight to that
            // name.
            outcome = redirect::noted(&request, outcome);
        }
        self.agent.handle_attempt(now, id, outcome);
        self.perform_actions(now);
    }
}

#[cfg(test)]
mod tests;
