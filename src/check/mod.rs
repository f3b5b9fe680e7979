//! Runs the health checks of the local apps. An [`App`] asks the driver for attempts with an [`Action`], is told their
//! outcomes, and derives its [`Findings`] from them. They depend only on this server.
//!
//! - Settings: `config` has them, and `reconfigure` applies new ones.
//! - One check: [`schedule`] times its runs and counts its results, with the help of `score`, `trouble`, `latency` and
//!   `loss`.
//! - One attempt: [`attempt`] has its target and outcome. [`http`], [`https`] and [`redirect`] make the requests.
//! - The app: `combine` joins the checks' results into [`Findings`], and `grace` excuses failures during a start.
//! - Earlier runs: `steering` is for the safety rules, and `listener` notices a closed or stuck socket.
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
pub use findings::{Findings, Strain, Trend};
use names::Names;
use schedule::Schedule;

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
    /// What the checks' results amount to, as of the last change.
    findings: Findings,
    /// For how long the app has failed its visitors, for the history of uptime.
    failed_time: FailedTime,

    /// The tests of the certificates for the site's DNS names.
    names: Names,
    /// Reads which release of the site this server has.
    version: version::VersionReader,
}

impl App {
    pub fn new(config: Config, rng: &mut Rng, now: Instant) -> Self {
        let mut app = Self::default();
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
        self.update_findings(now);
    }

    /// Handles the end of an attempt. `check` is the number from [`Action::Start`]. The outcome of an aborted attempt
    /// is ignored.
    pub fn handle_attempt(&mut self, now: Instant, check: usize, outcome: Outcome) {
        if check == NAME_TEST {
            return self.names.handle_result(now, &outcome);
        }
        if check == VERSION_READING {
            return self.handle_version(now, &outcome);
        }

        let is_late_request = check >= LATE_REQUEST;
        let number = check % LATE_REQUEST;
        let failures_count = self.failures_count(now);
        self.retired.retain(|retired| retired.number != check);
        if let Some(index) = self.checks.iter().position(|known| known.number == number) {
            let outcome = self.checks[index].schedule.interpret(outcome);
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
            if is_late_request {
                check.schedule.handle_late_report(now, &outcome, failures_count);
            } else {
                check.schedule.handle_report(now, outcome, failures_count);
            }
        }
        self.update_findings(now);
    }

    /// Since when a check has wanted to send a request for a late answer. The node limits how many are open.
    pub fn wants_late_request_since(&self) -> Option<Instant> {
        earliest(self.checks().map(|check| check.late.wanted_since()))
    }

    /// How many requests wait for a late answer.
    pub fn late_requests(&self) -> usize {
        self.checks().filter(|check| check.late.has_place()).count()
    }

    /// Starts the request that has been wanted for longest.
    pub fn start_late_request(&mut self, now: Instant) {
        let wanting = self.checks.iter_mut().filter(|check| check.schedule.late.wanted_since().is_some());
        if let Some(check) = wanting.min_by_key(|check| check.schedule.late.wanted_since()) {
            let step = check.schedule.start_late_request(now);
            self.actions.push_back(check.action(step));
        }
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        let action = self.actions.pop_front();
        // Every app has this queue, and it is nearly always empty.
        self.actions.shrink_to_fit();
        action
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let checks = self.checks.iter().chain(&self.retired).map(|check| Some(check.schedule.next_event()));
        earliest(checks.chain([self.strain_until()]))
    }

    pub fn config(&self) -> &Config {
        &self.config
    }
    /// Whether this node serves the app. If not, its state is unknown.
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
/// Is added to a check's number in the actions of its request for a late answer.
const LATE_REQUEST: usize = 1 << 30;
/// The check number in the actions that read the app's version.
const VERSION_READING: usize = usize::MAX - 1;

#[cfg(test)]
pub(crate) mod tests;
