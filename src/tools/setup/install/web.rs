//! Keeps the files that this server's web server includes current, and tests them.

use core::time::Duration;
use std::time::Instant;

use super::shell::{Shell, command_line};
use crate::config::Config;
use crate::encoding::json;
use crate::tools::host::file::Files;
use crate::tools::host::terminal::{self, say};
use crate::tools::roster;
use crate::tools::setup::daemon;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::hand_over::{self, HandOverTest};
use crate::tools::visit::RELOAD_TIME;
use crate::tools::web::{
    AppliedUpdate, HandOverPlan, OperatorAdvice, Renewals, WebServers, WebSurvey, WebUpdate,
};

/// How long the other servers of a pool may take to put a new one into their marks. They pause for up to 15 s.
const POOL_PATIENCE: Duration = Duration::from_secs(40);
/// The pause between two tests during that wait.
const POOL_PAUSE: Duration = Duration::from_secs(2);

/// The web server's files as `install` wants them.
pub struct WebFiles {
    /// What was found out about this server's sites and web server, for the hand-over. `None` if this server has never
    /// shared a site with another.
    sites: Option<WebSurvey>,
    /// What was found out about the certificates that this server renews, for the relay.
    renewals: Renewals,
    /// All files as they should be, including those that do not change.
    wanted: Files,
    /// The files that change, and the web servers that must be reloaded for them.
    pub update: WebUpdate,
}

impl WebFiles {
    /// Finds out which files must change, and changes nothing. `file` is the path from which `config` was read. With
    /// `may_ask`, the operator can be asked whether to use the hand-over.
    pub fn plan(config: &Config, file: &str, may_ask: bool) -> Result<Self, String> {
        let sites = WebSurvey::of(config, &|caveat| may_ask.then(|| choose_hand_over(caveat)));
        let renewals = Renewals::of(file.as_ref())?;
        let wanted = WebUpdate::own_files(&renewals, sites.as_ref());
        let update = WebUpdate::plan(&wanted, sites.as_ref(), &renewals.token);
        Ok(Self { sites, renewals, wanted, update })
    }

    /// The plan for the hand-over, which lists the shared sites and the peers.
    pub fn sites(&self) -> Option<&HandOverPlan> {
        self.sites.as_ref().map(|survey| &survey.plan)
    }

    /// Says what would break once DNS has several servers.
    pub fn show_warnings(&self) {
        let Some(survey) = self.sites.as_ref().filter(|survey| !survey.warnings.is_empty()) else {
            return;
        };
        survey.warnings.iter().for_each(|warning| say(&format!("\nWARNING: {warning}")));
        self.show_preparations();
    }

    /// Prints what the operator must still change in the web server's set-up.
    pub fn show_preparations(&self) {
        for line in self.sites.iter().flat_map(|survey| &survey.preparations) {
            say(line);
        }
    }

    /// Stages the files, and returns the command that puts them into effect. [`show_applied`] reads its output.
    pub fn stage(&self, shell: &mut Shell) -> Result<String, String> {
        if let Some(WebSurvey { plan, .. }) = &self.sites {
            // Create the folders for the marks: one on the disk, and perhaps one in memory for when the disk is full.
            let folders =
                [&plan.marks].into_iter().chain(&plan.marks_in_memory).filter_map(|path| path.to_str());
            shell.call(&Vec::from_iter(["make_marks"].into_iter().chain(folders)))?;
        }
        for path in &self.update.paths {
            shell.stage("stage_web_file", path, &self.wanted[path])?;
        }
        Ok(command_line(&["apply_web_files", &json::text(&self.update)]))
    }

    /// Stages the files, and puts them into effect at once.
    pub fn write(&self, shell: &mut Shell) -> Result<(), String> {
        let apply = self.stage(shell)?;
        show_applied(&shell.run(&apply)?)
    }

    /// Whether this server renews a certificate over HTTP.
    pub fn renews(&self) -> bool {
        self.renewals.is_needed && !self.renewals.renewals.is_empty()
    }

    /// Waits until the other servers of a pool have put this one into their marks. A fault with another cause outlasts the
    /// wait, and [`Self::report`] shows it.
    pub fn wait_for_pool(&self) {
        let Some(plan) = self.sites() else { return };
        let has_line = !WebServers::find(plan.addr()).users_of_picored().is_empty();
        if !has_line {
            return;
        }

        say("Waiting until the other servers' web servers know this one.");
        let deadline = Instant::now() + POOL_PATIENCE;
        while Instant::now() < deadline && (hand_over::has_fault() || self.has_relay_fault()) {
            std::thread::sleep(POOL_PAUSE);
        }
        self.test_again();
    }

    /// Has the daemon test the hand-over again, and waits for the result. Its last test may be older than this install.
    pub fn test_again(&self) {
        let Some(plan) = self.sites() else { return };
        hand_over::test(HandOverTest {
            node: plan.node.clone(),
            must_reload: true,
            ..HandOverTest::default()
        });
    }

    fn has_relay_fault(&self) -> bool {
        self.renews() && test_relay().is_some_and(|result| result.is_err())
    }

    /// Tests the hand-over and the relay with real requests, and says what is left to do. `awaits_peer` is set while
    /// another server has yet to be set up. Both tests must fail then, so their faults are not reported.
    pub fn report(&self, awaits_peer: bool) {
        let Some(WebSurvey { plan, lines, preparations, .. }) = &self.sites else { return };
        if !self.update.reloads.is_empty() {
            std::thread::sleep(RELOAD_TIME);
        }

        // `lines` tell the operator how to add picored's line, and `preparations` what else to change.
        let advice = OperatorAdvice { lines: lines.clone(), preparations: preparations.clone() };
        let report =
            hand_over::test(HandOverTest { node: plan.node.clone(), advice, must_reload: true, awaits_peer });
        for line in report.for_install(plan, awaits_peer) {
            say(&line);
        }
        // The relay needs picored's line and a peer, so it is tested only if both are there.
        if self.renews()
            && !report.asks_for_line()
            && !awaits_peer
            && let Some(Ok(result) | Err(result)) = test_relay()
        {
            say(&result);
        }
    }
}

/// Tests the relay, except at the servers of a pool that are down.
fn test_relay() -> Option<Result<String, String>> {
    let (mut config, _) = roster::load_staged(CONFIG.as_ref()).ok()?;
    let down = daemon::down_in_pool();
    config.servers.retain(|server| !down.iter().any(|name| **name == *server.name));
    Renewals::test_relay(&config)
}

/// Prints the notes of `__setup web-apply`, and returns its failure. Its reply is the last line of the shell's `output`.
pub fn show_applied(output: &str) -> Result<(), String> {
    let reply = output.lines().next_back().unwrap_or_default();
    let AppliedUpdate { notes, failure } =
        json::read(reply).map_err(|_| format!("the web server's files may be unfinished: {output}"))?;
    for note in &notes {
        say(note);
    }
    failure.map_or(Ok(()), Err)
}

/// Shows the drawback that the hand-over has with this web server, and asks whether to use it anyway.
fn choose_hand_over(caveat: &str) -> bool {
    say(&format!("\n{caveat}"));
    terminal::confirm("Hand visitors over?").is_ok()
}
