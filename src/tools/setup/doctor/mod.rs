//! `doctor`: tries everything that a failover needs, and changes nothing. It works with or without a daemon.

mod address;
mod aliases;
mod circumstances;
mod copies;
mod handlers;
mod host;
mod names;
pub mod pages;
mod ports;
mod protections;
mod report;
mod verify;

use core::time::Duration;
use std::ffi::OsString;
use std::path::Path;

use super::check_config;
use crate::check;
use crate::check::attempt::Outcome;
use crate::check::version::{self, Reading};
use crate::config::Config;
use crate::driver::blocking;
use crate::driver::disk::files::{self, LoadErrorKind};
use crate::tools::standby::awaits_first_copy;
use crate::tools::visit::PublishedFolder;
use crate::tools::web::WebCheckup;
use circumstances::Circumstances;
use handlers::DryRunOptions;
use ports::PeerState;
pub use report::{DoctorFinding, DoctorVerdict, Test};
use report::{DoctorReport, FAILURES_MAX};

/// The internal command `__try-handler FILE NAME`, with which `install` tests one handler of a staged file. A handler
/// for alerts sends a real message.
pub const TRY_HANDLER: &str = "__try-handler";
const WITNESS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq)]
pub struct DoctorOptions {
    /// The user that the daemon will run as. By default it is looked up.
    pub user: Option<String>,
    /// Set by `scripts/deploy` to test a file that is not installed yet. `FILE.new` then stands in for each file of
    /// secrets, and all other servers must be listening.
    pub is_staged: bool,
    /// Set by `--listen`: `doctor` tests nothing, and only answers at the gossip port.
    pub listens: bool,
}

/// Prints one line for each thing that was tried. Returns the exit code.
pub fn doctor(path: &Path, options: &DoctorOptions, json: bool) -> u8 {
    if options.listens {
        return ports::listen(path, options.is_staged);
    }
    let mut report = DoctorReport::new(json);
    let circumstances = Circumstances::from_environment();
    let peers = match options.is_staged {
        false => PeerState::Installed,
        true if circumstances.is_alone => PeerState::Unknown,
        true => PeerState::Listening,
    };
    // deploy tests the relay and the hand-over by itself, once it has written them.
    let web = if options.is_staged { None } else { Some(WebCheckup::prepare()) };
    // The supervisor's files may be readable only by root.
    if let Some(user) = host::become_user(&mut report, path, options.user.as_deref())
        && let Some(config) = file(&mut report, path, options.is_staged, &user, &circumstances)
    {
        host::rights(&mut report, &config, &user);
        address::own(&mut report, path, &config, options.is_staged);
        copies::test(&mut report, path, &config, options.is_staged);
        let passed = checks(&mut report, &config, &circumstances.broken_apps);
        pages::all(&mut report, &config, &passed);
        names::all(&mut report, &config, &passed, options.is_staged);
        // How many servers make their dry runs at once and share the provider's rate limit. Under deploy, all do.
        let servers = if peers == PeerState::Listening { config.servers.len().max(1) } else { 1 };
        let absent_nodes = &circumstances.absent_nodes;
        handlers::dry_runs(&mut report, &config, DryRunOptions { servers, sends: false, absent_nodes });
        handlers::name_servers(&mut report, &config, options.is_staged);
        handlers::limits(&mut report, &config);
        witnesses(&mut report, &config);
        ports::peers(&mut report, &config, peers);
        verify::others(&mut report, &config);
        if let Some(web) = web {
            web.run(&mut report, path, &config);
            protections::missing(&mut report, path, &config);
        }
    }
    report.finish()
}

pub fn try_handler(mut args: impl Iterator<Item = OsString>) -> u8 {
    let [path, name] = [args.next(), args.next()].map(Option::unwrap_or_default);
    let mut report = DoctorReport::new(true);
    match files::load_staged(path.as_ref()) {
        Ok((mut config, _)) => {
            config.agent.handlers.retain(|handler| name == *handler.name);
            let absent_nodes = &Circumstances::from_environment().absent_nodes;
            handlers::dry_runs(&mut report, &config, DryRunOptions { servers: 1, sends: true, absent_nodes });
        }
        Err(error) => report.fail(&error.text(""), ""),
    }
    report.finish()
}

/// Loads the configuration, and reports its problems and warnings. Returns `None` if the tests cannot go on.
fn file(
    report: &mut DoctorReport,
    path: &Path,
    is_staged: bool,
    user: &str,
    circumstances: &Circumstances,
) -> Option<Config> {
    report.begin(Test::File, "");
    let loaded = if is_staged { files::load_staged(path) } else { files::load_parts(path) };
    let (mut config, programs) = match loaded.map_err(|error| error.kind) {
        Ok(loaded) => loaded,
        Err(kind) => {
            let texts = match kind {
                LoadErrorKind::Unreadable(why) => vec![format!("{}: {why}", path.display())],
                LoadErrorKind::Problems(problems) => problems.iter().map(ToString::to_string).collect(),
            };
            let advice = match user {
                "root" => "Correct that.".into(),
                _ => format!(
                    "Correct that. picored runs as {user}, who must be able to read each of its files."
                ),
            };
            texts.iter().for_each(|text| report.fail(text.trim(), &advice));
            return None;
        }
    };
    if let Some(unlisted) = config.unlisted.take() {
        report.fail(&format!("\"nodes\" {}", unlisted.text), "");
        return None;
    }
    report.ok(&format!("{}, for the node {}", path.display(), config.agent.membership.node));
    programs.iter().flatten().for_each(|problem| report.fail(problem.to_string().trim(), ""));
    if let Some(folder) = &circumstances.install_folder {
        host::install_folder(report, &config, folder);
    }
    check_config::add_notes(&mut config, path);
    config.notes.iter().for_each(|note| report.note(note.to_string().trim()));
    Some(config)
}

/// Runs each app's checks. Returns the apps that had no failure.
fn checks<'a>(
    report: &mut DoctorReport,
    config: &'a Config,
    broken_apps: &[String],
) -> Vec<&'a check::Config> {
    let mut still_broken = 0;
    let mut passed = Vec::new();
    for app in &config.agent.apps {
        let failures_before = report.failures;
        report.begin(Test::Check, &app.check.name);
        if awaits_first_copy(config, &app.check.name) {
            report.note("not tried, because its data has not been copied yet");
            continue;
        }
        if broken_apps.iter().any(|name| **name == *app.check.name) {
            if is_repaired(report, &app.check, still_broken) {
                passed.push(&app.check);
            } else {
                still_broken += 1;
            }
            continue;
        }

        let to_try = if report.failures < FAILURES_MAX { &app.check.checks[..] } else { &[] };
        for check in to_try {
            let outcome = blocking::attempt(&check.target, check.timeout);
            let text = format!("{}: {}", check.target, outcome.text());
            match outcome.passed() {
                true => report.ok(&text),
                false => report.fail(&text, advice_for(&outcome)),
            }
        }
        if report.failures == failures_before {
            read_version(report, &app.check);
            passed.push(&app.check);
        }
    }
    passed
}

fn advice_for(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Closed(_) => "Start the web server or the app, and let it listen there.",
        Outcome::Mismatch(..) => "Look at the page. If it is fine, correct the check.",
        Outcome::Wrong(_) => "Repair the app, or check a page that answers 2xx without a redirect.",
        _ => "Correct that. Until then, this server would not be published.",
    }
}

/// Reports the app's version. An unreadable one is only a note, because it stops no failover and the next release may
/// bring the file.
fn read_version(report: &mut DoctorReport, app: &check::Config) {
    let Some(target) = &app.version else { return };

    let outcome = blocking::attempt(target, version::TIMEOUT);
    if Reading::of(&outcome) == Reading::Unreadable {
        report
            .note(&format!("cannot read \"version\", so an old copy would go unnoticed: {}", outcome.text()));
    } else if let Some(id) = PublishedFolder::of(app).and_then(|folder| folder.current()) {
        report.ok(&format!("release {id}"));
    } else {
        report.ok(outcome.text());
    }
}

/// Tests an app that was broken before the deploy, so a failure is only a note. `failed` is the number of such apps
/// that have failed so far.
fn is_repaired(report: &DoctorReport, app: &check::Config, failed: usize) -> bool {
    if failed >= FAILURES_MAX {
        report.note("not tried, because it was broken before");
        return false;
    }

    for check in &app.checks {
        let outcome = blocking::attempt(&check.target, check.timeout);
        let text = format!("{}: {}", check.target, outcome.text());
        if !outcome.passed() {
            report.note(&text);
            return false;
        }
        report.ok(&text);
    }
    true
}

/// Tries each witness. One that does not answer is a failure only if fewer than `witness_min` answer.
fn witnesses(report: &mut DoctorReport, config: &Config) {
    report.begin(Test::Witness, "");
    let safety = &config.agent.safety;
    let outcomes: Vec<_> =
        safety.witness.iter().map(|it| (it, blocking::attempt(it, WITNESS_TIMEOUT))).collect();
    let are_enough = outcomes.iter().filter(|(_, outcome)| outcome.passed()).count() >= safety.witness_min;
    for (target, outcome) in &outcomes {
        let text = format!("{target}: {}", outcome.text());
        match (outcome.passed(), are_enough) {
            (true, _) => report.ok(&text),
            (false, true) => report.note(&text),
            (false, false) => report.fail(&text,
                "Left alone, this server could change nothing. Allow the connection, or name another endpoint in \
                 \"safety.witness\".",
            ),
        }
    }
}
