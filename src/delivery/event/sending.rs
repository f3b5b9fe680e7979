//! One run of an `event` handler: its input, and its entries in the alert log.
//!
//! The *log* has the last alert about each subject, and is shared with the other nodes. A run's events, its *batch*, enter
//! it as *unconfirmed* when the run starts, because even a run that fails may have delivered its message. A success
//! confirms them, by giving the run a hash, and removes them from the *backlog* of unsent events. After a failure they stay
//! queued.
//!
//! The *record* lists each node's last run. A *local* event is one that only this node knows of, such as the loss of its
//! quorum.

use super::batch::Batch;
use super::message::AlertMessage;
use super::publication::Publication;
use super::replication::event_hash;
use super::{EventQueue, OutageFindings};
use crate::delivery::inputs::config::{Config, Mode, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::tag::NUMBER_MAX;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::alert_log::SentAlert;
use crate::delivery::records::record::{Record, RunEntry};
use crate::delivery::runs::context::{HandlerContext, Outbox, Pass};
use crate::delivery::runs::output::ReportKind;
use crate::delivery::runs::retry::RunResult;
use crate::delivery::runs::run::{Run, RunInput};
use crate::safety::addresses::Addresses;
use crate::time::Instant;

/// The run that is under way.
pub(super) struct InFlight {
    alerts: Vec<OutgoingAlert>,
    /// The runs that this node knew of when it started.
    known_runs: Record,
}

struct OutgoingAlert {
    alert: SentAlert,
    /// A later event had already replaced the alert when the run started.
    is_over: bool,
}

impl InFlight {
    /// Whether other nodes have to wait for this run. They need not if it has only local events.
    pub(super) fn concerns_peers(&self) -> bool {
        self.alerts.iter().any(|outgoing| !outgoing.alert.event.kind.is_local())
    }

    fn has_site_down(&self) -> bool {
        self.alerts.iter().any(|outgoing| outgoing.alert.event.kind == EventKind::SiteDown)
    }
}

impl EventQueue {
    pub(super) fn start_run(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: OutageFindings<'_>,
        batch: &Batch,
    ) -> Run {
        let config = handler.config;
        let message = AlertMessage::new(config, findings, &self.log, batch);
        let event = message.main_item().event.clone();
        let variables = message.variables();

        let attempt = batch.attempt;
        let reason = self.reason(config, batch, &event);
        let app = event.app.as_deref().and_then(|name| pass.world.app(name));
        let (set, guard) = app.map(|app| addresses(findings.publication, app)).unwrap_or_default();

        self.log_attempt(config, findings.publication, batch);
        self.state.start(pass);
        let publish = set.iter().map(|address| address.addr).collect();
        pass.out.report(config, event.app.as_deref(), ReportKind::Started { reason, attempt, publish });
        self.state.app = event.app.clone();
        self.update_availability(pass, handler);

        let input = RunInput {
            generation: self.highest_run_number,
            attempt,
            publish: &set,
            guard,
            about: Some(event),
            ..RunInput::new(config, pass.now, pass.world, app, reason)
        };
        let mut run = input.run();
        run.env.extend(variables);
        run
    }

    /// The value of `PICORED_REASON`.
    fn reason(&self, config: &Config, batch: &Batch, event: &Occurrence) -> &'static str {
        let is_shared = config.place.is_one() && !event.kind.is_local();

        if batch.attempt > 1 {
            "retry"
        } else if event.is_reminder() {
            "remind"
        } else if is_shared && self.runner_since > Some(batch.items[0].seen) {
            "takeover"
        } else {
            "change"
        }
    }

    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        if result == RunResult::Success {
            if self.in_flight.as_ref().is_some_and(InFlight::has_site_down) {
                self.site_down_sent_at = Some(now);
            }
            self.log_success();
            self.state.report_end(now, config, out);
            self.state.retry.succeeded();
        } else {
            self.log_failure(now, config);
            if !self.state.postpone(now, config, false, out) {
                self.state.fail(now, config, result, out);
            }
        }

        self.state.app = None;
        if self.state.retry.gave_up && !config.place.is_one() {
            self.backlog.drop_all();
        }
    }

    /// Logs events that the handler does not want, as if a run had sent them.
    pub(super) fn log_without_run(&mut self, config: &Config, publication: Publication<'_>, batch: &Batch) {
        self.log_attempt(config, publication, batch);
        self.log_success();
    }

    fn log_attempt(&mut self, config: &Config, publication: Publication<'_>, batch: &Batch) {
        let run = self.add_run();
        let mut alerts = Vec::new();

        for item in &batch.items {
            let mentions_dns = config.group.is_some() && item.is_wanted && !item.is_over;
            let alert = SentAlert {
                event: item.event.clone(),
                sender: self.replica.me.clone(),
                run,
                needs_follow_up: mentions_dns && publication.lags(config, &item.event),
            };
            self.log.record_attempt(alert.clone());
            self.backlog.mark_in_flight(item.position);
            alerts.push(OutgoingAlert { alert, is_over: item.is_over });
        }

        self.in_flight = Some(InFlight { alerts, known_runs: self.replica.record.clone() });
    }

    fn log_success(&mut self) {
        let Some(InFlight { alerts, known_runs }) = self.in_flight.take() else { return };
        self.backlog.remove_in_flight();
        self.ready_since = None;

        let Some(OutgoingAlert { alert: last, .. }) = alerts.last() else { return };
        let confirmed = RunEntry { hash: Some(event_hash(&last.event, last.event.incarnation)), ..last.run };
        self.replica.record.add_run(&last.sender, confirmed);

        for OutgoingAlert { mut alert, is_over } in alerts {
            // After "it was down", a recipient may take the alarm for open or closed, so it stays unconfirmed.
            if !is_over {
                alert.run = confirmed;
            }
            self.log.record_success(alert, &known_runs);
        }
    }

    fn log_failure(&mut self, now: Instant, config: &Config) {
        let Some(InFlight { alerts, .. }) = self.in_flight.take() else { return };
        self.backlog.requeue_in_flight();

        // Other nodes wait for a run only until its timeout. If it ends later, as on a suspended machine, its message
        // may have arrived after theirs. So it is logged again, as a run that they do not know.
        let is_late = self.state.last.as_ref().is_some_and(|last| now.since(last.started) > config.timeout);
        if is_late {
            self.log_again(alerts.into_iter().map(|outgoing| outgoing.alert).collect());
        }
    }

    /// Logs alerts that may have arrived after any other, so that the runner sends the state of their subjects again.
    pub(super) fn log_again(&mut self, alerts: Vec<SentAlert>) {
        let run = self.add_run();
        for alert in alerts {
            self.log.record_attempt(SentAlert { run, ..alert });
        }
    }

    fn add_run(&mut self) -> RunEntry {
        self.highest_run_number = self.highest_run_number.saturating_add(1).min(NUMBER_MAX);
        let run = RunEntry { number: self.highest_run_number, hash: None };
        self.replica.record.add_run(&self.replica.me, run);
        run
    }
}

/// The addresses that come with an event of `app`, and the value of `PICORED_GUARD`. If the app has exactly one shared
/// `sync` handler, they are its desired set.
fn addresses(publication: Publication<'_>, app: &AppDecision) -> (Addresses, &'static str) {
    let handlers = publication.jobs_of(&app.name).map(|(config, _)| config);
    let mut shared = handlers.filter(|config| config.mode == Mode::Sync && config.place == Place::One);
    if let Some(decision) = shared.next().map(|config| app.decision_for(&config.name))
        && shared.next().is_none()
        && let Some(desired) = &decision.desired
    {
        return (desired.clone(), decision.guard());
    }

    let healthy = app.addresses(&|server| app.status(server).is_fit && !app.overall.is_backup(&server.node));
    (healthy.into(), "")
}
