//! The second step of `install`: runs the tests of `doctor` with the staged files. Each result is a *finding*.
//!
//! A failed test stops the install, and leaves the server as it was. There is one exception. A web server may need picored's
//! files before it can start or get its certificate, so the operator may have those files written ahead of the rest.

use super::source_file::fault_message;
use super::{Install, Stop};
use crate::tools::host::terminal::say;
use crate::tools::setup::doctor::Test;
use crate::tools::setup::facts::{CONFIG, is_unlisted};
use crate::tools::setup::install::preflight::Findings;
use crate::tools::setup::install::questions::CERTIFICATE_ADVICE;
use crate::tools::setup::install::{identity, web};
use crate::tools::setup::plan::admission::{self, Tested, Trial};
use crate::tools::setup::plan::work::Work;
use crate::tools::setup::{visits, web_ahead};

const LOST_DATA_ADVICE: &str = "This file names this server as the primary. If the data is on a standby now, name that \
    one in \"prefer\", and install the file there first. This server then gets the data from it.";

impl Install<'_> {
    /// Runs the tests, and shows their results. Stops the install if one has failed.
    pub fn test(&mut self) -> Result<Findings, Stop> {
        if !self.work.page_folder.is_empty() {
            self.server.shell.call(&["test_page_folder", &self.work.page_folder])?;
        }
        let mut findings = Findings::of_doctor(&mut self.server, &self.work.name)?;
        // A new address that does not seem to lead here becomes a failure, unless `--node` confirms which server this is.
        if self.options.node.is_none() && self.has_new_address() {
            findings.distrust_address();
        }
        if let Some(addr) = identity::address_of_namesake(&self.wanted.config, &self.server) {
            findings.refuse_name(&self.work.name, addr);
        }
        if is_unlisted(&self.wanted.config) {
            findings.require_one_listed_server(self.is_new);
        }
        let findings = self.judge_admission(findings)?;
        findings.show();
        if findings.failures().next().is_none() {
            // A note of this test says that it is unknown whether visitors would get the site on this new server.
            let is_unknown = findings.0.iter().any(|finding| finding.test == Test::Newcomer);
            say(if is_unknown { "The other tests have passed." } else { "All tests have passed." });
            return Ok(findings);
        }

        if web_ahead::is_due(&self.web.update, &findings.0) {
            self.write_web_files_ahead()?;
            let next = "only the web server's files are written. Start or reload it, and install again";
            return Err(Stop::Unfinished(next.into()));
        }
        let is_first_install = !self.server.facts.files.contains_key(CONFIG);
        if is_first_install && web_ahead::has_failed_site(&findings.0) {
            self.advise_new_server();
        }
        Err(Stop::Unchanged(fault_message(
            &self.wanted.source,
            "a test failed. Correct what FAIL says, and install again",
        )))
    }

    /// Whether the file's gossip address is not yet in use by a daemon on this server.
    fn has_new_address(&self) -> bool {
        let Some(status) = &self.server.facts.status else { return true };
        self.wanted.config.advertise.is_some_and(|addr| addr.to_string() != status.address)
    }

    /// Adds the findings about whether this server may be published for the first time.
    fn judge_admission(&mut self, findings: Findings) -> Result<Findings, String> {
        let Work { name, must_answer, new_apps, .. } = &self.work;
        let mut own = Tested {
            name: name.clone(),
            must_answer: *must_answer,
            new_apps: new_apps.clone(),
            ..Tested::default()
        };
        if findings.failures().next().is_none() {
            own.visits = visits::make(&visits::Apps { all: new_apps.clone(), own: new_apps.clone() })?;
        }
        own.findings = findings.0;

        let trial = Trial { servers: vec![own], admits_any_page: self.options.admits_any_page };
        let judged = admission::judge(trial).remove(0);
        self.work.awaits_admission = judged.awaits_admission;
        Ok(Findings(judged.findings))
    }

    fn write_web_files_ahead(&mut self) -> Result<(), String> {
        say("\nThe web server may need picored's files, to start or to get its certificate.");
        self.confirm("Write them?")?;

        self.server.shell.begin_changes();
        let apply = self.web.stage(&mut self.server.shell)?;
        if let Err(why) = self.server.shell.run(&apply).and_then(|output| web::show_applied(&output)) {
            say(&why);
        }
        self.web.show_preparations();
        Ok(())
    }

    /// Names the likely reason why the site fails on a server that has no configuration yet.
    fn advise_new_server(&self) {
        let agent = &self.wanted.config.agent;
        let mut apps_with_data = agent.apps.iter().filter(|app| !app.policy.copied().is_empty());
        if apps_with_data.any(|app| app.policy.named_primary() == Some(&agent.membership.node)) {
            say(LOST_DATA_ADVICE);
        } else if !self.web.renews() {
            say(CERTIFICATE_ADVICE);
        }
    }
}
