//! Mode `event`: a handler that is told what has gone wrong and what has recovered, usually to send a message.
//!
//! An *alarm* such as `app-down` begins an outage, and a *recovery* such as `app-up` ends it. Both are *alerts* about
//! one *subject*, here an app on a node. Every node queues these events in its *backlog*, and the runner sends them.
//! All nodes keep a *log* of what was sent, so that a new runner neither repeats nor misses an alert.
//!
//! | File | Job |
//! | --- | --- |
//! | `outages/`, `audiences` | Finds what is wrong now. Each change is an event. |
//! | `role` | Says whether this node is the runner. |
//! | `filter`, `backlog/` | Keeps the events that concern the handler until they are sent. |
//! | `reserve` | On the other nodes, drops the events that the runner must have sent by now. |
//! | `next_run` | Leads through the next three steps. |
//! | `reconcile` | Adds missed alarms, corrections and reminders. |
//! | `schedule`, `batch`, `grouping` | Chooses the events for the next run, and its time. |
//! | `sending`, `message/`, `publication` | Starts the run, with a message that also says what is in DNS. |
//! | `in_flight` | Enters the run into the log. |
//! | `replication`, `state_file` | Learns what other nodes, and this node before its restart, have sent. |

mod audiences;
mod backlog;
mod batch;
mod filter;
mod grouping;
mod in_flight;
mod message;
mod next_run;
mod outages;
mod publication;
mod reconcile;
mod replication;
mod reserve;
mod role;
mod schedule;
mod sending;
mod state_file;

use std::rc::Rc;

use super::inputs::config::Config;
use super::inputs::env_file::Variables;
use super::inputs::occurrence::Occurrence;
use super::records::alert_log::AlertLog;
use super::records::record::Record;
use super::records::replica::Replica;
use super::runs::context::{HandlerContext, Pass};
use super::runs::run::Run;
use super::runs::run_state::RunState;
use crate::time::Instant;
pub use audiences::Audiences;
use backlog::{Backlog, Due};
use batch::Batch;
use grouping::SendTimes;
use in_flight::InFlight;
use message::AlertMessage;
pub use outages::{Audience, Causes, MAINT_ASSUMED, Outages};
pub use publication::Publication;
use reconcile::Reconciled;
use reserve::Reserve;
use role::Role;

/// The state of one `event` handler.
#[derive(Default)]
pub struct EventQueue {
    /// The last run, the failures, and what the next run is waiting for.
    pub state: RunState,
    role: Role,

    // What has been sent, by any node.
    /// The last alert about each subject.
    pub log: AlertLog,
    /// The number of each node's last run. The log refers to the runs by these numbers. Jobs use the same type and also
    /// keep their published set in it, which is unused here.
    pub replica: Replica,
    /// The highest run number in any node's tag or log.
    highest_run_number: u32,

    // What is still to be sent.
    backlog: Backlog,
    /// The events of the run that is under way.
    in_flight: Option<InFlight>,

    // The private state of `reserve`, `reconcile` and `grouping`.
    reserve: Reserve,
    reconciled: Reconciled,
    times: SendTimes,
}

/// What one pass has found to be wrong. It is the input of an `event` handler.
#[derive(Clone, Copy)]
pub struct OutageFindings<'a> {
    pub outages: &'a Outages,
    /// The changes since the last pass.
    pub events: &'a [Occurrence],
    pub publication: Publication<'a>,
}

impl EventQueue {
    pub fn new(me: &Rc<str>, config: &Config, now: Instant) -> Self {
        let replica = Replica::new(me.clone(), Record::default(), now);
        Self { state: RunState::new(config, None), replica, ..Self::default() }
    }

    /// Applies a reloaded configuration. A handler that had paused or given up after failures tries again.
    pub fn reconfigure(&mut self, config: &Config) {
        self.backlog.reconfigure(config, &self.replica.me);
        self.state.retry.resume();
    }

    /// Returns the run to start, if events are ready. `findings` is `None` until this node has heard from its peers.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: Option<OutageFindings<'_>>,
    ) -> Option<Run> {
        let config = handler.config;
        // `sends_all` is true on the runner, and on every node if the handler is not shared.
        let was_responsible = self.sends_all(config);
        let runner = self.update_role(pass, handler);

        let findings = findings?;
        for event in findings.events {
            // `app-up` for an app's first check result ends no outage. A node only queues it if it was already the
            // runner before this pass. `Due::UnlessSent` drops the event again if the log shows that another node has
            // sent it.
            if was_responsible || !event.is_first_result() {
                self.enqueue(pass, config, event.clone(), Due::UnlessSent);
            }
        }

        if !self.sends_all(config) {
            self.keep_in_reserve(pass, handler, findings.outages, runner);
        }
        self.next_run(pass, handler, findings, runner)
    }

    /// Adds `event` to the backlog. A handler that has exited with a fatal code has *given up* on this node until a
    /// reload. It then collects no events, unless it is shared with other nodes (`where: one`).
    fn enqueue(&mut self, pass: &Pass<'_>, config: &Config, event: Occurrence, due: Due) {
        if config.place.is_one() || !self.state.retry.gave_up {
            self.backlog.push(pass, config, &self.log, event, due);
        }
    }

    /// Whether the backlog has events that a run has failed to send.
    pub fn has_failed_events(&self) -> bool {
        self.backlog.has_failed_events()
    }
}

/// The variables of a test run about `event`.
pub fn test_variables(config: &Config, findings: OutageFindings<'_>, event: Occurrence) -> Variables {
    AlertMessage::new(config, findings, &AlertLog::default(), &Batch::for_test(event)).variables()
}
