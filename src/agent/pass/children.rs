//! The end of a pass: turns what delivery and the hand-over have asked for into actions, most of which start a child.
//!
//! The state file is written before a handler starts and after it has succeeded, so that a crash loses no run.

use crate::agent::logging::run_text;
use crate::agent::{Action, Agent, HandOverJob, OwnApp};
use crate::delivery::{self, ReportKind};
use crate::safety::ranking::position::Stage;
use crate::time::Instant;

impl Agent {
    /// Carries out everything that delivery has asked for.
    pub(super) fn drain_delivery(&mut self, now: Instant) {
        while let Some(action) = self.delivery.poll_action() {
            match action {
                delivery::Action::Run { id, run } => {
                    self.persist_changes(now);
                    self.actions.push_back(Action::Run { id, run });
                }
                // Asks a peer what its runs have published. The empty request stands for its records, and not for its
                // history.
                delivery::Action::FetchRecords { node } => {
                    self.membership.request_records(now, &node, &[]);
                    self.drain_membership(now); // the request may have failed at once
                }
                // A child asks the name servers whether they answer with the published sets.
                delivery::Action::Audit { questions } => self.actions.push_back(Action::Audit { questions }),
                delivery::Action::FetchTags { node } => self.membership.request_table(now, &node),
                // Delivery wants fresh facts. Repeat the app's local checks that get wrong answers, and exchange the
                // member lists with `peer`.
                delivery::Action::Confirm { app, peer } => {
                    if let Some(own) = self.apps.iter_mut().find(|own| own.checks.config().name == app) {
                        own.checks.repeat_wrong_checks(now);
                    }
                    self.membership.request_sync(now, peer);
                }
                // Probes the app on its failed members again. Probes that began before `since` do not count.
                delivery::Action::Verify { app, since } => self.rules.probes.refresh(now, &app, since),
                delivery::Action::Signal { id, signal } => {
                    self.actions.push_back(Action::Signal { id, signal });
                }
                delivery::Action::Report(report) => {
                    // After a crash, a run whose success is not in the file would be repeated.
                    if matches!(report.what, ReportKind::Succeeded { .. }) {
                        self.persist_changes(now);
                    }
                    self.log_run(now, &report);
                }
            }
        }
    }

    /// Logs what has happened to a handler's run, and what the handler has printed.
    fn log_run(&mut self, now: Instant, report: &delivery::Report) {
        let event = run_text::of_report(now, report);
        let output = run_text::output_of(report, &event);
        self.emit(event);
        if let Some((level, output)) = output {
            let line = run_text::output_line(report, output);
            self.actions.push_back(Action::Log { level: level.into(), line });
        }
    }

    /// Starts the children that write the marks and test the hand-over.
    pub(super) fn drain_hand_over(&mut self, now: Instant) {
        if self.may_write_marks()
            && let Some(input) =
                self.hand_over.poll_marks(now, &self.identity.node, &mut self.apps, &self.decisions)
        {
            self.actions.push_back(Action::HandOver { job: HandOverJob::Mark, input });
        }
        if self.hand_over.poll_test(now) {
            self.actions.push_back(Action::HandOver { job: HandOverJob::Prove, input: String::new() });
        }
    }

    /// Whether this process may replace the marks that the previous picored process has left.
    ///
    /// Normally it waits until it has *settled*, which means that it has finished waiting for its peers and its first
    /// check results. Three cases do not wait for that.
    fn may_write_marks(&self) -> bool {
        // Some apps are neither up nor down yet, and all of those have failed their latest check.
        let mut starting = self.apps.iter().filter(|own| own.awaits_checks()).peekable();
        let fails_to_start = starting.peek().is_some() && starting.all(|own| own.findings().has_just_failed);
        // A primary or standby is in a stage in which it must take no writes, for example because it has no data yet.
        let must_refuse_writes =
            self.apps.iter().any(|own| !matches!(own.role.stage, Stage::Ready | Stage::New));
        // This server is a primary or a standby, and this process has written marks before. They must follow its role.
        let has_written_roles = self.apps.iter().any(OwnApp::has_role) && self.hand_over.has_written();

        self.rules.has_settled || fails_to_start || must_refuse_writes || has_written_roles
    }
}
