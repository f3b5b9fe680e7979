//! Runs the child that asks the name servers whether they answer with what the jobs have published.
//!
//! Each job decides when it has a question, and what the answer means (`job/audit/`). This file collects the questions
//! of all jobs for one child, with one line of JSON each, and gives each line of the child's output to its job.

use super::Delivery;
use super::handler::Handler;
use super::inputs::world::World;
use super::job::audit::AuditFinding;
use super::runs::context::Pass;
use super::runs::output::{Action, ReportKind};
use crate::encoding::json;
use crate::time::Instant;

impl Delivery {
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
            let [job] = work.jobs_mut() else { continue };

            if job.handle_finding(now, &finding) {
                let fault = job.audit.fault.clone();
                self.out.report(config, Some(&job.app), ReportKind::Audited { fault });
            }
            if job.audit.handle_unmanaged(&finding) {
                let records = job.audit.unmanaged.clone();
                self.out.report(config, Some(&job.app), ReportKind::Unmanaged { records });
            }
        }
    }

    /// The name of each handler that the name servers keep contradicting, and what they answer.
    pub fn failed_audits(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.fault.as_deref()?)))
    }

    /// The name of each handler whose names have records without failover, and their description.
    pub fn unmanaged_records(&self) -> impl Iterator<Item = (&str, &str)> {
        self.jobs().filter_map(|(config, job)| Some((&*config.name, job.audit.unmanaged.as_deref()?)))
    }
}
