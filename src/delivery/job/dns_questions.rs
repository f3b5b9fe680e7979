//! A job's questions to the name servers, which a child process asks for it.
//!
//! Two rules want to know what DNS answers. The Audit rule (`audit/`) asks after each run, to see whether the handler
//! had any effect. The Resync rule (`dns_watch.rs`) asks during a partition, to see whether the other side has replaced
//! this primary's address. Both use the same question, and both get the answer.

use super::Job;
use super::audit::{AuditFinding, Question};
use crate::delivery::inputs::config::Config;
use crate::delivery::runs::context::Pass;
use crate::time::Instant;

impl Job {
    /// The question to ask the name servers now, if the Audit rule or the Resync rule has one.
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
        self.audit.poll(
            config,
            pass.world.app(&self.app)?,
            &self.replica.record,
            self.is_runner,
            is_check_due,
        )
    }

    /// Gives the name servers' answer to both rules. Returns whether a *fault* has begun or ended, which is a lasting
    /// difference between DNS and the published set.
    pub(in crate::delivery) fn handle_finding(&mut self, now: Instant, finding: &AuditFinding) -> bool {
        self.dns_watch.handle_answer(finding.is_displaced);
        self.audit.handle_finding(now, finding)
    }
}
