//! What one server needs.

use serde::Serialize;
use serde_json::Value;

use super::changes;
use super::request::{Options, Surveyed};
use crate::config::Config;
use crate::delivery::{self, Mode};
use crate::encoding::json::{members, objects};
use crate::tools::lookup::providers;
use crate::tools::setup::facts::{CONFIG, Facts, LastRun, predates, settings_in};
use crate::tools::web::includes::Files;

objects! {
    #[derive(Serialize)]
    pub struct Work {
        pub name: String,
        /// Why this server cannot be set up.
        pub obstacle: Option<String>,
        /// The steps and the settings that change, for the operator. There is no step if the server is up to date.
        pub lines: Vec<String>,
        pub settings: Vec<String>,
        pub files: Files,
        /// The program is or will be in its folder `bin`.
        pub prefix: String,
        /// The call of the installer's shell function, or empty.
        pub installer: Vec<String>,
        /// The one to set up, or empty.
        pub supervisor: String,
        /// That of the status page, or empty.
        pub page_folder: String,
        pub state_file: String,
        /// The apps that it would serve for the first time.
        pub new_apps: Vec<String>,
        /// Another server must reach its web port. That of a running one is the business of the outside rule.
        pub must_answer: bool,
        /// No other server could test that, so its daemon has to wait for it. The judge of the tests sets this.
        pub awaits_admission: bool,
        /// Its copy of the sites counts as current. The number is that of the last release that the survey has seen.
        pub release: Option<u64>,
        /// The shipped handlers for alerts that have yet to send a real message.
        pub untested_alerts: Vec<String>,
        pub last_runs: Vec<LastRun>,
    }
}

impl Work {
    pub fn of(server: &Surveyed, files: Files, config: &Config, options: &Options, release: u64) -> Self {
        let (facts, settings) = (&server.facts, settings_in(&files));
        let old = facts.config();
        let supervisor = supervisor(facts, options.no_cron);
        // Version 0.4 has not counted releases.
        let has_no_number = !facts.files.contains_key(CONFIG)
            || facts.status.as_ref().is_some_and(|status| predates(status, 5));

        let mut work = Self {
            name: server.name.clone(),
            obstacle: refuse_other_program(facts, options).and(supervisor.clone()).err(),
            prefix: prefix(facts, options),
            supervisor: supervisor.unwrap_or_default(),
            page_folder: settings["status_page"]["folder"].as_str().unwrap_or_default().into(),
            state_file: config.state.to_string(),
            new_apps: new_apps(facts, old.as_ref(), config),
            must_answer: facts.status.is_none() && !has_outside_off(&settings),
            release: has_no_number.then_some(release),
            files,
            ..Self::default()
        };
        if !options.has_tested_alerts {
            work.untested_alerts = untested_alerts(facts, old.as_ref(), config);
        }
        if facts.settings().is_object() {
            work.settings = changes::between(&facts.settings(), &settings);
        }
        work.plan_program(server, options);
        work.add_lines(facts);
        work
    }

    pub fn of_leaving(server: &Surveyed) -> Self {
        Self {
            name: server.name.clone(),
            prefix: prefix(&server.facts, &Options::default()),
            ..Self::default()
        }
    }

    pub fn program(&self) -> String {
        format!("{}/bin/picored", self.prefix)
    }

    fn plan_program(&mut self, Surveyed { facts, digest, .. }: &Surveyed, options: &Options) {
        let is_same = if digest.is_empty() { facts.has_new_program } else { facts.release == *digest };
        let has_other_user = !options.user.is_empty() && options.user != facts.user;
        let differs = !is_same || facts.program != self.program() || has_other_user;
        if facts.is_package {
            return;
        }
        if differs {
            self.lines
                .push(if facts.program.is_empty() { "install picored" } else { "upgrade picored" }.into());
        }

        // Only a digest proves that the handlers are installed too.
        if differs || digest.is_empty() || self.supervisor == "cron" {
            let mut call =
                if digest.is_empty() { vec!["run_installer"] } else { vec!["install_release", digest] };
            let prefix = format!("{}/", self.prefix);
            call.extend([&self.supervisor, "--prefix", &prefix]);
            call.extend(["--user", &options.user].into_iter().filter(|_| !options.user.is_empty()));
            self.installer = call.into_iter().map(String::from).collect();
        }
    }

    fn add_lines(&mut self, facts: &Facts) {
        let changed = self.files.iter().filter(|(path, text)| facts.files.get(*path) != Some(text));
        let changed = Vec::from_iter(changed.map(|(path, _)| path.as_str()));

        for (is_due, line) in [
            (!changed.is_empty(), format!("write {}", changed.join(", "))),
            (!self.supervisor.is_empty(), format!("let {} supervise picored", self.supervisor)),
            (facts.status.is_none(), "start picored".into()),
            (facts.is_unfinished, "finish an interrupted deploy".into()),
            (!self.untested_alerts.is_empty(), "send a test alert".into()),
        ] {
            self.lines.extend(is_due.then_some(line));
        }
    }
}

/// The supervisor to set up. It is empty if the server has one, or with `no_cron` may have one of the operator's own.
pub fn supervisor(facts: &Facts, no_cron: bool) -> Result<String, String> {
    match &*facts.supervisor {
        "foreground" if !no_cron => {
            return Err(
                "picored runs in the foreground. If a supervisor of your own restarts it, use --no-cron"
                    .into(),
            );
        }
        "" => {}
        _ => return Ok(String::new()),
    }

    let may_use_cron = !no_cron && !facts.is_package;
    match facts.offered.split_whitespace().find(|kind| may_use_cron || *kind != "cron") {
        Some(kind) => Ok(kind.into()),
        // picored is not started then, which shows whether anything else starts it.
        None if no_cron && facts.status.is_none() => Ok(String::new()),
        None if facts.is_package => Err("nothing would start picored: cron does not have the package's line".into()),
        None => Err("nothing would start picored after a crash or a reboot: cron is not running, nor is systemd, runit, \
                     s6 or OpenRC. Install and start cron"
            .into()),
    }
}

pub fn refuse_other_program(facts: &Facts, options: &Options) -> Result<(), String> {
    let has_other_user = !options.user.is_empty() && options.user != facts.user;
    let is_moved = facts.program != format!("{}/bin/picored", prefix(facts, options));

    if facts.is_package && (!facts.has_new_program || has_other_user || is_moved) {
        return Err(
            "picored is installed as a package here, and this would install a second program. Upgrade the \
                    package to this build first, or remove it with `dpkg -r picored`"
                .into(),
        );
    }
    Ok(())
}

fn prefix(facts: &Facts, options: &Options) -> String {
    let named = Some(&*options.prefix).filter(|prefix| !prefix.is_empty());
    let prefix = named.or(facts.program.strip_suffix("/bin/picored")).unwrap_or("/usr/local");
    prefix.trim_end_matches('/').into()
}

fn has_outside_off(settings: &Value) -> bool {
    let is_off =
        |app: &Value| app["outside"].as_str().is_some_and(|word| word.trim().eq_ignore_ascii_case("off"));
    members(&settings["apps"]).any(|(_, app)| is_off(app))
}

/// The installed file may have been edited in place, so a running daemon knows better.
fn new_apps(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
    let served = |config: &Config| {
        let apps = config.agent.apps.iter().filter(|app| app.check.is_served());
        Vec::from_iter(apps.map(|app| app.check.name.to_string()))
    };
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

/// Those that the running daemon lacks, that get other settings, or whose test an earlier run has not finished.
fn untested_alerts(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
    let is_tested = |handler: &delivery::Config| {
        let mut running = facts.status.iter().flat_map(|status| &status.handlers);
        let mut installed = old.iter().flat_map(|config| &config.agent.handlers);
        running.any(|known| *known.name == *handler.name)
            && installed.any(|known| known.run == handler.run && known.env == handler.env)
            && facts.untested_alerts.iter().all(|name| **name != *handler.name)
    };
    let is_shipped = |handler: &delivery::Config| {
        handler.mode == Mode::Event && ["mail", "webhook"].contains(&providers::name(handler))
    };

    let handlers = new.agent.handlers.iter().filter(|handler| is_shipped(handler) && !is_tested(handler));
    handlers.map(|handler| handler.name.to_string()).collect()
}
