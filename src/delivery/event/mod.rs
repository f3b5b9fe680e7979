//! Mode `event`. The runner compares the current outages with the log of sent alerts, and sends the difference.
//!
//! An event goes through these files in order:
//!
//! | File | Job |
//! | --- | --- |
//! | `outages/` | Finds what is wrong now, for each of the `audiences`. Each change is an event. |
//! | `filter` | Says whether the handler gets it. |
//! | `backlog` | Keeps it until it is sent, here or by another node. |
//! | `reconcile` | Adds missed alarms, corrections and reminders. |
//! | `schedule` | Chooses the `batch` for the next run, and its time. |
//! | `message/` | Writes the message, with the state of DNS from `publication`. |
//! | `sending` | Starts the run, and enters it into the log. |
//! | `replication` | Learns what other nodes have sent. |
//!
//! An *alarm* begins an outage, and a *recovery* ends it. A *local* event is one that only its own node knows of, such as
//! the loss of its quorum. An *audience* is either the handlers with `group` or those without. A *replica* is this node's
//! copy of the *record*, which lists each node's last run.

mod audiences;
mod backlog;
mod batch;
mod filter;
mod message;
mod outages;
mod publication;
mod reconcile;
mod replication;
mod schedule;
mod sending;

use std::rc::Rc;

use super::inputs::config::{Config, Place};
use super::inputs::env_file::Variables;
use super::inputs::event_kind::EventKind;
use super::inputs::occurrence::Occurrence;
use super::inputs::tag::{Availability, NUMBER_MAX, Tag};
use super::inputs::world::World;
use super::records::alert_log::AlertLog;
use super::records::record::{Record, RunEntry};
use super::records::replica::Replica;
use super::runs::context::{HandlerContext, Pass};
use super::runs::output::{HandlerStatus, Phase, ReportKind};
use super::runs::run::Run;
use super::runs::run_state::RunState;
use super::saved::SavedQueue;
use crate::limits::{HANDLER_QUEUE_MAX, SENT_ALERTS_MAX};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;
pub use audiences::Audiences;
use backlog::{Backlog, Due};
use batch::Batch;
use message::AlertMessage;
pub use outages::{Audience, Causes, MAINT_ASSUMED, Outages};
pub use publication::Publication;
use replication::IdleRunner;
use schedule::NextStep;
use sending::InFlight;

/// The state of one `event` handler.
#[derive(Default)]
pub struct EventQueue {
    pub state: RunState,
    /// The runs that the log refers to. The record's published set is unused.
    pub replica: Replica,
    pub log: AlertLog,
    backlog: Backlog,
    in_flight: Option<InFlight>,
    /// The highest run number in any tag or record.
    highest_run_number: u32,
    runner_since: Option<Instant>,
    idle_runner: Option<IdleRunner>,
    /// This node has packet loss. Its messages would be slow or lost, so other nodes go first.
    has_packet_loss: bool,
    /// The backlog was restored from the queue of version 0.1 or 0.2, which keeps events that the runner never saw.
    has_old_queue: bool,
    /// Since when events have been ready to send. The setting `group` counts from then.
    ready_since: Option<Instant>,
    /// When this node last sent `site-down`.
    site_down_sent_at: Option<Instant>,
    /// Since when the log has contradicted this node's view, with an alert whose sender may have had newer gossip.
    behind_since: Option<Instant>,
    /// The reminders that were due up to this Unix time are queued, here or on the runner.
    reminded_until: Option<u64>,
}

/// What one pass has found, for the `event` handlers of one audience.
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
        let was_responsible = self.delivers_all(config);

        self.update_availability(pass, handler);
        let is_out = |member: &Member| self.has_unreported_restart(config, member);
        let runner = self.state.runner_without(config, pass.world, self.tag(), &is_out);
        self.update_role(pass, handler, runner);

        let findings = findings?;
        for event in findings.events {
            // An app's first check result is only reported by a node that was already the runner when it came.
            if was_responsible || !event.is_first_result() {
                self.enqueue(pass, config, event.clone(), Due::UnlessSent);
            }
        }

        if config.place.is_one() {
            self.read_old_versions(pass.world);
        }
        if !self.delivers_all(config) {
            self.stand_by(pass, handler, findings.outages, runner);
        }
        self.next_run(pass, handler, findings, runner)
    }

    /// Whether `member` has restarted, and the alarm about its failure is still waiting. A server cannot report its own
    /// reboot, so it must not be the runner until that alarm is sent.
    fn has_unreported_restart(&self, config: &Config, member: &Member) -> bool {
        // `returned` is the end of its last absence, and `paused` that of the last one which its process survived.
        let has_restarted = member.absences.returned > member.absences.paused;
        if !has_restarted || config.place != Place::OnePerSide {
            return false;
        }
        self.backlog.events().any(|event| {
            event.kind == EventKind::NodeFailed && event.node == member.name && !event.is_planned()
        })
    }

    /// Notes whether this node is the runner. If the safety rules block it, it normally is not. The exception is an alert
    /// that has waited too long for them, while no other node is available.
    fn update_role(&mut self, pass: &Pass<'_>, handler: &HandlerContext<'_>, runner: Option<&str>) {
        let world = pass.world;
        let is_runner = match world.allows(handler.config.place) {
            Ok(()) => runner == Some(world.node),
            Err(_) => handler.alert_waited_too_long && runner.is_none_or(|runner| runner == world.node),
        };
        self.runner_since = if is_runner { self.runner_since.or(Some(pass.now)) } else { None };
    }

    fn update_availability(&mut self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) {
        let is_awaited = self.in_flight.as_ref().is_some_and(InFlight::concerns_peers);
        self.state.update_availability(pass, is_awaited && !handler.run_is_stuck, handler.hands_over);
        self.has_packet_loss =
            pass.world.member(pass.world.node).is_some_and(|me| me.tags().has(Name::PacketLoss));
    }

    /// Works through the backlog until a batch needs a run or has to wait.
    fn next_run(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: OutageFindings<'_>,
        runner: Option<&str>,
    ) -> Option<Run> {
        let config = handler.config;

        for _ in 0..HANDLER_QUEUE_MAX + SENT_ALERTS_MAX {
            let lost = self.backlog.prune(pass, config, &self.log);
            if lost > 0 && (self.delivers_all(config) || runner.is_none()) {
                pass.out.report(config, None, ReportKind::Dropped { count: lost });
            }
            if self.in_flight.is_some() {
                break;
            }

            self.reconcile(pass, config, findings);
            self.remind(pass, config, findings.outages);

            match self.next_step(pass, handler, findings, runner) {
                NextStep::Send(batch) => return Some(self.start_run(pass, handler, findings, &batch)),
                NextStep::LogOnly(batch) => self.log_without_run(config, findings.publication, &batch),
                NextStep::Wait(waiting) => {
                    self.state.wait(pass, config, Some(waiting));
                    break;
                }
                NextStep::Idle => {
                    self.become_idle(pass, config);
                    break;
                }
            }
        }
        None
    }

    fn become_idle(&mut self, pass: &mut Pass<'_>, config: &Config) {
        let newest = self.replica.record.newest_run();
        let is_taken_over = newest.is_some_and(|(node, run)| *node != self.replica.me && run.hash.is_some());
        if is_taken_over {
            self.state.retry.nothing_due(pass.now, config.place);
        }
        self.state.wait(pass, config, None);
    }

    fn enqueue(&mut self, pass: &Pass<'_>, config: &Config, event: Occurrence, due: Due) {
        if config.place.is_one() || !self.state.retry.gave_up {
            self.backlog.push(pass, config, &self.log, event, due);
        }
    }

    /// Whether this node sends all of the handler's events, and not only its local ones.
    fn delivers_all(&self, config: &Config) -> bool {
        !config.place.is_one() || self.is_runner()
    }

    /// Whether this node sends `event`. It always sends its local events, whatever `where` says, because no other node
    /// knows of them.
    fn delivers(&self, config: &Config, event: &Occurrence) -> bool {
        self.delivers_all(config) || event.kind.is_local()
    }

    // Queries and the state file.

    pub fn is_runner(&self) -> bool {
        self.runner_since.is_some()
    }

    pub fn has_failed_events(&self) -> bool {
        self.backlog.has_failed_events()
    }

    pub fn tag(&self) -> Tag {
        self.replica.tag(match self.state.availability {
            Availability::Idle if self.has_packet_loss => Availability::Paused,
            availability => availability,
        })
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let status = self.state.status(config, world, self.tag());
        let is_paused = config.place.is_one() && self.state.availability == Availability::Paused;
        let stands_back = status.phase == Phase::Idle && (is_paused || self.state.retry.gave_up);
        if stands_back { HandlerStatus { phase: Phase::StandsBack, ..status } } else { status }
    }

    pub fn saved(&self) -> SavedQueue {
        let RunEntry { number, hash: delivered } = self.replica.own_run();
        SavedQueue {
            number,
            greatest: self.highest_run_number,
            delivered,
            running_since: self.state.running_since(),
            events: self.backlog.saved(),
            runs: Some(self.replica.record.clone()),
            words: self.log.saved(),
        }
    }

    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: SavedQueue) {
        self.has_old_queue = saved.runs.is_none() && !saved.events.is_empty();
        if let Some(runs) = saved.runs.filter(Record::is_valid) {
            self.log = AlertLog::restore(&saved.words, &runs);
            self.replica.record = runs;
        }

        let own = RunEntry { number: saved.number.min(NUMBER_MAX), hash: saved.delivered };
        if own.number > 0 {
            self.replica.record.add_run(&self.replica.me, own);
        }
        self.highest_run_number = saved.greatest.max(self.replica.record.greatest_number());

        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
        self.backlog.restore(now, unix_now, config, saved.events);
    }
}

/// The variables of a test run about `event`.
pub fn test_variables(config: &Config, findings: OutageFindings<'_>, event: Occurrence) -> Variables {
    AlertMessage::new(config, findings, &AlertLog::default(), &Batch::for_test(event)).variables()
}
