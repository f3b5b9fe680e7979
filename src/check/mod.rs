//! Runs the checks of the local apps and combines their results. The checks' states give the *verdict*, here only up, down
//! or unknown. A *flaky* app, which fails too large a share of its checks, may count as down nevertheless. The hold then
//! delays a return to up. Last, an override may *force* the state. *Grace* is the time after a start or reload in which
//! failures do not count. A check is *untried* while this machine lacks the resources to start it.

pub mod attempt;
pub mod cause;
mod findings;
mod hold;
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
pub mod version;

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::encoding::names::names;
use crate::limits::CHECKS_MAX;
use crate::rng::Rng;
use crate::time::{Instant, earliest};
use attempt::{Expiry, HttpTarget, Outcome, Remarks, Target};
pub use findings::{Findings, Held, Strain, Trend};
use hold::Hold;
use listener::Listener;
use names::Names;
use schedule::{Schedule, Step};
use score::TroubleLevel;
use version::Reading;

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

/// The settings of one app.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    pub name: Box<str>,
    pub checks: Vec<CheckConfig>,
    /// This node serves the app although it has no checks.
    pub always_up: bool,
    /// Failures do not count for this long after the start.
    pub grace: Duration,
    /// A returning instance must be stable this long; doubles with each flap within 10 min, to 10 min at most.
    pub hold_up: Duration,
    /// Whether a flaky app counts as down (`"flaky": "remove"`).
    pub removes_flaky: bool,
    /// Whether an overloaded app may stay in DNS (`"overload": "keep"`).
    pub keeps_overloaded: bool,
    pub names: names::Config,
    /// The file or page that tells which copy of the site this server has.
    pub version: Option<Target>,
}

impl Config {
    /// Whether this node serves the app.
    pub fn is_served(&self) -> bool {
        self.always_up || !self.checks.is_empty()
    }

    /// The first check that asks for one of the site's names, with its position. HTTPS goes before HTTP.
    pub fn site_check(&self) -> Option<(usize, &HttpTarget)> {
        let requests = self.checks.iter().enumerate().filter_map(|(index, check)| match &check.target {
            Target::Http(request) if self.names.is_asked_by(request) => Some((index, &**request)),
            _ => None,
        });
        requests.min_by_key(|(_, request)| request.tls.is_none())
    }

    /// The names whose certificates the daemon tests.
    fn names_to_test(&self) -> Vec<&str> {
        let tls = self.site_check().and_then(|(_, request)| request.tls.as_ref());
        if tls.is_some_and(|tls| !tls.any_certificate) { self.names.tested().collect() } else { Vec::new() }
    }

    /// How long the checks must pass until their failures are forgotten.
    pub fn calm_time(&self) -> Duration {
        self.checks.iter().map(score::calm_time).max().unwrap_or_default()
    }

    /// The same app on a node that does not serve it.
    pub fn unserved(&self) -> Self {
        Self { checks: Vec::new(), always_up: false, version: None, ..self.clone() }
    }
}

/// One check.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckConfig {
    pub target: Target,
    pub interval: Duration,
    /// The interval to use while the verdict is about to change.
    pub fastinter: Duration,
    /// The check runs early when a listening socket disappears from this address, or returns to it.
    pub listener: Option<SocketAddr>,
    pub timeout: Duration,
    pub rise: u16,
    pub fall: u16,
    /// Whether an error response that would reach `fall` is retried at once. Only the second result counts then.
    pub confirms_fall: bool,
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
    /// Removed checks whose programs have not exited yet.
    retired: Vec<AppCheck>,
    next_number: usize,
    grace_until: Instant,
    /// Whether a page passes without its expected text. That is so while no server has the text.
    ignores_text: bool,
    hold: Hold,
    findings: Findings,
    names: Names,
    version: version::VersionReader,
    /// The text that [`App::failure`] returns.
    failure: Option<Box<str>>,
    /// For how long the app has failed its visitors, in total.
    failed_time: Duration,
    /// When `failed_time` last grew.
    failed_at: Instant,
    forced: Option<Forced>,
    /// The reported state. [`App::update_state`] maintains it.
    state: AppState,
    since: Instant,
    actions: VecDeque<Action>,
}

struct AppCheck {
    /// Identifies the check in an [`Action`] and in the report of its outcome.
    number: usize,
    schedule: Schedule,
    listener: Listener,
    /// The expiry of the certificate that this check has seen last.
    certificate: Option<Expiry>,
    /// The request that a redirect has led to. It replaces the configured one until it fails.
    redirected: Option<Rc<HttpTarget>>,
}

#[derive(Clone, Copy)]
struct Forced {
    to: AppState,
    until: Option<Instant>,
}

impl App {
    pub fn new(config: Config, rng: &mut Rng, now: Instant) -> Self {
        let mut app = Self { since: now, ..Self::default() };
        app.reconfigure(config, rng, now);
        app
    }

    /// Applies a new configuration and restarts `grace`.
    ///
    /// A check with an unchanged target keeps its counters and its current run. Removed checks are aborted.
    /// The state stays until the new checks have results, or becomes unknown if all checks were replaced.
    pub fn reconfigure(&mut self, config: Config, rng: &mut Rng, now: Instant) {
        let mut old = core::mem::replace(&mut self.checks, Vec::with_capacity(config.checks.len()));
        let mut kept = false;
        for check in &config.checks {
            let same = |known: &AppCheck| known.schedule.config().target == check.target;
            let mut found = if let Some(at) = old.iter().position(same) {
                kept = true;
                old.remove(at)
            } else if let Some(at) = self.retired.iter().position(same) {
                // The old program is still running and must exit before the next run.
                let mut check = self.retired.remove(at);
                check.schedule.forget();
                check
            } else {
                let number = self.next_number;
                self.next_number += 1;
                let schedule = Schedule::new(check, rng, now);
                AppCheck {
                    number,
                    schedule,
                    listener: Listener::default(),
                    certificate: None,
                    redirected: None,
                }
            };
            found.schedule.reconfigure(check, now);
            self.checks.push(found);
        }
        self.retire(old, now);
        if !kept {
            self.hold = Hold::default();
        }
        self.names.reconfigure(now, &config.names_to_test());
        if config.version != self.config.version {
            self.abort_reading();
            self.version.last = if config.version.is_some() { Reading::Pending } else { Reading::Unused };
        }
        self.config = config;
        self.begin_grace(now);
        self.update_state(now);
    }

    /// Continues with the strain that earlier checks have found, as after a restart of picored.
    pub fn resume(&mut self, now: Instant, strain: Strain) {
        let level = if strain == Strain::Flaky { TroubleLevel::Flaky } else { TroubleLevel::Suspected };
        for check in &mut self.checks {
            check.schedule.resume(now, level);
        }

        self.end_grace(now);
        self.update_state(now);
    }

    /// Whether the app needs no `grace` after a restart of picored: it is up, or has no result yet and no `grace` left.
    pub fn has_started(&self, now: Instant) -> bool {
        let is_unchecked = self.has_instance() && self.hold.shown() == AppState::Unknown;
        self.is_healthy() || (is_unchecked && self.failures_count(now))
    }

    pub fn begin_grace(&mut self, now: Instant) {
        self.grace_until = now + self.config.grace;
    }

    pub fn end_grace(&mut self, now: Instant) {
        self.grace_until = now;
    }

    /// Handles the end of an attempt. The outcome of an aborted attempt is ignored.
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

    /// Starts the certificate test of one of the site's names if one is due. Call this after the check at `index` has
    /// passed.
    fn test_names(&mut self, now: Instant, index: usize, remarks: Remarks) {
        let Some((_, configured)) = self.config.site_check().filter(|(own, _)| *own == index) else { return };
        let request = self.checks[index].redirected.as_deref().unwrap_or(configured);

        if let Some(target) = self.names.handle_pass(now, request, remarks) {
            self.actions.push_back(Action::Start { check: NAME_TEST, target, timeout: names::TIMEOUT });
        } else if self.names.is_stuck(now) {
            self.actions.push_back(Action::Kill { check: NAME_TEST });
        }
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        let failures_count = self.failures_count(now);
        for check in &mut self.checks {
            while let Some(step) = check.schedule.handle_timeout(now, failures_count) {
                self.actions.push_back(check.action(step));
            }
        }
        for check in &mut self.retired {
            if let Some(step) = check.schedule.handle_timeout(now, false) {
                self.actions.push_back(check.action(step));
            }
        }
        self.update_state(now);
    }

    /// Sets whether a late answer would keep the server in DNS. If so, the checks may wait longer than `timeout` for
    /// one.
    pub fn set_in_demand(&mut self, now: Instant, is_in_demand: bool) {
        for check in &mut self.checks {
            check.schedule.set_in_demand(now, is_in_demand);
        }
    }

    /// Sets whether the checks go by the status alone, as they do while no server has their text. A change applies at
    /// once.
    pub fn set_ignores_text(&mut self, now: Instant, ignores_text: bool) {
        if self.ignores_text == ignores_text {
            return;
        }
        self.ignores_text = ignores_text;

        if ignores_text && self.findings.is_mismatch {
            self.checks.iter_mut().for_each(|check| check.schedule.excuse_missing_text());
            self.hold = Hold::default();
            self.failure = None;
        }
        self.run_checks_by(now);
        self.update_state(now);
    }

    /// Sets whether the checks run every `fastinter`, because another server shows a change that may affect this one
    /// too.
    pub fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        for check in &mut self.checks {
            check.schedule.set_hurried(now, is_hurried);
        }
    }

    /// Forgets earlier failures, because a turn's command may have repaired the app. `is_tested` says that the checks
    /// have passed since that command.
    pub fn forget_failures(&mut self, now: Instant, is_tested: bool) {
        for check in &mut self.checks {
            check.schedule.forget_score(is_tested);
        }
        self.forget_flaps();
        if is_tested {
            self.hold.end(now);
        }
        self.update_state(now);
    }

    /// Brings the next run of each check forward to `time`.
    pub fn run_checks_by(&mut self, time: Instant) {
        for check in &mut self.checks {
            check.schedule.run_by(time);
        }
    }

    pub fn forget_flaps(&mut self) {
        self.hold.forget_flaps();
    }

    pub fn findings(&self) -> Findings {
        self.findings
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        let action = self.actions.pop_front();
        // Every app has this queue, and it is nearly always empty.
        self.actions.shrink_to_fit();
        action
    }

    /// Returns an address for which [`App::handle_listener`] is due. This has no deadline, so it causes no wake-up.
    pub fn poll_listener(&self, now: Instant) -> Option<SocketAddr> {
        let due = self.config.checks.iter().zip(&self.checks);
        due.filter(|(_, check)| check.listener.is_due(now, &check.schedule))
            .find_map(|(config, _)| config.listener)
    }

    /// Records whether a socket listens at `addr`. If that has changed, the checks of that address run after `delay`.
    pub fn handle_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool, delay: Duration) {
        for (config, check) in self.config.checks.iter().zip(&mut self.checks) {
            if config.listener == Some(addr) && check.listener.update(now, exists) {
                check.schedule.run_early(now + delay, exists);
            }
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let checks =
            self.checks.iter().chain(&self.retired).map(|check| Some(check.schedule.next_deadline()));
        earliest(checks.chain([self.hold.next_deadline(), self.forced_until(), self.strain_until()]))
    }

    /// When an app under strain will count as broken, unless it gives another correct response before.
    fn strain_until(&self) -> Option<Instant> {
        if !self.findings.still_answers || !self.findings.has_trouble {
            return None;
        }
        let failing = self.checks().filter(|check| check.state() != AppState::Up);
        earliest(failing.map(|check| check.score().silent_at()))
    }

    /// Overrides the state, optionally until a deadline. `None` ends the override.
    pub fn force(&mut self, now: Instant, to: Option<AppState>, until: Option<Instant>) {
        self.forced = to.map(|to| Forced { to, until });
        for check in &mut self.checks {
            check.schedule.is_in_maintenance = to == Some(AppState::Maint);
        }
        self.update_state(now);
    }

    /// Whether the app would be up without an override.
    pub fn is_healthy(&self) -> bool {
        self.hold.shown() == AppState::Up
    }

    /// Whether the latest run of a check has failed, even within `grace`.
    pub fn has_just_failed(&self) -> bool {
        self.checks().filter_map(Schedule::last).any(|(_, outcome)| outcome.was_tried() && !outcome.passed())
    }

    /// Whether a check is down because of the status or the body that it gets. Its first pass ends that.
    pub fn answers_wrongly(&self) -> bool {
        self.checks.iter().any(|check| check.schedule.answers_wrongly())
    }

    /// Runs the checks that get error responses now, so that a repair is noticed without waiting for their interval.
    pub fn repeat_wrong_checks(&mut self, now: Instant) {
        for check in self.checks.iter_mut().filter(|check| check.schedule.answers_wrongly()) {
            check.schedule.end_patience(now);
            check.schedule.run_early(now, true);
        }
    }

    /// Whether the state is unknown because a check cannot be started. Other nodes then test the app
    /// (`safety::ranking::choice`).
    pub fn is_untried(&self) -> bool {
        self.state == AppState::Unknown && self.has_untried_check()
    }

    fn has_untried_check(&self) -> bool {
        self.checks.iter().any(|check| check.schedule.is_untried())
    }

    /// Why the checks took the app down, until it is up again. Or why a check cannot be started, or which text it lacks.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Estimates how long the app has failed its visitors while its port was open. Each run counts as a sample.
    pub fn failed_time(&self) -> Duration {
        self.failed_time
    }

    /// Adds the time since the last result of a check that keeps failing, instead of waiting for its next one.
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

    /// The most urgent expiry among the certificates that the checks have seen.
    pub fn certificate(&self) -> Option<Expiry> {
        self.checks
            .iter()
            .filter_map(|check| check.certificate)
            .min_by_key(|expiry| (!expiry.is_near, expiry.at))
    }

    /// Whether the web server has a certificate for each of the site's names.
    pub fn names(&self) -> names::Verdict {
        self.names.verdict()
    }

    /// Ends `hold_up`, because the site needs this server.
    pub fn end_hold(&mut self, now: Instant) {
        self.hold.end(now);
        self.update_state(now);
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
    /// Returns the forced state, or else the combined check result with `hold_up` applied.
    pub fn state(&self) -> AppState {
        self.state
    }
    /// Whether the app is forced up or down. Maintenance does not count.
    pub fn is_forced(&self) -> bool {
        self.forced.is_some_and(|forced| forced.to != AppState::Maint)
    }
    /// When the forced state (or maintenance) ends by itself.
    pub fn forced_until(&self) -> Option<Instant> {
        self.forced.and_then(|forced| forced.until)
    }
    /// Returns when [`App::state`] last changed.
    pub fn since(&self) -> Instant {
        self.since
    }

    pub fn checks(&self) -> impl Iterator<Item = &Schedule> {
        self.checks.iter().map(|check| &check.schedule)
    }

    fn is_out_as_flaky(&self) -> bool {
        self.findings.is_flaky && self.config.removes_flaky
    }

    /// Aborts removed checks and keeps track of those whose programs still have to exit.
    fn retire(&mut self, old: Vec<AppCheck>, now: Instant) {
        for mut check in old {
            if let Some(step) = check.schedule.abort(now) {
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

    /// Whether `grace` is over, so that failures count.
    fn failures_count(&self, now: Instant) -> bool {
        now >= self.grace_until
    }

    /// Recomputes the reported state. Every change must call this.
    fn update_state(&mut self, now: Instant) {
        if self.forced_until().is_some_and(|until| until <= now) {
            self.forced = None;
        }
        self.collect_failed_time(now);
        // `grace` only covers the app's start, so it ends once the app is up.
        if self.verdict() == AppState::Up {
            self.grace_until = self.grace_until.min(now);
        }

        let was_down = self.hold.shown() == AppState::Down;
        let was_flaky = self.is_out_as_flaky();
        self.findings = self.examine(now);
        let is_flaky = self.is_out_as_flaky();

        // An app that is no longer flaky has already passed for a long time, so it needs no hold.
        let hold_up = if was_flaky { Duration::ZERO } else { self.config.hold_up };
        self.hold.update(now, if is_flaky { AppState::Down } else { self.verdict() }, hold_up);
        self.findings.state = self.hold.shown();
        self.findings.held = self.hold.held();

        let is_down = self.hold.shown() == AppState::Down;
        let is_untried = !is_down && self.has_untried_check();
        // While the app stays down, it keeps its first cause, unless it becomes flaky.
        if !is_down && !is_untried {
            self.failure = self.missing_text();
        } else if !was_down || (is_flaky && !was_flaky) {
            self.failure = Some(self.summary(now).into());
        }

        // A healthy app is first reported as up once its version has been read.
        let awaits_version =
            self.version.last == Reading::Pending && self.is_healthy() && self.state != AppState::Up;
        let state = match self.forced {
            _ if !self.has_instance() => AppState::Unknown,
            Some(forced) => forced.to,
            None if is_untried || awaits_version => AppState::Unknown,
            None => self.hold.shown(),
        };
        if state != self.state {
            self.state = state;
            self.since = now;
        }
    }

    /// Describes the last pass that lacked the expected text. The description stays while single checks fail.
    fn missing_text(&mut self) -> Option<Box<str>> {
        let earlier = self.failure.take();
        if !self.findings.lacks_text {
            return None;
        }
        let pass = self.checks().filter_map(Schedule::last).find(|(_, outcome)| outcome.remarks().lacks_text);
        pass.map(|(_, pass)| pass.text().into()).or(earlier)
    }

    /// Adds the checks' failed time to the app's. Two checks that fail at the same time count once.
    fn collect_failed_time(&mut self, now: Instant) {
        let is_single = self.checks.len() == 1;
        for check in &mut self.checks {
            let failed = check.schedule.take_failed_time();
            if !failed.is_zero() {
                self.failed_time += if is_single { failed } else { failed.min(now.since(self.failed_at)) };
                self.failed_at = now;
            }
        }
    }

    /// The findings that do not depend on the hold.
    fn examine(&self, now: Instant) -> Findings {
        let level = self.checks().map(|check| check.score().level()).max().unwrap_or_default();
        let failing = || self.checks().filter(|check| check.state() != AppState::Up);
        let still_answers = failing().all(|check| check.score().still_answers(now));
        let is_down = self.verdict() == AppState::Down;

        Findings {
            still_answers,
            is_strained: still_answers && level > TroubleLevel::Steady,
            is_slow: still_answers && self.checks().any(|check| check.score().is_slow()),
            is_flaky: still_answers && level == TroubleLevel::Flaky,
            has_trouble: self.checks().any(|check| check.score().trouble().is_some()),
            gives_errors: is_down && failing().all(Schedule::has_failed_by_answer),
            is_mismatch: is_down
                && failing().all(|check| matches!(check.last(), Some((_, Outcome::Mismatch(..))))),
            lacks_text: self.checks().any(Schedule::lacks_text),
            is_closed: failing().any(|check| matches!(check.last(), Some((_, Outcome::Closed(_))))),
            has_just_failed: self.has_just_failed(),
            is_busy: self.checks().any(Schedule::was_busy),
            trend: self
                .checks()
                .map(|check| check.score().trend(now, check.state()))
                .max()
                .unwrap_or_default(),
            ..self.findings
        }
    }

    /// Combines the checks' states, before `hold_up`, `flaky` and any override apply.
    fn verdict(&self) -> AppState {
        let any = |state| self.checks.iter().any(|check| check.schedule.state() == state);
        if any(AppState::Down) {
            AppState::Down
        } else if any(AppState::Unknown) || self.has_untried_check() || !self.has_instance() {
            AppState::Unknown
        } else {
            AppState::Up
        }
    }
}

impl AppCheck {
    /// Sends later runs to the name that a redirect has led to. A failure, or a redirect back, ends that.
    fn remember_redirect(&mut self, outcome: &Outcome) {
        if !outcome.passed() {
            self.redirected = None;
        } else if outcome.remarks().was_redirected {
            self.redirected = match (&self.redirected, &self.schedule.config().target) {
                (None, Target::Http(request)) => Some(redirect::of_other_name(request).into()),
                _ => None,
            };
        }
    }

    fn action(&self, step: Step) -> Action {
        let CheckConfig { target, .. } = self.schedule.config();
        let check = self.number;
        match step {
            Step::Start => {
                let target = self.redirected.clone().map_or_else(|| target.clone(), Target::Http);
                Action::Start { check, target, timeout: self.schedule.time_limit() }
            }
            Step::Abort => Action::Abort { check },
            Step::Kill => Action::Kill { check },
        }
    }
}

/// The check number in the actions that test the certificate of one of the site's names.
const NAME_TEST: usize = usize::MAX;
/// The check number in the actions that read the app's version.
const VERSION_READING: usize = usize::MAX - 1;

#[cfg(test)]
pub(crate) mod tests;
