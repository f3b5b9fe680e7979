//! One endpoint that is probed again and again: a witness, or an app at another node's public address. Its entry
//! alternates between waiting and a running probe, and keeps the results. The next probe is normally due one interval
//! after the last one began. It comes sooner if a handler's run needs a fresh result, or if no connection could be
//! started.

use core::time::Duration;

use super::UNTRIED_RETRY;
use super::connections::{Connections, OpenConnection, ProbeId};
use super::running::{Continuation, RunningProbe};
use super::wanted::{ProbeKey, Purpose, WantedProbe};
use crate::check::attempt::Unexpected;
use crate::time::Instant;

/// How long a failed probe must have waited to count as timed out.
///
/// When several sites on one port of a server time out, the port's other sites get that result too, to save their
/// waiting. A quicker failure causes no such wait, so it is not shared.
const TIMED_OUT_AFTER: Duration = Duration::from_secs(1);

/// One endpoint, with its results so far and its next or running probe.
pub(super) struct ProbeEntry {
    /// What to probe, and how often.
    pub(super) wanted: WantedProbe,
    /// The result of the last finished probe.
    pub(super) last: Option<LastProbe>,
    /// When the last answered probe ended.
    pub(super) answered_at: Option<Instant>,
    /// When the first answered probe began.
    pub(super) first_answered: Option<Instant>,
    /// The start time of the latest probe, if none of its connections could be started.
    pub(super) unsendable_at: Option<Instant>,
    /// A handler's run waits for a probe that begins at or after this time.
    pub(super) needed_since: Option<Instant>,
    /// The last probe waited in vain for any reply. It is false if the result was shared from another site.
    pub(super) has_timed_out: bool,
    /// The last probe has found an open port, and got no reply to its HTTPS request.
    pub(super) was_only_open: bool,
    /// The last probe got the same 5xx status as a healthy server gives.
    pub(super) shared_error: bool,
    /// How the last probe's answer differed from the expected one.
    pub(super) unexpected: Option<Unexpected>,
    /// Identifies the entries for all sites on the same port of one server. It is the index of the first of them.
    pub(super) group: usize,
    phase: ProbePhase,
}

enum ProbePhase {
    Waiting { due_at: Instant },
    Running(RunningProbe),
}

/// The result of a finished probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastProbe {
    pub began: Instant,
    pub ended: Instant,
    pub answered: bool,
}

impl ProbeEntry {
    pub(super) fn new(now: Instant, wanted: WantedProbe) -> Self {
        Self {
            wanted,
            last: None,
            answered_at: None,
            first_answered: None,
            unsendable_at: None,
            needed_since: None,
            has_timed_out: false,
            was_only_open: false,
            shared_error: false,
            unexpected: None,
            group: 0,
            phase: ProbePhase::Waiting { due_at: now },
        }
    }

    /// Takes the agent's new description of the same endpoint. The interval may have changed, and so may the healthy
    /// servers with which an unexpected answer is compared. If the interval is shorter, the next probe is due that long
    /// after the last one began.
    pub(super) fn renewed(mut self, wanted: WantedProbe) -> Self {
        if let (ProbePhase::Waiting { due_at }, Some(last)) = (&mut self.phase, self.last)
            && wanted.every < self.wanted.every
        {
            *due_at = (*due_at).min(last.began + wanted.every);
        }
        // An equal value is not replaced. Keeping the old allocations avoids fragmenting the heap.
        if self.wanted != wanted {
            self.wanted = wanted;
        }
        self
    }

    /// Starts a probe.
    pub(super) fn start(&mut self, now: Instant, connections: &mut Connections) {
        let is_awaited = self.needed_since.is_some();
        self.phase = ProbePhase::Running(RunningProbe::start(now, &self.wanted, is_awaited, connections));
    }

    /// Makes sure that there is a probe that began at or after `since`, because a handler's run needs a result that
    /// fresh.
    pub(super) fn request_fresh_result(
        &mut self,
        now: Instant,
        since: Instant,
        connections: &mut Connections,
    ) {
        match &mut self.phase {
            // The running probe is recent enough.
            ProbePhase::Running(probe) if probe.began >= since => probe.is_awaited = true,
            // It is too old, but another run waits for it. It may finish, or frequent requests could keep any probe
            // from finishing. A new one follows it.
            ProbePhase::Running(probe) if probe.is_awaited => {
                self.needed_since = self.needed_since.max(Some(since))
            }
            // It is too old and no run waits for it, so start again.
            ProbePhase::Running(probe) => {
                connections.abort_all(&mut probe.open);
                self.needed_since = Some(since);
                self.phase = ProbePhase::Waiting { due_at: now };
            }
            ProbePhase::Waiting { due_at } if self.last.is_none_or(|last| last.began < since) => {
                *due_at = (*due_at).min(now);
                self.needed_since = self.needed_since.max(Some(since));
            }
            ProbePhase::Waiting { .. } => {}
        }
    }

    /// Continues a probe whose connections have ended or timed out. If the node has given an unexpected answer, this
    /// asks the next healthy server for comparison. Otherwise, or after the last such server, it ends the probe and
    /// returns true.
    pub(super) fn compare_or_end(&mut self, now: Instant, connections: &mut Connections) -> bool {
        let ProbePhase::Running(probe) = &mut self.phase else { return false };
        let Continuation::Ends { serves } = probe.go_on(now, &self.wanted, connections) else { return false };
        self.end(now, serves, connections);
        true
    }

    /// Ends the running probe, records its result, and schedules the next.
    pub(super) fn end(&mut self, now: Instant, answered: bool, connections: &mut Connections) {
        self.abort(connections);
        let phase = core::mem::replace(&mut self.phase, ProbePhase::Waiting { due_at: now });
        let ProbePhase::Running(RunningProbe { began, connections_made, comparison, .. }) = phase else {
            return;
        };
        if connections_made == 0 {
            return self.end_without_result(now, began);
        }

        let answered = answered && !(self.wanted.needs_reply && comparison.was_only_refused());
        self.set_result(LastProbe { began, ended: now, answered });
        self.was_only_open = comparison.is_only_open();
        self.shared_error = comparison.peer_shares_error;
        self.unexpected = comparison.difference();
        self.has_timed_out =
            !answered && !comparison.has_unexpected_reply() && now.since(began) >= TIMED_OUT_AFTER;
    }

    /// Schedules the retry of a probe that could not start any connection.
    fn end_without_result(&mut self, now: Instant, began: Instant) {
        self.unsendable_at = Some(began);
        // An old answer stays valid. An old failure must not justify a removal.
        self.last = self.last.filter(|last| last.answered);
        // An observer's probes keep their usual interval. This node may never have a route to that address, and no run
        // waits for the result. All other probes are retried soon.
        let pause = match self.wanted.key {
            ProbeKey::Node { purpose: Purpose::Observed | Purpose::OtherServers, .. } => self.wanted.every,
            _ => UNTRIED_RETRY,
        };
        self.phase = ProbePhase::Waiting { due_at: now + pause };
    }

    /// Records a result, and schedules the next probe.
    pub(super) fn set_result(&mut self, result: LastProbe) {
        let LastProbe { began, ended: now, answered } = result;
        self.has_timed_out = false;
        self.unsendable_at = None;
        // If a run needs a newer probe than this one, the next is due at once.
        self.needed_since = self.needed_since.filter(|&since| since > began);
        let next = self.needed_since.unwrap_or((began + self.wanted.every).max(now));
        self.phase = ProbePhase::Waiting { due_at: next };
        self.last = Some(result);
        if answered {
            self.answered_at = Some(now);
            self.first_answered.get_or_insert(began);
        }
    }

    /// Aborts the connections of the running probe, if there is one.
    pub(super) fn abort(&mut self, connections: &mut Connections) {
        if let Some(probe) = self.running_mut() {
            connections.abort_all(&mut probe.open);
        }
    }

    /// When the next probe is due, or `None` while one is running.
    pub(super) fn due_at(&self) -> Option<Instant> {
        if let ProbePhase::Waiting { due_at } = self.phase { Some(due_at) } else { None }
    }

    /// When the running probe's connections time out.
    pub(super) fn timeout_at(&self) -> Option<Instant> {
        if let ProbePhase::Running(probe) = &self.phase { Some(probe.timeout_at) } else { None }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.phase, ProbePhase::Running(_))
    }

    pub(super) fn running_mut(&mut self) -> Option<&mut RunningProbe> {
        if let ProbePhase::Running(probe) = &mut self.phase { Some(probe) } else { None }
    }

    pub(super) fn open_connections(&self) -> &[OpenConnection] {
        if let ProbePhase::Running(probe) = &self.phase { &probe.open } else { &[] }
    }

    pub(super) fn has_connection(&self, id: ProbeId) -> bool {
        self.open_connections().iter().any(|connection| connection.id == id)
    }
}
