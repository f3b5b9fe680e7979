//! One run of an `event` handler: its input when it starts, and what follows when it ends.
//!
//! A run sends a *batch* of events, which `schedule.rs` has chosen. The usual variables describe the most urgent one, and
//! `message/` adds those about the whole batch. `in_flight.rs` notes the run in the log of sent alerts. A *local* event is
//! one that only this node knows of, such as the loss of its quorum.

use super::batch::Batch;
use super::in_flight::InFlight;
use super::message::AlertMessage;
use super::publication::Publication;
use super::{EventQueue, OutageFindings};
use crate::delivery::inputs::config::{Config, Mode, Place};
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::runs::context::{HandlerContext, Outbox, Pass};
use crate::delivery::runs::output::ReportKind;
use crate::delivery::runs::retry::RunResult;
use crate::delivery::runs::run::{Run, RunInput};
use crate::safety::addresses::Addresses;
use crate::time::Instant;

impl EventQueue {
    /// Notes that a run for `batch` starts, and returns the run with its variables and its input.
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

        // Note the start in the log of sent alerts, in picored's own log, and in this node's tag.
        self.log_attempt(config, findings.publication, batch);
        self.state.start(pass);
        let publish = set.iter().map(|address| address.addr).collect();
        pass.out.report(config, event.app.as_deref(), ReportKind::Started { reason, attempt, publish });
        self.state.app = event.app.clone();
        self.update_availability(pass, handler);

        // Build the run. `log_attempt` has raised `highest_run_number` to this run's number.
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
        } else if is_shared && self.role.runner_since > Some(batch.items[0].seen) {
            // This node became the runner only after it had seen the batch's first event.
            "takeover"
        } else {
            "change"
        }
    }

    /// Takes the result of the run. After a failure, its events stay queued for a retry.
    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        if result == RunResult::Success {
            if self.in_flight.as_ref().is_some_and(InFlight::has_site_down) {
                self.times.site_down_sent_at = Some(now);
            }
            self.log_success();
            self.state.report_end(now, config, out);
            self.state.retry.succeeded();
        } else {
            self.log_failure(now, config);
            // A run may ask to be repeated later, which is no failure. `false` says that the run removes no address.
            if !self.state.postpone(now, config, false, out) {
                self.state.fail(now, config, result, out);
            }
        }

        self.state.app = None;
        // After a fatal exit code, a handler that no other node shares will not send the queued events.
        if self.state.retry.gave_up && !config.place.is_one() {
            self.backlog.drop_all();
        }
    }
}

/// The addresses that come with an event of `app`, and the value of `PICORED_GUARD`. If the app has exactly one shared
/// `sync` handler, they are its desired set. Otherwise they are those of the healthy servers that `publish_max` does
/// not keep out, and there is no guard.
fn addresses(publication: Publication<'_>, app: &AppDecision) -> (Addresses, &'static str) {
    let handlers = publication.jobs_of(&app.name).map(|(config, _)| config);
    let mut shared = handlers.filter(|config| config.mode == Mode::Sync && config.place == Place::One);
    if let Some(decision) = shared.next().map(|config| app.decision_for(&config.name))
        && shared.next().is_none()
        && let Some(desired) = &decision.desired
    {
        return (desired.clone(), decision.guard());
    }

    let healthy = app.addresses(&|server| app.status(server).is_fit && !app.overall.is_spare(&server.node));
    (healthy.into(), "")
}
