//! Stopping, restarting and leaving the cluster. Only leaving is announced to the peers.
//!
//! *Stopping* and *restarting* only wait for the running handlers, and the peers see a stopped node as failed. *Leaving*
//! has two phases. The node first *withdraws*: it announces its apps as in maintenance, and waits until its addresses are
//! out of DNS. Then it tells the cluster that it leaves, and reports to the operator any addresses that are still
//! published.

use core::net::IpAddr;
use core::time::Duration;

use serde::Serialize;

use crate::agent::logging::event_text;
use crate::agent::{Action, Agent};
use crate::collections::sorted_set;
use crate::control::{Lifecycle, reply_line};
use crate::delivery::{AppDecision, Mode};
use crate::time::Instant;

/// How long this node announces its apps as withdrawn before it leaves. This covers a few gossip rounds.
const WITHDRAW_TIME: Duration = Duration::from_secs(2);
/// How long a stopping node stays after a run. In these three gossip rounds its peers learn the result and fetch the
/// record. Otherwise they would wait out the handler's timeout.
const ANNOUNCE_TIME: Duration = Duration::from_millis(1_500);
/// The longest time that leaving is delayed for handler runs.
const RUN_TIME_MAX: Duration = Duration::from_secs(60);
/// The longest wait for the leave message to spread.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(15);

/// Addresses that a node leaves behind when it leaves.
#[derive(Default)]
pub struct LeftBehind {
    addrs: Vec<String>,
    /// False if it is uncertain whether they are published.
    is_known: bool,
    /// Why they stay, and what the operator can do.
    why: String,
}

/// The final reply to `stop`, `restart` and `leave`.
#[derive(Serialize)]
struct FinalReply {
    message: String,
    /// This node's addresses that are still published and that no node will remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    published: Vec<String>,
}

/// The phase of the shutdown.
pub enum Shutdown {
    /// Nobody has asked the agent to stop, restart or leave.
    NotRequested,
    /// Waiting for running handlers, whose timeouts limit the wait.
    Stopping {
        /// Execute the program on disk afterwards.
        restart: bool,
        /// The end of [`ANNOUNCE_TIME`], while that delays the exit.
        until: Option<Instant>,
    },
    /// This node's apps are announced as in maintenance. It leaves at `until`, which runs on any node can postpone up
    /// to `latest`.
    Withdrawing { until: Instant, latest: Instant },
    /// Waiting for the leave message to spread.
    Leaving {
        /// After this time only a running handler delays the exit. `None` once it has passed.
        give_up: Option<Instant>,
        done: bool,
        left_behind: LeftBehind,
    },
    /// [`Action::Exit`] or [`Action::Restart`] was queued.
    Ended,
}

impl Shutdown {
    pub fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Stopping { until, .. } => *until,
            Self::Withdrawing { until, .. } => Some(*until),
            // A handler that runs beyond this has its own deadlines.
            Self::Leaving { give_up, .. } => *give_up,
            _ => None,
        }
    }
    pub fn is_leaving(&self) -> bool {
        matches!(self, Self::Withdrawing { .. } | Self::Leaving { .. })
    }
    pub fn leave_done(&mut self) {
        if let Self::Leaving { done, .. } = self {
            *done = true;
        }
    }
    pub fn phase(&self) -> Lifecycle {
        match self {
            Self::NotRequested => Lifecycle::Running,
            Self::Stopping { restart: true, .. } => Lifecycle::Restarting,
            Self::Stopping { .. } | Self::Ended => Lifecycle::Stopping,
            Self::Withdrawing { .. } | Self::Leaving { .. } => Lifecycle::Leaving,
        }
    }
}

impl LeftBehind {
    fn message(&self) -> String {
        let Self { addrs, is_known, why } = self;
        let (state, them) = match (is_known, addrs.len()) {
            (_, 0) => return "left the cluster".into(),
            (false, _) => ("may still be", "any that remain"),
            (true, 1) => ("is still", "it"),
            (true, _) => ("are still", "them"),
        };
        let addrs = addrs.join(", ");
        format!("left the cluster, but {addrs} {state} published {why}; remove {them} by hand")
    }
}

impl Agent {
    /// Whether the agent is stopping or leaving. A restart does not count.
    pub fn is_ending(&self) -> bool {
        !matches!(
            self.shutdown,
            Shutdown::NotRequested | Shutdown::Ended | Shutdown::Stopping { restart: true, .. }
        )
    }

    /// Refuses commands that would run a handler during the shutdown.
    pub(crate) fn can_start_runs(&self) -> Result<(), String> {
        match self.shutdown {
            Shutdown::NotRequested => Ok(()),
            _ => Err(format!("this node is {} and starts no more handlers", self.shutdown.phase())),
        }
    }

    pub(crate) fn begin_stop(&mut self, now: Instant) {
        match &mut self.shutdown {
            // `stop` overrides a pending restart.
            Shutdown::Stopping { restart, .. } => *restart = false,
            Shutdown::Ended => {}
            // `stop` cuts a leave short.
            _ => {
                self.delivery.stop();
                self.enter(Shutdown::Stopping { restart: false, until: None });
                self.emit(event_text::stopping(now, self.delivery.is_running()));
            }
        }
    }

    fn enter(&mut self, phase: Shutdown) {
        self.shutdown = phase;
        self.stop_joins();
        self.dirty = true;
    }

    /// Fails if the agent is already stopping or leaving, or if the next process would lack the keys in use.
    pub(crate) fn begin_restart(&mut self, now: Instant) -> Result<(), String> {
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
        if let Some(problem) = self.key_source.problem(self.membership.keys()) {
            return Err(problem);
        }
        self.delivery.stop();
        self.enter(Shutdown::Stopping { restart: true, until: None });
        self.emit(event_text::restarting(now, self.delivery.is_running()));
        Ok(())
    }

    /// Fails if the agent is already stopping or restarting.
    pub(crate) fn begin_leave(&mut self, now: Instant) -> Result<(), String> {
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
        self.delivery.leave();
        let serves = self.apps.iter().any(|own| own.app.has_instance());
        let until = if serves { now + WITHDRAW_TIME } else { now };
        self.enter(Shutdown::Withdrawing { until, latest: now + RUN_TIME_MAX });
        self.emit(event_text::leaving(now));
        Ok(())
    }

    /// Runs after every input.
    pub(crate) fn advance_shutdown(&mut self, now: Instant) {
        // Peers get no tags from a node that has left, so it must announce its run's result first. It also waits until
        // its addresses are removed.
        let is_awaited =
            self.delivery.is_awaited() || (self.shutdown.is_leaving() && self.is_still_published());
        if let Shutdown::Withdrawing { until, latest } = &mut self.shutdown
            && is_awaited
        {
            *until = (*until).max(now + WITHDRAW_TIME).min(*latest);
        }
        if matches!(self.shutdown, Shutdown::Withdrawing { until, .. } if until <= now) {
            let give_up = Some(now + LEAVE_TIME_MAX);
            self.shutdown = Shutdown::Leaving { give_up, done: false, left_behind: self.left_behind() };
            self.membership.leave(now);
            self.drain_membership(now);
        }
        let is_over = match &mut self.shutdown {
            // After a restart, the next process announces the result.
            Shutdown::Stopping { restart, until, .. } => {
                let announces = !*restart && self.membership.knows_somebody();
                let ended = if announces { self.delivery.last_shared_run_end() } else { None };
                *until = ended.map(|at| at + ANNOUNCE_TIME).filter(|at| *at > now);
                until.is_none()
            }
            Shutdown::Leaving { give_up, done, .. } => {
                if give_up.is_some_and(|at| at <= now) {
                    *give_up = None;
                    *done = true;
                    self.delivery.stop();
                }
                *done && !self.delivery.has_leave_events()
            }
            _ => false,
        };
        if is_over && !self.delivery.is_running() {
            self.exit(now);
        }
    }

    /// Whether an own address is published but no longer desired, and a peer exists that can remove it.
    fn is_still_published(&self) -> bool {
        let me = &self.identity.node;
        let is_due =
            |app: &AppDecision| !app.overall.desires(me) && !self.own_published(app, false).is_empty();
        self.membership.knows_somebody() && self.decisions.iter().any(is_due)
    }

    /// This node's published addresses that another node must remove, each with its handler. If this node `is_alone`,
    /// those of `picored1` handlers with `where: all` are included, because no node is left to make their calls.
    fn own_published(&self, app: &AppDecision, is_alone: bool) -> Vec<(&str, IpAddr)> {
        let mut found = Vec::new();
        for (config, job) in self.delivery.jobs_of(&app.name) {
            if config.place.is_one() || (is_alone && config.mode == Mode::Picored1) {
                let own = job.record().addresses().iter().filter(|it| it.node == self.identity.node);
                found.extend(own.map(|address| (&*config.name, address.addr)));
            }
        }
        found
    }

    /// Collects this node's addresses that are still published as it leaves.
    fn left_behind(&self) -> LeftBehind {
        let is_alone = !self.membership.knows_somebody();
        let mut left = LeftBehind::default();
        for app in &self.decisions {
            for (handler, addr) in self.own_published(app, is_alone) {
                let by = format!("by {handler} for {}", app.name);
                left.why = match &app.overall.guard {
                    _ if is_alone => format!("{by}, and no other node is left to run the handler"),
                    Some(guard) if app.overall.desires(&self.identity.node) => format!("{by}: {guard}"),
                    _ => format!("{by}: no other node could run the handler; see `picored status` there"),
                };
                left.addrs.push(addr.to_string());
                left.is_known = true;
            }
            // This node missed the result of a run, or a run failed halfway.
            let mut shared = self.delivery.jobs_of(&app.name).filter(|(config, _)| config.place.is_one());
            let is_uncertain =
                shared.any(|(_, job)| !job.record().certain && job.record().newest_run().is_some());
            if is_alone && left.addrs.is_empty() && is_uncertain {
                let its = app.instance(&self.identity.node).into_iter();
                left.addrs.extend(its.flat_map(|instance| &instance.addrs).map(ToString::to_string));
                left.why = format!("for {}, and no other node is left to run the handler", app.name);
            }
        }
        LeftBehind { addrs: sorted_set(left.addrs), ..left }
    }

    fn exit(&mut self, now: Instant) {
        let restart = matches!(self.shutdown, Shutdown::Stopping { restart: true, .. });
        let (message, published) = match core::mem::replace(&mut self.shutdown, Shutdown::Ended) {
            Shutdown::Leaving { left_behind, .. } => (left_behind.message(), left_behind.addrs),
            _ if restart => ("restarts".into(), Vec::new()),
            _ => ("stopped".into(), Vec::new()),
        };
        self.emit(event_text::ended(now, &message, published.is_empty()));
        let line = reply_line(&FinalReply { message, published });
        for client in self.operator.awaiting_exit.drain(..) {
            // The connection closes only when the process exits, so the client cannot continue too early.
            self.actions.push_back(Action::Reply { client, line: line.clone(), last: false });
        }
        self.operator.overrides.is_restarting = restart;
        self.persist_changes(now);
        let by_operator = self.operator.asked_for_restart;
        let action = if restart { Action::Restart { by_operator } } else { Action::Exit { code: 0 } };
        self.actions.push_back(action);
    }
}
