//! A job's questions to the name servers, which a child process asks for it.
//!
//! The Audit rule (`audit/`) asks after each run, to see whether the handler had any effect. The others ask during a
//! partition, to see whether another side has written: `dns_watch.rs`, `trial_watch.rs` and `minority.rs`. All use the
//! same question, and all get the answer.

use super::Job;
use super::audit::{AuditFinding, Question, is_audited};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::runs::context::Pass;
use crate::membership::State;
use crate::time::Instant;

impl Job {
    /// Starts, updates or ends the two sides of the Minority rule. Without resyncs, a majority would undo no step.
    pub(super) fn update_watches(&mut self, pass: &Pass<'_>, config: &Config, app: &AppDecision) {
        let can_read = is_audited(config) && !config.resync.is_zero();
        let is_first_few = self.state.places_behind() == 0;
        self.minority.update(pass.now, pass.world, &self.replica.record, can_read && is_first_few);

        let has_failed_server = app.instances.iter().any(|server| server.member == State::Dead);
        if can_read && self.is_runner && has_failed_server {
            self.trial_watch.get_or_insert_default().update(app, self.replica.record.addresses());
        } else {
            self.trial_watch = None;
        }
    }

    pub(super) fn has_seen_trial(&self) -> bool {
        self.trial_watch.as_ref().is_some_and(|watch| watch.has_seen_trial())
    }

    /// The question to ask the name servers now, if a rule has one.
    pub(in crate::delivery) fn poll_audit(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
    ) -> Option<Question> {
        // `dns_watch` plans its next question here. It asks more often while the job repeats its runs every minute
        // (`is_repair`).
        let is_check_due = self.dns_watch.next_check().is_some_and(|at| pass.has_reached(at));
        if is_check_due {
            self.dns_watch.handle_check(pass.now, self.resync.is_repair());
        }
        let app = pass.world.app(&self.app)?;
        let is_watch_due = self.trial_watch.as_mut().is_some_and(|watch| watch.poll_question(pass));
        let question =
            self.audit.poll(config, app, &self.replica.record, self.is_runner, is_check_due || is_watch_due);

        if self.current.is_none() && self.minority.poll_question(pass) {
            return question.or_else(|| Some(self.audit.look(config, app, &self.replica.record)));
        }
        question
    }

    /// Gives the name servers' answer to all rules. Returns whether a *fault* has begun or ended, which is a lasting
    /// difference between DNS and the published set.
    pub(in crate::delivery) fn handle_finding(&mut self, now: Instant, finding: &AuditFinding) -> bool {
        self.dns_watch.handle_answer(finding.is_displaced);
        if let Some(watch) = &mut self.trial_watch {
            watch.handle_answer(finding.addresses.as_deref());
        }
        self.minority.handle_finding(now, finding);
        self.audit.handle_finding(now, finding)
    }
}
