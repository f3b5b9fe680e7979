//! `doctor`'s test of the apps: runs each health check once, and reads each app's version.
//!
//! A failed check is a failure of the test, unless the app was broken before the set-up began. Otherwise one broken site would
//! block every deploy. After [`FAILURES_MAX`] failures no more checks are tried, because each may wait for its timeout.

use super::report::{DoctorReport, FAILURES_MAX, Test};
use crate::check;
use crate::check::attempt::Outcome;
use crate::check::version::{self, Reading};
use crate::config::Config;
use crate::driver::blocking;
use crate::tools::standby::awaits_first_copy;
use crate::tools::visit::PublishedFolder;

/// Runs each app's checks, and returns the apps that had no failure. `broken_apps` are those that were broken before
/// the set-up.
pub fn all<'a>(
    report: &mut DoctorReport,
    config: &'a Config,
    broken_apps: &[String],
) -> Vec<&'a check::Config> {
    let mut still_broken = 0;
    let mut passed = Vec::new();
    for app in config.agent.apps.iter().map(|app| &app.check) {
        report.begin(Test::Check, &app.name);
        let was_broken = broken_apps.iter().any(|name| **name == *app.name);

        if awaits_first_copy(config, &app.name) {
            report.note("not tried, because its data has not been copied yet");
        } else if was_broken {
            if is_repaired(report, app, still_broken) {
                passed.push(app);
            } else {
                still_broken += 1;
            }
        } else if run_checks(report, app) {
            read_version(report, app);
            passed.push(app);
        }
    }
    passed
}

/// Reports the result of each of the app's checks. Returns whether none has failed.
fn run_checks(report: &mut DoctorReport, app: &check::Config) -> bool {
    let failures_before = report.failures;
    let to_try = if failures_before < FAILURES_MAX { &app.checks[..] } else { &[] };
    for check in to_try {
        let outcome = blocking::attempt(&check.target, check.timeout);
        let text = format!("{}: {}", check.target, outcome.text());
        if outcome.passed() {
            report.ok(&text);
        } else {
            report.fail(&text, advice_for(&outcome));
        }
    }
    report.failures == failures_before
}

/// What to tell the operator about a failed check.
fn advice_for(outcome: &Outcome) -> &'static str {
    match outcome {
        // Nothing listens at the port.
        Outcome::Closed(_) => "Start the web server or the app, and let it listen there.",
        // The status is fine, but the page lacks the expected text.
        Outcome::Mismatch(..) => "Look at the page. If it is fine, correct the check.",
        Outcome::Wrong(_) => "Repair the app, or check a page that answers 2xx without a redirect.",
        _ => "Correct that. Until then, this server would not be published.",
    }
}

/// Runs the checks of an app that was broken before the set-up, and returns whether all pass now. A failure is only a
/// note. `failed` is the number of such apps that have failed so far.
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

/// Reads what the app's `version` setting points to, by which picored notices an old copy, and reports it. If it cannot
/// be read, that is only a note: failover works without it, and the next release may bring the missing file.
fn read_version(report: &mut DoctorReport, app: &check::Config) {
    let Some(target) = &app.version else { return };

    let outcome = blocking::attempt(target, version::TIMEOUT);
    if Reading::of(&outcome) == Reading::Unreadable {
        report
            .note(&format!("cannot read \"version\", so an old copy would go unnoticed: {}", outcome.text()));
    } else if let Some(id) = PublishedFolder::of(app).and_then(|folder| folder.current()) {
        // The app is released with `deploy --publish`, which gives each release an ID.
        report.ok(&format!("release {id}"));
    } else {
        report.ok(outcome.text());
    }
}
