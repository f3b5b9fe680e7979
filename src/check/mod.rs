//! Runs the health checks of the local apps. An [`App`] asks the driver for attempts with an [`Action`], is told their
//! outcomes, and derives the app's state from them. This file has that exchange.
//!
//! - Settings: `config` has them, and `reconfigure` applies new ones.
//! - One check: [`schedule`] times its runs and counts its results, with the help of `score`, `trouble`, `latency` and
//!   `loss`.
//! - One attempt: [`attempt`] has its target and outcome. [`http`], [`https`] and [`redirect`] make the requests.
//! - The app's state: `combine` joins the checks' results into [`Findings`], and `state` derives the reported state. `hold`
//!   delays a return to up, and `grace` excuses failures during a start.
//! - Influence from outside: `steering` is for the safety rules, and `listener` notices a closed or stuck socket early.
//! - Further tests: [`version`] reads the site's release. [`names`] and `certificates` test its certificates.
//! - Reports: `summary`, [`cause`] and `failed_time`.

mod app_check;
pub mod attempt;
pub mod cause;
mod certificates;
mod combine;
mod config;
mod failed_time;
mod findings;
mod grace;
mod hold;
pub mod http;
pub mod https;
mod latency;
mod listener;
mod loss;
pub mod names;
mod reconfigure;
pub mod redirect;
pub mod schedule;
mod score;
mod state;
mod steering;
mod summary;
mod trouble;
pub mod version;

use core::time::Duration;
use std::collections::VecDeque;

use crate::encoding::names::names;
use crate::rng::Rng;
use crate::time::{Instant, earliest};
use app_check::AppCheck;
use attempt::{Outcome, Target};
pub use config::{CheckConfig, Config};
use failed_time::FailedTime;
pub use findings::{Findings, Held, Strain, Trend};
use hold::Hold;
use names::Names;
use schedule::Schedule;
use state::Forced;

names! {
    /// The state of an app on one node, as its gossip tag reports it.
    #[derive(Default, PartialOrd, Ord)]
    pub enum AppState {
        #[default]
        Unknown = "unknown",
        Up = "up",
        Down = "down",
        Maint = "maint",
    }
}

/// A task for the driver.
///
/// Checks are numbered from 0. A reconfiguration never reuses a number, so a late report cannot reach the
/// wrong check.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Make one attempt, and call [`App::handle_attempt`] with its outcome.
    Start { check: usize, target: Target, timeout: Duration },
    /// Close the connection, or send TERM to the process group.
    Abort { check: usize },
    /// Send KILL to the process group.
    Kill { check: usize },
}

/// A local app. It is up if all its checks are up, down if any is down, and otherwise unknown.
#[derive(Default)]
pub struct App {
    config: Config,
    /// One for each check of the configuration, in its order.
    checks: Vec<AppCheck>,
    /// Checks that a reload has removed, and whose programs have not exited yet.
    retired: Vec<AppCheck>,
    /// The number that the next new check gets.
    next_number: usize,
    actions: VecDeque<Action>,

    /// Failures do not count before this time, because the app may still be starting.
    grace_until: Instant,
    /// Whether a check passes although its page lacks the expected text. The agent sets this while no server of the
    /// site has the text.
    ignores_text: bool,
    /// What the checks' results amount to, as of the last change.
    findings: Findings,
    /// Keeps a recovered app down until it has been stable for a while.
    hold: Hold,
    /// The state that the operator has set, if any.
    forced: Option<Forced>,
    /// The reported state. [`App::update_state`] maintains it.
    state: AppState,
    /// When `state` last changed.
    since: Instant,
    /// The text that [`App::failure`] returns.
    failure: Option<Box<str>>,
    /// For how long the app has failed its visitors, for the history of uptime.
    failed_time: FailedTime,

    /// The tests of the certificates for the site's DNS names.
    names: Names,
    /// Reads which release of the site this server has.
    version: version::VersionReader,
}

impl App {
    pub fn new(config: Config, rng: &mut Rng, now: Instant) -> Self {
        let mut app = Self { since: now, ..Self::default() };
        app.reconfigure(config, rng, now);
        app
    }

    /// Starts the runs that are due, and ends those that are overdue.
    pub fn handle_timeout(&mut self, now: Instant) {
        let failures_count = self.failures_count(now);
        for check in &mut self.checks {
            while let Some(step) = check.schedule.handle_timeout(now, failures_count) {
                self.actions.push_back(check.action(step));
            }
        }
        for check in &mut self.retired {
            // A removed check only waits for its program to exit, so its failures do not count (`false`).
            if let Some(step) = check.schedule.handle_timeout(now, false) {
                self.actions.push_back(check.action(step));
            }
        }
        self.update_state(now);
    }

    /// Handles the end of an attempt. `check` is the number from [`Action::Start`]. The outcome of an aborted attempt
    /// is ignored.
    pub fn handle_attempt(&mut self, now: Instant, check: usize, mut outcome: Outcome) {
        if check == NAME_TEST {
            return self.names.handle_result(now, &outcome);
        }
        if check == VERSION_READING {
            return self.handle_version(now, &outcome);
        }

        if self.ignores_text {
            outcome = outcome.ignoring_text();
        }

        let failures_count = self.failures_count(now);
        self.retired.retain(|retired| retired.number != check);
        if let Some(index) = self.checks.iter().position(|known| known.number == check) {
            self.checks[index].remember_redirect(&outcome);
            // A success shows that the web server runs, so this is the moment for the further tests. The release is
            // only read after the app's first check.
            if outcome.passed() {
                self.test_names(now, index, outcome.remarks());
            }
            if outcome.passed() && index == 0 {
                self.read_version(now);
            }

            let check = &mut self.checks[index];
            check.certificate = outcome.remarks().certificate.or(check.certificate);
            check.schedule.handle_report(now, outcome, failures_count);
        }
        self.update_state(now);
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        let action = self.actions.pop_front();
        // Every app has this queue, and it is nearly always empty.
        self.actions.shrink_to_fit();
        action
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        // Besides the checks, three things end by time: the hold, an operator's override, and the time for which a
        // failing app counts as strained rather than broken.
        let checks = self.checks.iter().chain(&self.retired).map(|AppCheck { schedule, .. }| {
            let step_at = schedule.next_deadline();
            Some(schedule.end_of_pace().map_or(step_at, |end| end.min(step_at)))
        });
        earliest(checks.chain([self.hold.next_deadline(), self.forced_until(), self.strain_until()]))
    }

    pub fn config(&self) -> &Config {
        &self.config
    }
    /// Whether this node serves the app. If not, [`App::state`] is unknown.
    pub fn has_instance(&self) -> bool {
        self.config.is_served()
    }
    /// Whether all attempts have ended, so that a removed app can be dropped.
    pub fn is_idle(&self) -> bool {
        self.retired.is_empty() && self.checks.iter().all(|check| check.schedule.is_idle())
    }

    pub fn checks(&self) -> impl Iterator<Item = &Schedule> {
        self.checks.iter().map(|check| &check.schedule)
    }
}

/// The check number in the actions that test the certificate of one of the site's names.
const NAME_TEST: usize = usize::MAX;
/// The check number in the actions that read the app's version.
const VERSION_READING: usize = usize::MAX - 1;

#[cfg(test)]
pub(crate) mod tests;
