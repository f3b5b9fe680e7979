//! Runs the health checks of the local apps. An [`App`] asks the driver for attempts with an [`Action`], is told their
//! outcomes, and derives its [`Findings`] from them. They depend only on this server.
//!
//! - Settings: `config`.
//! - One check: [`schedule`] times its runs and counts its results, with the help of `score`, `trouble`, `latency` and
//!   `loss`. `listener` notices a closed or stuck socket early.
//! - One attempt: [`attempt`] has its target and outcome. [`http`], [`https`] and [`redirect`] make the requests.
//! - Further tests: [`version`] reads the site's release, and [`names`] tests its certificates.
//! - Reports: `summary` and [`cause`].

mod app_check;
pub mod attempt;
pub mod cause;
mod config;
mod findings;
pub mod http;
pub mod https;
mod latency;
mod listener;
mod loss;
pub mod names;
pub mod redirect;
pub mod schedule;
mod score;
mod summary;
mod trouble;
pub mod version;

use core::time::Duration;
use std::collections::VecDeque;

use crate::encoding::names::names;
use crate::limits::CHECKS_MAX;
use crate::rng::Rng;
use crate::time::{Instant, earliest};
use app_check::AppCheck;
use attempt::{Outcome, Target};
use names::Names;
use schedule::Schedule;
use trouble::TroubleLevel;
use version::Reading;

pub use config::{CheckConfig, Config};
pub use findings::{Findings, Strain, Trend};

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

/// Combines the results of an app's checks into one state and one set of [`Findings`], whose fields say what each means.
impl App {
    /// The checks' combined state: down if any is down, and up if all are up. Otherwise it is unknown, as it is if a
    /// check cannot be started, or if this node does not serve the app.
    fn state_of_checks(&self) -> AppState {
        let any = |state| self.checks.iter().any(|check| check.schedule.state() == state);
        if any(AppState::Down) {
            AppState::Down
        } else if any(AppState::Unknown) || self.has_untried_check() || !self.has_instance() {
            AppState::Unknown
        } else {
            AppState::Up
        }
    }

    /// Brings the findings up to date. Every change must call this.
    fn update_findings(&mut self, now: Instant) {
        self.collect_failed_time(now);
        self.findings = self.examine(now);
        if self.findings.state == AppState::Up && self.findings.unexpected.is_none() {
            self.grace_until = self.grace_until.min(now);
        }
        if self.is_out_as_flaky() {
            self.findings.state = AppState::Down;
        }
    }

    fn examine(&self, now: Instant) -> Findings {
        // The worst level among the checks. `Steady` is the lowest, and means at most one plain outage.
        let level = self.checks().map(|check| check.score().level()).max().unwrap_or_default();
        let still_answers = self.checks_not_up().all(|check| check.score().still_answers(now));
        let is_down = self.state_of_checks() == AppState::Down;
        let trend = self.checks().map(|check| check.score().trend(now, check.state())).max();

        Findings {
            state: self.state_of_checks(),
            still_answers,
            is_strained: still_answers && level > TroubleLevel::Steady,
            is_slow: still_answers && self.checks().any(|check| check.score().is_slow()),
            is_flaky: still_answers && level == TroubleLevel::Flaky,
            has_trouble: self.checks().any(|check| check.score().trouble().is_some()),
            // `has_failed_by_answer` looks at a check's last failure, even if the check has passed since.
            gives_errors: is_down && self.checks_not_up().all(Schedule::has_failed_by_answer),
            answers_wrongly: self.checks().any(Schedule::answers_wrongly),
            unexpected: self.checks().filter_map(Schedule::unexpected).max(),
            is_last_unexpected: self.unexpected_answer().is_some(),
            is_closed: self.checks_not_up().any(found_port_closed),
            has_just_failed: self.has_just_failed(),
            is_overdue: self.checks().any(Schedule::is_overdue),
            was_busy: self.checks().any(Schedule::was_busy),
            is_busy: self.checks().any(Schedule::is_busy),
            trend: trend.unwrap_or_default(),
        }
    }

    /// The findings as of the last change.
    pub fn findings(&self) -> Findings {
        self.findings
    }

    /// Whether the latest run of any check has failed. This includes a failure during `grace`, the time after a start
    /// in which failures do not count towards the state.
    fn has_just_failed(&self) -> bool {
        self.checks().filter_map(Schedule::last).any(|(_, outcome)| outcome.was_tried() && !outcome.passed())
    }

    /// Describes the usual, unexpected answer, if the latest run of a check has got it.
    pub fn unexpected_answer(&self) -> Option<&str> {
        let mut outcomes = self.checks().filter_map(Schedule::last).map(|(_, outcome)| outcome);
        outcomes.find(|outcome| outcome.remarks().unexpected.is_some()).map(Outcome::text)
    }

    /// Whether the app is flaky, and the setting `flaky` says that it counts as down for that.
    pub fn is_out_as_flaky(&self) -> bool {
        self.findings.is_flaky && self.config.removes_flaky
    }

    /// Whether this machine lacks the resources to start one of the checks.
    pub fn has_untried_check(&self) -> bool {
        self.checks.iter().any(|check| check.schedule.is_untried())
    }

    /// When an app under strain will count as broken, unless it gives another correct response before.
    fn strain_until(&self) -> Option<Instant> {
        if !self.findings.still_answers || !self.findings.has_trouble {
            return None;
        }
        earliest(self.checks_not_up().map(|check| check.score().answers_until()))
    }

    fn checks_not_up(&self) -> impl Iterator<Item = &Schedule> {
        self.checks().filter(|check| check.state() != AppState::Up)
    }
}

fn found_port_closed(check: &Schedule) -> bool {
    matches!(check.last(), Some((_, Outcome::Closed(_))))
}

/// *Grace* is the time after a start or a reload in which an app's failures do not count, because the app may still be
/// starting. It ends early once the app is up. If only picored has restarted, the agent may end it at once.
impl App {
    pub fn begin_grace(&mut self, now: Instant) {
        self.grace_until = now + self.config.grace;
    }

    pub fn end_grace(&mut self, now: Instant) {
        self.grace_until = now;
    }

    pub fn grace_until(&self) -> Instant {
        self.grace_until
    }

    /// Whether `grace` is over, so that failures count.
    pub fn failures_count(&self, now: Instant) -> bool {
        now >= self.grace_until
    }

    /// Carries a known strain over to checks that have no results yet, after a restart of picored or a reload.
    /// Otherwise an overloaded app would look as if it had never failed. This also ends the grace.
    pub fn resume(&mut self, now: Instant, strain: Strain) {
        // A check has only two levels of strain: `Flaky` if it fails too large a share of its runs, and else
        // `Suspected`.
        let level = if strain == Strain::Flaky { TroubleLevel::Flaky } else { TroubleLevel::Suspected };
        for check in &mut self.checks {
            check.schedule.resume(now, level);
        }

        self.end_grace(now);
        self.update_findings(now);
    }
}

/// How late the event loop may wake up without disturbing a run. A run takes about four wake-ups, which together must stay
/// below the 0.5 s that make it slow.
const LATENESS_MAX: Duration = Duration::from_millis(100);

/// The ways in which the safety rules and the operator's commands steer an app's checks. The rules know the rest of the site,
/// and may ask for a run sooner. They never change what a run finds.
impl App {
    /// Sets whether the checks run every `fastinter`, because another server shows a change that may affect this one
    /// too.
    pub fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        for check in &mut self.checks {
            check.schedule.set_hurried(now, is_hurried);
        }
    }

    /// Sets whether the checks look out for a hang, because the hand-over could then begin before one has timed out.
    pub fn set_watched(&mut self, is_watched: bool) {
        for check in &mut self.checks {
            check.schedule.set_watched(is_watched);
        }
    }

    /// Reports that the event loop has woken up `late`. If that is much, the time of the current runs is partly this
    /// node's own wait for the CPU, and says nothing about the app.
    pub fn handle_lateness(&mut self, now: Instant, late: Duration) {
        if late > LATENESS_MAX {
            for check in &mut self.checks {
                check.schedule.handle_late_loop(now);
            }
        }
    }

    /// Brings the next run of each check forward to `time`.
    pub fn run_checks_by(&mut self, time: Instant) {
        for check in &mut self.checks {
            check.schedule.run_by(time);
        }
    }

    /// Repeats at once each check that is down because of a wrong status or body. A repair is then noticed without
    /// waiting for the check's interval.
    pub fn repeat_wrong_checks(&mut self, now: Instant) {
        for check in &mut self.checks {
            check.schedule.repeat_if_wrong(now);
        }
    }

    /// Sets whether the app is in maintenance. Failures do not add to the score then.
    pub fn set_in_maintenance(&mut self, is_in_maintenance: bool) {
        for check in &mut self.checks {
            check.schedule.is_in_maintenance = is_in_maintenance;
        }
    }

    /// Forgets earlier failures, because the operator's command in a turn, such as a release, may have repaired the
    /// app. `is_tested` says that the checks have passed since that command.
    pub fn forget_failures(&mut self, now: Instant, is_tested: bool) {
        for check in &mut self.checks {
            check.schedule.forget_score(is_tested);
        }
        self.update_findings(now);
    }
}

/// Applies an app's configuration, at the start and at each reload. A check is recognized by its target, so a change of its
/// interval alone keeps its results. A removed check is aborted, and stays *retired* until its program has exited.
impl App {
    /// Applies a new configuration. This also restarts `grace`, the time in which failures do not count.
    ///
    /// A check with an unchanged target keeps its counters and its current run. Removed checks are aborted.
    /// Returns whether any check has stayed.
    pub fn reconfigure(&mut self, config: Config, rng: &mut Rng, now: Instant) -> bool {
        let has_kept_any = self.replace_checks(&config.checks, rng, now);
        self.names.reconfigure(now, &config.names_to_test());
        // `version` is the file or page that tells the site's release. If it has changed, stop reading the old one, and
        // forget its result.
        if config.version != self.config.version {
            self.abort_reading();
            self.version.last = if config.version.is_some() { Reading::Pending } else { Reading::Unused };
        }

        self.config = config;
        self.begin_grace(now);
        self.update_findings(now);
        has_kept_any
    }

    /// Makes `self.checks` match `configs`. It reuses the checks whose target is unchanged, and retires the others.
    fn replace_checks(&mut self, configs: &[CheckConfig], rng: &mut Rng, now: Instant) -> bool {
        let mut old = core::mem::replace(&mut self.checks, Vec::with_capacity(configs.len()));
        let old_count = old.len();

        for config in configs {
            let mut check = match take_same_check(&mut old, config) {
                Some(check) => check,
                None => self.added_check(config, rng, now),
            };
            check.schedule.reconfigure(config, now);
            self.checks.push(check);
        }

        let has_kept_any = old.len() < old_count;
        self.retire(old, now);
        has_kept_any
    }

    /// A check without results, for a target that the last configuration did not have.
    fn added_check(&mut self, config: &CheckConfig, rng: &mut Rng, now: Instant) -> AppCheck {
        // If an earlier reload has removed this same check, its program may still be running. Take that check back
        // without its results, so that the next run waits for the program to exit.
        if let Some(mut retired) = take_same_check(&mut self.retired, config) {
            retired.schedule.forget();
            return retired;
        }

        let number = self.next_number;
        self.next_number += 1;
        AppCheck::new(number, Schedule::new(config, rng, now))
    }

    /// Aborts removed checks and keeps track of those whose programs still have to exit.
    fn retire(&mut self, old: Vec<AppCheck>, now: Instant) {
        for mut check in old {
            for step in [check.schedule.abort(now), check.schedule.drop_late_request()].into_iter().flatten()
            {
                self.actions.push_back(check.action(step));
            }
            if check.schedule.is_ending() {
                self.retired.push(check);
            }
        }
        // Unkillable programs could pile up over many reloads, so stop tracking the oldest.
        let excess = self.retired.len().saturating_sub(CHECKS_MAX);
        self.retired.drain(..excess);
    }
}

/// Removes the first check that has the target of `config`, and returns it.
fn take_same_check(checks: &mut Vec<AppCheck>, config: &CheckConfig) -> Option<AppCheck> {
    let position = checks.iter().position(|check| check.schedule.config().target == config.target)?;
    Some(checks.remove(position))
}

/// The sum of the checks' estimates.
#[derive(Default)]
struct FailedTime {
    total: Duration,
    /// When `total` last grew.
    grew_at: Instant,
}

/// Adds up the time for which an app has failed its visitors, for the history of uptime. Each check estimates that time by
/// itself (`loss.rs`), and the app collects the estimates.
impl App {
    /// The estimated total time for which the app has failed its visitors while its port was open.
    pub fn failed_time(&self) -> Duration {
        self.failed_time.total
    }

    /// Brings the total up to `now` during an outage. Normally the total only grows when a check has a result. This
    /// also adds the time since the last result of each check that keeps failing.
    pub fn count_outage_until(&mut self, now: Instant) {
        for check in &mut self.checks {
            check.schedule.count_outage_until(now);
        }
        self.collect_failed_time(now);
    }

    /// When the failure that the checks see has probably begun.
    pub fn failing_since(&self) -> Option<Instant> {
        earliest(self.checks().map(Schedule::failing_since))
    }

    /// Adds the checks' failed time to the app's. Two checks that fail at the same time count once.
    fn collect_failed_time(&mut self, now: Instant) {
        let is_single = self.checks.len() == 1;
        for check in &mut self.checks {
            let failed = check.schedule.take_failed_time();
            if !failed.is_zero() {
                let FailedTime { total, grew_at } = &mut self.failed_time;
                // With several checks, add no more than the time that has passed since the total last grew. Otherwise
                // two checks would count the same outage twice.
                *total += if is_single { failed } else { failed.min(now.since(*grew_at)) };
                *grew_at = now;
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
