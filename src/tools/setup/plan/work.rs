//! The part of the plan that says what to do on one server.
//!
//! It compares the new files with the server's `facts`, which tell what is installed and running there. `facts.status` is
//! `None` if no daemon answers. A *supervisor* is what starts picored and restarts it, such as systemd or cron. The `digest`
//! is the checksum of the archive that deploy brings, and is empty for `install`. `facts.release` is the digest of the
//! archive that is installed, and has nothing to do with [`Work::release`], which counts the releases of the sites.

use serde::Serialize;
use serde_json::Value;

use super::changes;
use super::request::{PlanOptions, Surveyed};
use crate::config::Config;
use crate::delivery::{self, Mode};
use crate::encoding::json::{members, objects};
use crate::tools::host::file::Files;
use crate::tools::lookup::providers;
use crate::tools::setup::facts::{CONFIG, Facts, LastRun, predates, settings_in};

objects! {
    #[derive(Serialize)]
    pub struct Work {
        pub name: String,
        /// Why this server cannot be set up.
        pub obstacle: Option<String>,
        /// The steps, for the operator. There are none if the server is up to date.
        pub lines: Vec<String>,
        /// The settings that change, for the operator.
        pub settings: Vec<String>,
        pub files: Files,
        /// The folder whose `bin` has, or will have, the program.
        pub prefix: String,
        /// The installer's shell function with its arguments. It is empty if nothing needs to be installed.
        pub installer: Vec<String>,
        /// The kind of supervisor to set up, or empty.
        pub supervisor: String,
        /// The folder of the status page, or empty.
        pub page_folder: String,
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
        /// The handler runs that take retired addresses out of the DNS names that the new file no longer has.
        pub last_runs: Vec<LastRun>,
    }
}

impl Work {
    pub fn of(server: &Surveyed, files: Files, config: &Config, options: &PlanOptions, release: u64) -> Self {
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
            release: if has_no_number { Some(release) } else { None },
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

    /// The work for a server that leaves the cluster.
    pub fn of_leaving(server: &Surveyed) -> Self {
        Self {
            name: server.name.clone(),
            prefix: prefix(&server.facts, &PlanOptions::default()),
            ..Self::default()
        }
    }

    pub fn program(&self) -> String {
        format!("{}/bin/picored", self.prefix)
    }

    /// Decides whether the program must be installed or upgraded, and fills in `installer`.
    fn plan_program(&mut self, Surveyed { facts, digest, .. }: &Surveyed, options: &PlanOptions) {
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

        // A matching digest covers the program and the shipped handlers. Without a digest only the programs were compared,
        // so the installer runs anyway.
        if differs || digest.is_empty() || self.supervisor == "cron" {
            let mut call =
                if digest.is_empty() { vec!["run_installer"] } else { vec!["install_release", digest] };
            let prefix = format!("{}/", self.prefix);
            call.extend([&self.supervisor, "--prefix", &prefix]);
            if !options.user.is_empty() {
                call.extend(["--user", &options.user]);
            }
            self.installer = call.into_iter().map(String::from).collect();
        }
    }

    fn add_lines(&mut self, facts: &Facts) {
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

/// The kind of supervisor to set up. It is empty if the server already has one, or if `no_cron` leaves that to the
/// operator.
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
        // With --no-cron and no running daemon, the set-up does not start picored. If it comes up anyway, that shows that
        // the operator's own supervisor works.
        None if no_cron && facts.status.is_none() => Ok(String::new()),
        None if facts.is_package => Err("nothing would start picored: cron does not have the package's line".into()),
        None => Err("nothing would start picored after a crash or a reboot: cron is not running, nor is systemd, runit, \
                     s6 or OpenRC. Install and start cron"
            .into()),
    }
}

/// Fails if picored is installed as a package, and this run would install a second program beside it.
pub fn refuse_other_program(facts: &Facts, options: &PlanOptions) -> Result<(), String> {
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

fn prefix(facts: &Facts, options: &PlanOptions) -> String {
    let named = Some(&*options.prefix).filter(|prefix| !prefix.is_empty());
    let prefix = named.or(facts.program.strip_suffix("/bin/picored")).unwrap_or("/usr/local");
    prefix.trim_end_matches('/').into()
}

fn has_outside_off(settings: &Value) -> bool {
    let is_off =
        |app: &Value| app["outside"].as_str().is_some_and(|word| word.trim().eq_ignore_ascii_case("off"));
    members(&settings["apps"]).any(|(_, app)| is_off(app))
}

/// The apps that the server does not serve yet. A running daemon is believed rather than the installed file, which may
/// have been edited in place.
fn new_apps(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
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

/// The shipped handlers for alerts that need a test: those that the running daemon lacks, that get other settings, or
/// whose test an earlier run has not finished.
fn untested_alerts(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
    let handlers = new.agent.handlers.iter();
    let handlers =
        handlers.filter(|handler| is_shipped_for_alerts(handler) && !is_tested(handler, facts, old));
    handlers.map(|handler| handler.name.to_string()).collect()
}

fn is_shipped_for_alerts(handler: &delivery::Config) -> bool {
    handler.mode == Mode::Event && ["mail", "webhook"].contains(&providers::name(handler))
}

/// Whether the daemon already runs this handler with the same settings, and no test of it is outstanding.
fn is_tested(handler: &delivery::Config, facts: &Facts, old: Option<&Config>) -> bool {
    let mut running = facts.status.iter().flat_map(|status| &status.handlers);
    let mut installed = old.iter().flat_map(|config| &config.agent.handlers);
    running.any(|known| *known.name == *handler.name)
        && installed.any(|known| known.run == handler.run && known.env == handler.env)
        && facts.untested_alerts.iter().all(|name| **name != *handler.name)
}

/// The names of the apps that this server serves.
fn served(config: &Config) -> Vec<String> {
    let apps = config.agent.apps.iter().filter(|app| app.check.is_served());
    apps.map(|app| app.check.name.to_string()).collect()
}
