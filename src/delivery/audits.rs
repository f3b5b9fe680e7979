//! Starts the *audits*, and takes their results. In an audit, a child process asks the name servers whether they really
//! answer with the addresses that a job has published.
//!
//! Each job decides when it has a question, and what the answer means (`job/audit/`). This file collects the questions
//! of all jobs for one child, with one line of JSON each. Each line of the child's output is a *finding*, and goes to
//! its job.
//!
//! A finding can show two things. A *fault* is that the name servers keep contradicting the published set. *Unmanaged*
//! records are DNS records that no handler updates, so that they get no failover.

use super::Delivery;
use super::handler::Handler;
use super::inputs::world::World;
use super::job::audit::AuditFinding;
use super::runs::context::Pass;
use super::runs::output::{Action, ReportKind};
use crate::encoding::json;
use crate::time::Instant;

impl Delivery {
    /// Asks for a child if any job has a question.
    pub(super) fn start_audit(&mut self, now: Instant, world: &World<'_>) {
        let mut pass = Pass { now, world, out: &mut self.out };
        let mut questions = String::new();
        for Handler { config, work, .. } in &mut self.handlers {
            for question in work.jobs_mut().iter_mut().filter_map(|job| job.poll_audit(&mut pass, config)) {
                questions += &(json::text(&question) + "\n");
            }
        }

        if !questions.is_empty() {
            self.is_auditing = true;
            self.out.actions.push_back(Action::Audit { questions });
        }
    }

    /// Takes the output of [`Action::Audit`], which is empty if the child has failed.
    pub fn handle_audit(&mut self, now: Instant, output: &str) {
        self.is_auditing = false;

        for finding in output.lines().filter_map(|line| json::read::<AuditFinding>(line).ok()) {
            let handler = self.handlers.iter_mut().find(|handler| handler.config.name == finding.handler);
            let Some(Handler { config, work, .. }) = handler else { continue };
            // Only a handler with exactly one app is audited, so it has one job.
            let [job] = work.jobs_mut() else { continue };

            // Report a fault that has begun or ended.
            if job.handle_finding(now, &finding) {
                let fault = job.audit.fault.clone();
                self.out.report(config, Some(&job.app), ReportKind::Audited { fault });
            }
            // Report the unmanaged records if they have changed.
            if job.audit.handle_unmanaged(&finding) {
                let records = job.audit.unmanaged.clone();
                self.out.report(config, Some(&job.app), ReportKind::Unmanaged { records });
            }
        }
    }

    /// The name of each handler with a fault, and what the name servers answer.
    pub fn failed_audits(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.fault.as_deref()?)))
    }

    /// The name of each handler whose audit has found unmanaged records, and a description of those.
    pub fn unmanaged_records(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.unmanaged.as_deref()?)))
    }
}
