//! Stopping, restarting and leaving the cluster. Only leaving is announced to the peers.
//!
//! *Stopping* and *restarting* only wait for the running handlers, and the peers see a stopped node as failed. *Leaving*
//! has two phases. The node first *withdraws*: it announces its apps as in maintenance, and waits until its addresses are
//! out of DNS. Then it tells the cluster that it leaves, and reports to the operator any addresses that are still
//! published.

use core::time::Duration;

use serde::Serialize;

use super::commands::shutdown::{Shutdown, is_still_published, left_behind};
use super::logging::event_text;
use super::{Action, Agent};
use crate::control::reply_line;
use crate::time::Instant;

/// How long this node announces its apps as withdrawn before it leaves. This covers a few gossip rounds.
const WITHDRAW_TIME: Duration = Duration::from_secs(2);
/// How long a stopping node keeps running after a handler's run. In these three gossip rounds its peers learn the
/// result and fetch the record. Otherwise they would wait until the handler's timeout has passed.
const ANNOUNCE_TIME: Duration = Duration::from_millis(1_500);
/// The longest time that leaving is delayed for handler runs.
const RUN_TIME_MAX: Duration = Duration::from_mins(1);
/// The longest wait for the leave message to spread.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(15);

/// The final reply to `stop`, `restart` and `leave`.
#[derive(Serialize)]
struct FinalReply {
    message: String,
    /// This node's addresses that are still published and that no node will remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    published: Vec<String>,
}

impl Agent {
    /// Whether the agent is stopping or leaving. A restart does not count.
    pub fn is_ending(&self) -> bool {
        !matches!(
            self.shutdown,
            Shutdown::NotRequested | Shutdown::Ended | Shutdown::Stopping { restart: true, .. }
        )
    }

    /// Begins to stop. No new handlers start, and the process exits when the running ones have ended.
    pub(super) fn begin_stop(&mut self, now: Instant) {
        match &mut self.shutdown {
            // `stop` overrides a pending restart.
            Shutdown::Stopping { restart, .. } => *restart = false,
            Shutdown::Ended => {}
            // `stop` cuts a leave short.
            _ => {
                self.facts.delivery.stop();
                self.enter(Shutdown::Stopping { restart: false, until: None });
                self.outbox.emit(event_text::stopping(now, self.facts.delivery.is_running()));
            }
        }
    }

    /// Enters the first phase of a shutdown, and cancels the operator's `join` commands.
    fn enter(&mut self, phase: Shutdown) {
        self.shutdown = phase;
        if let Err(refusal) = self.shutdown.allows_joins() {
            self.pings.stop_joins(&refusal, &mut self.facts.membership, &mut self.outbox);
        }
        self.needs_pass = true;
    }

    /// Begins a restart. Fails if the agent is already stopping or leaving, or if the next process would lack the
    /// gossip keys that are in use.
    pub(super) fn begin_restart(&mut self, now: Instant) -> Result<(), String> {
        match self.shutdown {
            Shutdown::NotRequested => {}
            Shutdown::Stopping { restart: true, .. } => return Ok(()),
            _ => {
                let what = self.shutdown.phase();
                return Err(format!(
                    "cannot restart: picored is already {what}; start it again after it has exited"
                ));
            }
        }
        if let Some(problem) = self.key_source.problem(self.facts.membership.keys()) {
            return Err(problem);
        }
        self.facts.delivery.stop();
        self.enter(Shutdown::Stopping { restart: true, until: None });
        self.outbox.emit(event_text::restarting(now, self.facts.delivery.is_running()));
        Ok(())
    }

    /// Begins to leave the cluster. Fails if the agent is already stopping or restarting.
    pub(super) fn begin_leave(&mut self, now: Instant) -> Result<(), String> {
        match self.shutdown {
            Shutdown::NotRequested => {}
            Shutdown::Stopping { .. } => {
                let what = self.shutdown.phase();
                return Err(format!(
                    "cannot leave: picored is already {what}; the other nodes will see it as failed"
                ));
            }
            _ => return Ok(()),
        }
        self.facts.delivery.leave();
        let serves = self.apps.iter().any(|own| own.checks.has_instance());
        let until = if serves { now + WITHDRAW_TIME } else { now };
        self.enter(Shutdown::Withdrawing { until, latest: now + RUN_TIME_MAX });
        self.outbox.emit(event_text::leaving(now));
        Ok(())
    }

    /// Moves the shutdown on, and exits when it is over. Runs after every input.
    pub(super) fn advance_shutdown(&mut self, now: Instant) {
        self.advance_withdrawal(now);
        let is_over = self.advance_to_exit(now);
        if is_over && !self.facts.delivery.is_running() {
            self.exit(now);
        }
    }

    /// Ends the phase `Withdrawing` when its time has come, and tells the cluster that this node leaves.
    fn advance_withdrawal(&mut self, now: Instant) {
        // Two things prolong the withdrawal, but not beyond `latest`. The peers may be waiting for the result of a run
        // here, which this node can no longer announce once it has left. Or its addresses are still in DNS.
        let is_awaited = self.facts.delivery.is_awaited()
            || (self.shutdown.is_leaving() && is_still_published(&self.facts));
        if let Shutdown::Withdrawing { until, latest } = &mut self.shutdown
            && is_awaited
        {
            *until = (*until).max(now + WITHDRAW_TIME).min(*latest);
        }
        if matches!(self.shutdown, Shutdown::Withdrawing { until, .. } if until <= now) {
            let give_up = Some(now + LEAVE_TIME_MAX);
            self.shutdown = Shutdown::Leaving { give_up, done: false, left_behind: left_behind(&self.facts) };
            self.facts.membership.leave(now);
            self.drain_membership(now);
        }
    }

    /// Updates the deadline of the last phase. Returns whether that phase has nothing left to wait for.
    fn advance_to_exit(&mut self, now: Instant) -> bool {
        match &mut self.shutdown {
            // After a run of a shared job, stay for `ANNOUNCE_TIME`. That is not needed without peers, nor in a
            // restart, where the next process announces the result.
            Shutdown::Stopping { restart, until, .. } => {
                let announces = !*restart && self.facts.membership.knows_somebody();
                let ended = if announces { self.facts.delivery.last_shared_run_end() } else { None };
                *until = ended.map(|at| at + ANNOUNCE_TIME).filter(|at| *at > now);
                until.is_none()
            }
            // Wait until the message has spread and the `serf` handlers have had their last events, but only until
            // `give_up`.
            Shutdown::Leaving { give_up, done, .. } => {
                if give_up.is_some_and(|at| at <= now) {
                    *give_up = None;
                    *done = true;
                    self.facts.delivery.stop();
                }
                *done && !self.facts.delivery.has_leave_events()
            }
            _ => false,
        }
    }

    /// Sends the final reply, writes the state file, and has the driver exit or restart.
    fn exit(&mut self, now: Instant) {
        let restart = matches!(self.shutdown, Shutdown::Stopping { restart: true, .. });
        let (message, published) = match core::mem::replace(&mut self.shutdown, Shutdown::Ended) {
            Shutdown::Leaving { left_behind, .. } => (left_behind.message(), left_behind.addrs),
            _ if restart => ("restarts".into(), Vec::new()),
            _ => ("stopped".into(), Vec::new()),
        };
        self.outbox.emit(event_text::ended(now, &message, published.is_empty()));
        let line = reply_line(&FinalReply { message, published });
        for client in self.operator.awaiting_exit.drain(..) {
            // The connection closes only when the process exits, so the client cannot continue too early.
            self.outbox.push(Action::Reply { client, line: line.clone(), last: false });
        }
        self.overrides.is_restarting = restart;
        self.persist_changes(now);
        if !restart {
            self.web_files.end_leases(&mut self.outbox);
        }
        let by_operator = self.operator.asked_for_restart;
        let action = if restart { Action::Restart { by_operator } } else { Action::Exit { code: 0 } };
        self.outbox.push(action);
    }
}
