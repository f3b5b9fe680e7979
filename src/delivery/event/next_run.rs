//! Works through an `event` handler's *backlog*, its queue of unsent events, until some events need a run or have to
//! wait.
//!
//! Each round drops what is obsolete, adds what the log of sent alerts lacks, and asks `schedule.rs` for the next
//! *batch*: the events that go into one message. A batch that the handler does not want is only entered into the log,
//! and another round follows.

use super::schedule::NextStep;
use super::{EventQueue, OutageFindings};
use crate::delivery::inputs::config::Config;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::output::ReportKind;
use crate::delivery::runs::run::Run;
use crate::limits::{HANDLER_QUEUE_MAX, SENT_ALERTS_MAX};

impl EventQueue {
    /// Works through the backlog until a batch needs a run or has to wait.
    pub(super) fn next_run(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: OutageFindings<'_>,
        runner: Option<&str>,
    ) -> Option<Run> {
        let config = handler.config;

        // The loop repeats only after a batch that needed no run. The limit is a safeguard.
        for _ in 0..HANDLER_QUEUE_MAX + SENT_ALERTS_MAX {
            self.prune_backlog(pass, config, runner);
            // A run is under way.
            if self.in_flight.is_some() {
                break;
            }

            // Queue the missed alarms, the corrections and the reminders.
            self.reconcile(pass, config, findings);
            self.remind(pass, config, findings.outages);

            match self.next_step(pass, handler, findings, runner) {
                NextStep::Send(batch) => {
                    self.role.ran_without_quorum = pass.world.lacks_quorum();
                    return Some(self.start_run(pass, handler, findings, &batch));
                }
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

    /// Drops the events that are obsolete or too old. Events that are dropped unsent are reported in picored's log,
    /// unless another node is the runner and so is responsible for them.
    fn prune_backlog(&mut self, pass: &mut Pass<'_>, config: &Config, runner: Option<&str>) {
        let lost = self.backlog.prune(pass, config, &self.log);
        let is_left_to_runner = !self.sends_all(config) && runner.is_some();
        if lost > 0 && !is_left_to_runner {
            pass.out.report(config, None, ReportKind::Dropped { count: lost });
        }
    }

    /// Notes that nothing is left to send. If the newest run was another node's and has succeeded, that node has sent
    /// the events that failed here, so this node has nothing left to retry. Failures during a cut that is over say
    /// nothing about the handler either.
    fn become_idle(&mut self, pass: &mut Pass<'_>, config: &Config) {
        let newest = self.replica.record.newest_run();
        // A run has a hash only once it has succeeded.
        let is_taken_over = newest.is_some_and(|(node, run)| *node != self.replica.me && run.hash.is_some());
        let was_cut_off = self.role.ran_without_quorum && !pass.world.lacks_quorum();
        if is_taken_over || was_cut_off {
            self.state.retry.nothing_due(pass.now, config.place);
        }
        self.state.wait(pass, config, None);
    }
}
