//! The part of the plan that says what to do on one server.
//!
//! It compares the new files with the server's `facts`, which tell what is installed and running there. `facts.status` is
//! `None` if no daemon answers. Deploy gets the [`Work`] as JSON, and `install` carries it out itself.

use serde::Serialize;
use serde_json::Value;

use super::request::{PlanOptions, Surveyed};
use super::{alerts, changes, program};
use crate::config::Config;
use crate::encoding::json::{members, objects};
use crate::tools::host::file::Files;
use crate::tools::setup::facts::{CONFIG, Facts, LastRun, is_unlisted, refuse_old_members, settings_in};

objects! {
    /// What a set-up has to do on one server.
    #[derive(Serialize)]
    pub struct Work {
        /// The server's name.
        pub name: String,
        /// Why this server cannot be set up.
        pub obstacle: Option<String>,
        /// The steps, for the operator. There are none if the server is up to date.
        pub lines: Vec<String>,
        /// The settings that change, for the operator.
        pub settings: Vec<String>,
        /// The configuration and the secrets to install, by their paths on the server.
        pub files: Files,
        /// The folder whose `bin` has, or will have, the program.
        pub prefix: String,
        /// The installer's shell function with its arguments. It is empty if nothing needs to be installed.
        pub installer: Vec<String>,
        /// The kind of supervisor to set up, such as systemd or cron. It is empty if none is needed.
        pub supervisor: String,
        /// The folder of the status page, or empty.
        pub page_folder: String,
        /// The path of the daemon's state file.
        pub state_file: String,
        /// The apps that the server would serve for the first time.
        pub new_apps: Vec<String>,
        /// Whether another server must first reach this server's web port. It is false if picored already runs here, because
        /// observers then watch the port, and also if an app has `"outside": "off"`.
        pub must_answer: bool,
        /// Whether no other server could test the web port. The server then stays out of DNS until a running peer has
        /// reached it. This is set later, when the tests are judged.
        pub awaits_admission: bool,
        /// The number of the sites' last release, if this server has no number of its own yet. The server takes it, so that
        /// it is not kept out of DNS as an old copy.
        pub release: Option<u64>,
        /// The shipped handlers for alerts that have yet to send a real message.
        pub untested_alerts: Vec<String>,
        /// The handler runs for the DNS names that the new file no longer has. No daemon updates such a name any
        /// longer, so one last run takes the addresses of removed servers out of it.
        pub last_runs: Vec<LastRun>,
    }
}

impl Work {
    /// The work that brings these `files` to the server. `config` is parsed from them, and `release` is the number of the
    /// sites' latest release.
    pub fn of(server: &Surveyed, files: Files, config: &Config, options: &PlanOptions, release: u64) -> Self {
        let (facts, settings) = (&server.facts, settings_in(&files));
        let old = facts.config();
        let supervisor = program::supervisor(facts, options.no_cron);
        let is_new = !facts.files.contains_key(CONFIG);
        let obstacle = refuse_old_members(&facts.members).and(program::refuse_second_program(facts, options));

        let mut work = Self {
            name: server.name.clone(),
            obstacle: obstacle.and(supervisor.clone()).err(),
            prefix: program::prefix(facts, options),
            supervisor: supervisor.unwrap_or_default(),
            page_folder: settings["status_page"]["folder"].as_str().unwrap_or_default().into(),
            state_file: config.state.to_string(),
            new_apps: new_apps(facts, old.as_ref(), config),
            must_answer: facts.status.is_none() && !has_outside_off(&settings),
            release: if is_new { Some(release) } else { None },
            files,
            ..Self::default()
        };
        if !options.has_tested_alerts {
            work.untested_alerts = alerts::untested_handlers(facts, old.as_ref(), config);
        }
        if facts.settings().is_object() {
            work.settings = changes::between(&facts.settings(), &settings);
        }
        work.installer = program::installer_call(server, options, &work.supervisor);
        work.add_lines(server, options);
        work
    }

    /// The work for a server that leaves the cluster.
    pub fn of_leaving(server: &Surveyed) -> Self {
        Self {
            name: server.name.clone(),
            prefix: program::prefix(&server.facts, &PlanOptions::default()),
            ..Self::default()
        }
    }

    /// The path of the installed program.
    pub fn program(&self) -> String {
        format!("{}/bin/picored", self.prefix)
    }

    /// Describes the steps for the operator.
    fn add_lines(&mut self, server: &Surveyed, options: &PlanOptions) {
        let facts = &server.facts;
        if !facts.is_package && program::must_change(server, options) {
            let step = if facts.program.is_empty() { "install picored" } else { "upgrade picored" };
            self.lines.push(step.into());
        }

        let changed = self.files.iter().filter(|(path, text)| facts.files.get(*path) != Some(text));
        let changed = Vec::from_iter(changed.map(|(path, _)| path.as_str()));
        if !changed.is_empty() {
            self.lines.push(format!("write {}", changed.join(", ")));
        }
        if !self.supervisor.is_empty() {
            self.lines.push(format!("let {} supervise picored", self.supervisor));
        }
        if facts.status.is_none() {
            self.lines.push("start picored".into());
        }
        if facts.is_unfinished {
            self.lines.push("finish an interrupted deploy".into());
        }
        if !self.untested_alerts.is_empty() {
            self.lines.push("send a test alert".into());
        }
    }
}

/// Whether any app has `"outside": "off"`, which switches off the probes from other servers.
fn has_outside_off(settings: &Value) -> bool {
    let is_off =
        |app: &Value| app["outside"].as_str().is_some_and(|word| word.trim().eq_ignore_ascii_case("off"));
    members(&settings["apps"]).any(|(_, app)| is_off(app))
}

/// The apps that the server does not serve yet. What it serves now is taken from the running daemon if there is one,
/// because the operator may have edited the installed file since the daemon read it.
fn new_apps(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
    // The clone of a pool member's disk is a new server, and may have an old version of the sites.
    if is_unlisted(new) && !facts.is_called(&new.agent.membership.node) {
        return served(new);
    }
    let known = match &facts.status {
        Some(status) => {
            let apps =
                status.apps.iter().filter(|app| app.instances.iter().any(|one| one.node == status.node));
            apps.map(|app| app.name.clone()).collect()
        }
        None => old.map(served).unwrap_or_default(),
    };
    served(new).into_iter().filter(|app| !known.contains(app)).collect()
}

/// The names of the apps that this server serves.
fn served(config: &Config) -> Vec<String> {
    let apps = config.agent.apps.iter().filter(|app| app.check.is_served());
    apps.map(|app| app.check.name.to_string()).collect()
}
