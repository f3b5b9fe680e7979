//! The third step of `install`: prints what would change, before the operator is asked to go live.

use super::Install;
use crate::text::alike;
use crate::tools::host::terminal::say;
use crate::tools::setup::install::preflight::Findings;
use crate::tools::setup::records;
use crate::tools::standby::{awaits_first_copy, saves_folder};

impl Install<'_> {
    /// Prints the changes to the sites, to DNS and to this server. `findings` has the results of the tests.
    pub fn show_plan(&mut self, findings: &Findings) {
        say("\nWhat would change:");
        for line in &self.plan.sites {
            say(&format!("  {line}"));
        }
        if self.joins_pool(findings) {
            // The dry runs did not know the unlisted members, so their changes of DNS are not the real ones.
            say(&format!("  join the pool of {}", alike::few(&findings.running_peers())));
        } else {
            // The findings that name an app are the handlers' dry runs, which say what would change in DNS.
            for finding in findings.0.iter().filter(|finding| !finding.app.is_empty()) {
                say(&format!("  {} {}", finding.name, finding.text));
            }
        }
        for step in self.steps() {
            say(&format!("  {step}"));
        }

        let is_new_cluster = self.server.facts.status.is_none() && findings.running_peers().is_empty();
        let config = &self.wanted.config;
        if is_new_cluster && config.servers.len() > 1 && !config.agent.safety.is_pool {
            say(
                "A new cluster changes DNS only once all servers have joined, and adds only those whose site works.",
            );
        }
        for advice in records::look_up(&self.wanted.config).iter().flat_map(|record| &record.advice) {
            say(&format!("Note: {advice}"));
        }
        self.web.show_warnings();
    }

    /// What would be done on this server, one line for each step.
    fn steps(&self) -> Vec<String> {
        let mut steps = self.work.lines.clone();
        steps.extend(self.work.settings.iter().map(|line| format!("in the file: {line}")));

        // `former` has the servers that the new file no longer lists. One that is only renamed or replaced stays in
        // DNS.
        let retired = self.plan.former.iter().filter(|former| !former.is_replaced);
        steps.extend(
            retired.map(|former| format!("retire {} from DNS, because it has left \"nodes\"", former.name)),
        );
        steps.extend(self.web.update.steps_for_install());
        // A standby's first copy overwrites the data that it has now.
        for app in &self.wanted.config.agent.apps {
            if awaits_first_copy(&self.wanted.config, &app.check.name) {
                let data = app.policy.copied().join(", ");
                let saves = saves_folder(&app.check.name).display().to_string();
                steps.push(format!(
                    "replace {data} here with the primary's, and keep the old data in {saves}"
                ));
            }
        }
        if self.server.facts.status.is_some() {
            steps.push("reload picored".into());
        }
        steps
    }
}
