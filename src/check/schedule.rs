//! Decides when one check runs and how long a run may take, and counts its results. A *run* is one attempt of the check
//! here, and the *verdict* is its state, up or down. The driver performs each [`Step`] and reports the outcome.
//!
//! - A check runs every `interval`. It runs every `fastinter` while its verdict is about to change, while it is *in doubt*
//!   (passes and failures have recently alternated), or while it is *hurried* by a change on another server.
//! - A right answer after `timeout` is *late*. It is a failure, but shows that the app is only slow. An app that gives no
//!   answer at all *hangs*. To tell the two apart, a run after a timeout may wait longer, which is called *patience*.
//! - A server is *in demand* while a late answer would keep it in DNS. Only then is the longest wait worth its time.
//! - A check is *untried* while this machine lacks the resources to start it. At first that counts as no result.

use core::time::Duration;

use super::attempt::{Outcome, Target};
use super::latency::Latency;
use super::loss::{LossMeter, Visit};
use super::score::{FailedRun, Score, TroubleLevel, silence_max};
use super::{AppState, CheckConfig};
use crate::rng::Rng;
use crate::time::{Instant, duration};

/// `rise` passes in a row make a check up, `fall` failures in a row make it down (the terms are
/// HAProxy's); anything less changes nothing, so one slow reply never reaches a handler.
///
/// Runs never overlap: a program that is over its timeout must be reported as ended before the next starts.
#[derive(Debug)]
pub struct Schedule {
    /// The check's settings, raised to the lower limits of [`bounded`].
    config: CheckConfig,
    phase: RunPhase,
    state: AppState,
    passes: u16,
    fails: u16,
    last: Option<(Instant, Outcome)>,
    /// When the current failures probably began: halfway between the last pass and the result after it.
    failing_since: Option<Instant>,
    /// When the current series of timeouts probably began. A pass, an error response or a closed port ends it.
    hanging_since: Option<Instant>,
    /// Since when the check could not be started. That counts as a failure only after [`UNTRIED_MAX`].
    untried_since: Option<Instant>,
    /// A random time that is taken off the first interval, so that checks which start together drift apart. It is zero
    /// afterwards.
    spread: Duration,
    /// An upper limit on the interval while the check has never been up. It is `None` afterwards.
    startup_interval: Option<Duration>,
    /// A run has used up its `timeout` since the last pass.
    has_timed_out: bool,
    /// Whether the next result is the retry that `confirms_fall` asks for.
    is_confirming: bool,
    /// Since when a late answer would keep this server in DNS.
    in_demand_since: Option<Instant>,
    /// Whether the app is in maintenance. Failures do not add to the score then.
    pub(super) is_in_maintenance: bool,
    /// The last failure was a wrong status or body.
    has_failed_by_answer: bool,
    /// Whether the page lacks the expected text. It is set when the check goes down for that reason, or is allowed to pass
    /// without the text. A pass with the text clears it.
    lacks_text: bool,
    /// Whether the check runs every `fastinter`, because another server shows a change that may affect this one too.
    is_hurried: bool,
    /// Tells whether the last pass took much longer than usual.
    latency: Latency,
    /// Judges the failures that do not come in a row, and knows whether the app has given a right answer lately.
    score: Score,
    /// Estimates for how long the app has failed its visitors.
    loss: LossMeter,
}

/// What the driver should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Start,
    /// Close the connection, or send TERM to the process group.
    Abort,
    /// Send KILL to the process group.
    Kill,
}

#[derive(Debug)]
enum RunPhase {
    /// Between two attempts.
    Waiting { run_at: Instant },
    /// An attempt is under way. It counts as failed at `give_up_at`.
    Running { started: Instant, give_up_at: Instant },
    /// The program was aborted, but has not exited yet. It is killed at `kill_at`. The next run is due at `next_at`.
    Ending { kill_at: Instant, next_at: Instant },
    /// The program was killed, but has not exited yet. If it is still there at `missed_at`, that counts as a failed run.
    Killed { missed_at: Instant, next_at: Instant },
}

impl Schedule {
    /// Schedules the first run within a second, or within the interval if that is shorter.
    pub fn new(config: &CheckConfig, rng: &mut Rng, now: Instant) -> Self {
        let config = bounded(config);
        Self {
            phase: RunPhase::Waiting {
                run_at: now + rng.duration_below(config.interval.min(FIRST_RUN_WITHIN)),
            },
            // At most half, so that consecutive runs are still spaced out.
            spread: rng.duration_below(config.interval / 2),
            startup_interval: Some(STARTUP_INTERVAL_FIRST),
            config,
            state: AppState::Unknown,
            passes: 0,
            fails: 0,
            last: None,
            failing_since: None,
            hanging_since: None,
            untried_since: None,
            has_timed_out: false,
            is_confirming: false,
            in_demand_since: None,
            is_in_maintenance: false,
            has_failed_by_answer: false,
            lacks_text: false,
            is_hurried: false,
            latency: Latency::default(),
            score: Score::default(),
            loss: LossMeter::default(),
        }
    }

    /// Applies new settings for the same target. The counters, the verdict and any current run stay.
    pub fn reconfigure(&mut self, config: &CheckConfig, now: Instant) {
        self.config = bounded(config);
        match &mut self.phase {
            RunPhase::Waiting { run_at } => *run_at = (*run_at).min(now + self.config.interval),
            RunPhase::Running { started, give_up_at } => *give_up_at = *started + self.config.timeout,
            RunPhase::Ending { next_at, .. } | RunPhase::Killed { next_at, .. } => {
                *next_at = (*next_at).min(now + self.config.interval);
            }
        }
    }

    /// Returns a step that is due. Call it until it returns `None`. `failures_count` is false during `grace`.
    pub fn handle_timeout(&mut self, now: Instant, failures_count: bool) -> Option<Step> {
        if now < self.next_deadline() {
            return None;
        }
        match self.phase {
            RunPhase::Waiting { .. } => {
                self.phase = RunPhase::Running { started: now, give_up_at: now + self.next_time_limit(now) };
                self.score.handle_run_start(now, &self.config);
                Some(Step::Start)
            }
            RunPhase::Running { .. } => {
                let reason = format!("no answer within {}", duration::exact(self.config.timeout));
                self.count(now, Outcome::Fail(reason.into()), self.time_limit(), failures_count);
                self.abort(now)
            }
            RunPhase::Ending { next_at, .. } => {
                self.phase = RunPhase::Killed { missed_at: next_at.max(now + KILL_AFTER), next_at };
                Some(Step::Kill)
            }
            RunPhase::Killed { .. } => {
                // A program blocked on a dead disk survives KILL. Count each missed run as a failure, so that
                // the app goes down.
                self.count(
                    now,
                    Outcome::Fail("the last run does not end".into()),
                    Duration::ZERO,
                    failures_count,
                );
                let next_at = self.next_run(now, now);
                self.phase = RunPhase::Killed { missed_at: next_at, next_at };
                None
            }
        }
    }

    /// Handles the end of an attempt. After [`Step::Abort`] the outcome is ignored, because the timeout was already
    /// counted.
    pub fn handle_report(&mut self, now: Instant, outcome: Outcome, failures_count: bool) {
        match self.phase {
            RunPhase::Waiting { .. } => {}
            RunPhase::Running { .. } if self.needs_confirmation(&outcome) => {
                self.is_confirming = true;
                self.phase = RunPhase::Waiting { run_at: now };
            }
            RunPhase::Running { started, .. } => {
                // If picored itself was stalled, the answer may have waited for it. That does not make it late.
                let took = now.since(started).min(self.time_limit());
                let is_prompt = outcome.was_tried() && took <= self.config.timeout;
                self.count(now, outcome, took, failures_count);

                let mut run_at = self.next_run(started, now);
                // An app that is only slow keeps the full interval to recover.
                if is_prompt && (self.is_hurried || self.is_changing() || self.is_in_doubt(now)) {
                    run_at = run_at.min(started + self.short_interval(now)).max(now);
                }
                if let Some(since) = self.untried_since {
                    run_at = run_at.min(now + UNTRIED_INTERVAL_MAX).min(since + UNTRIED_MAX);
                }
                self.phase = RunPhase::Waiting { run_at };
            }
            RunPhase::Ending { next_at, .. } | RunPhase::Killed { next_at, .. } => {
                self.phase = RunPhase::Waiting { run_at: next_at.max(now) };
            }
        }
    }

    /// Runs the check now, because there is a hint that its result has changed. `passes` is the expected result.
    ///
    /// Nothing happens if that agrees with the verdict, or if results against the verdict are already being counted.
    /// Otherwise repeated hints could bring `fall` failures in quick succession, and a short outage would take the check
    /// down.
    pub fn run_early(&mut self, now: Instant, passes: bool) {
        let is_first = !self.is_changing() && passes != (self.state == AppState::Up);
        if is_first {
            self.run_by(now);
        }
    }

    /// Sets whether the check runs every `fastinter`. The first such run starts at once, or `fastinter` after the last
    /// one. If the app has stopped answering, the current run no longer waits beyond its `timeout`.
    pub(super) fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        if is_hurried && !self.is_hurried && !self.is_changing() {
            let rested_at = self.last.as_ref().map_or(now, |(at, _)| *at + self.config.fastinter);
            self.run_by(rested_at.max(now));
            if !self.score.still_answers(now) {
                self.end_patience(now);
            }
        }
        self.is_hurried = is_hurried;
    }

    /// Sets whether a late answer would keep this server in DNS, and remembers since when.
    pub(super) fn set_in_demand(&mut self, now: Instant, is_in_demand: bool) {
        if !is_in_demand {
            self.in_demand_since = None;
        } else if self.in_demand_since.is_none() {
            self.in_demand_since = Some(now);
        }
    }

    /// Brings the next run forward to this time, unless one is under way.
    pub fn run_by(&mut self, time: Instant) {
        if let RunPhase::Waiting { run_at } = &mut self.phase {
            *run_at = time.min(*run_at);
        }
    }

    /// Lets the current run wait no longer than its `timeout`.
    pub fn end_patience(&mut self, now: Instant) {
        if let RunPhase::Running { started, give_up_at } = &mut self.phase {
            *give_up_at = (*started + self.config.timeout).max(now).min(*give_up_at);
        }
    }

    /// Aborts the current run without counting it. Returns `None` if there is nothing to abort.
    pub fn abort(&mut self, now: Instant) -> Option<Step> {
        let RunPhase::Running { started, .. } = self.phase else { return None };
        let next_at = self.next_run(started, now);
        // A program has to be waited for; a connection is gone at once.
        self.phase = match self.config.target.is_child() {
            true => RunPhase::Ending { kill_at: now + KILL_AFTER, next_at },
            false => RunPhase::Waiting { run_at: next_at },
        };
        Some(Step::Abort)
    }

    /// Resets all results. An aborted run still has to exit before the next one starts.
    pub fn forget(&mut self) {
        self.state = AppState::Unknown;
        self.passes = 0;
        self.fails = 0;
        self.last = None;
        self.startup_interval = Some(STARTUP_INTERVAL_FIRST);
        self.untried_since = None;
        self.score = Score::default();
        self.lacks_text = false;
    }

    /// If the check is down for a missing text, it is up from now on, and those failures are forgotten.
    pub(super) fn excuse_missing_text(&mut self) {
        if self.state != AppState::Down {
            return;
        }
        let Some((_, outcome @ Outcome::Mismatch(..))) = &mut self.last else { return };

        *outcome = outcome.clone().ignoring_text();
        self.state = AppState::Up;
        self.passes = self.config.rise;
        self.fails = 0;
        self.startup_interval = None;
        self.failing_since = None;
        self.score = Score::default();
    }

    pub(super) fn lacks_text(&self) -> bool {
        self.lacks_text
    }

    /// Resets the score. A flaky check may be up by chance, so it goes down and needs `rise` new passes, unless
    /// `is_tested` says that it has just passed a test.
    pub(super) fn forget_score(&mut self, is_tested: bool) {
        if self.score.level() == TroubleLevel::Flaky && !is_tested {
            self.state = AppState::Down;
            self.passes = 0;
        }
        self.score = Score::default();
    }

    pub(super) fn has_failed_by_answer(&self) -> bool {
        self.has_failed_by_answer
    }

    pub(super) fn was_busy(&self) -> bool {
        self.latency.is_high()
    }

    /// Gives a check without results the level that its app had before.
    pub(super) fn resume(&mut self, now: Instant, level: TroubleLevel) {
        if self.last.is_none() {
            self.score = Score::resumed(now, &self.config, level);
        }
    }

    /// Whether no run is active or being aborted.
    pub fn is_idle(&self) -> bool {
        matches!(self.phase, RunPhase::Waiting { .. })
    }

    /// Whether an aborted run has yet to exit.
    pub fn is_ending(&self) -> bool {
        matches!(self.phase, RunPhase::Ending { .. } | RunPhase::Killed { .. })
    }

    pub fn next_deadline(&self) -> Instant {
        match self.phase {
            RunPhase::Waiting { run_at } => run_at,
            RunPhase::Running { give_up_at, .. } => give_up_at,
            RunPhase::Ending { kill_at, .. } => kill_at,
            RunPhase::Killed { missed_at, .. } => missed_at,
        }
    }

    /// `Unknown` until the first verdict, then `Up` or `Down`.
    pub fn state(&self) -> AppState {
        self.state
    }
    /// Whether the check cannot be started, so that [`Schedule::state`] may be out of date.
    pub fn is_untried(&self) -> bool {
        self.untried_since.is_some()
    }
    /// Whether the last `fall` runs have failed, and the last of them by its status or body.
    pub fn answers_wrongly(&self) -> bool {
        self.fails >= self.config.fall && self.last().is_some_and(|(_, outcome)| outcome.is_wrong_answer())
    }
    /// How long the current run may take.
    pub fn time_limit(&self) -> Duration {
        match self.phase {
            RunPhase::Running { started, give_up_at } => give_up_at.since(started),
            _ => self.config.timeout,
        }
    }
    pub(super) fn score(&self) -> &Score {
        &self.score
    }
    /// Counts the time since the last run as failed, if the last `fall` runs have failed.
    pub(super) fn count_outage_until(&mut self, now: Instant) {
        if self.fails >= self.config.fall {
            self.loss.extend_failure(now, silence_max(&self.config));
        }
    }
    pub(super) fn take_failed_time(&mut self) -> Duration {
        self.loss.take()
    }
    /// How long the app may go without a success, and still count as busy.
    pub fn silence_max(&self) -> Duration {
        silence_max(&self.config)
    }
    /// Passes in a row.
    pub fn passes(&self) -> u16 {
        self.passes
    }
    /// Failures in a row.
    pub fn fails(&self) -> u16 {
        self.fails
    }
    pub fn failing_since(&self) -> Option<Instant> {
        self.failing_since
    }
    pub fn config(&self) -> &CheckConfig {
        &self.config
    }
    /// How the last attempt ended, and when.
    pub fn last(&self) -> Option<(Instant, &Outcome)> {
        self.last.as_ref().map(|(at, outcome)| (*at, outcome))
    }

    /// Whether the last results differ from the verdict, but are too few to change it.
    fn is_changing(&self) -> bool {
        (self.passes > 0 && self.state != AppState::Up) || (self.fails > 0 && self.state != AppState::Down)
    }

    /// Whether the next failure takes the check down.
    fn is_decisive(&self) -> bool {
        self.state != AppState::Down && self.fails >= self.config.fall - 1
    }

    /// Whether this error response is retried before it takes the check down. Without the retry, an app that fails 1 %
    /// of its requests would go down about four times a year.
    fn needs_confirmation(&self, outcome: &Outcome) -> bool {
        let is_wrong = outcome.is_wrong_answer() || matches!(outcome, Outcome::NoStatus(_));
        self.config.confirms_fall && is_wrong && self.is_decisive() && !self.is_confirming
    }

    /// Whether the app may be failing a share of its requests. It must have failed recently, and either have passed just
    /// now or be under strain. A plain outage is neither, so it keeps the usual interval.
    fn is_in_doubt(&self, now: Instant) -> bool {
        let is_mixed =
            self.passes > 0 || (self.score.still_answers(now) && self.score.level() > TroubleLevel::Steady);
        is_mixed && self.score.is_in_doubt()
    }

    /// The interval while more results are needed soon: `fastinter`, or a third of that during a flaky app's long
    /// series of failures. Otherwise an app that passes a quarter of its checks would count as broken by chance about
    /// once an hour.
    fn short_interval(&self, now: Instant) -> Duration {
        // The long series begins at three times `fall` failures in a row.
        let may_be_chance = self.score.level() == TroubleLevel::Flaky
            && self.score.still_answers(now)
            && self.fails / 3 >= self.config.fall;
        if may_be_chance { self.config.fastinter / 3 } else { self.config.fastinter }
    }

    /// The time limit of a run that starts now. A failing request may wait longer than `timeout`, to learn whether the
    /// app is slow or hangs. That never delays the verdict: the run that would take the check down does not wait longer.
    fn next_time_limit(&self, now: Instant) -> Duration {
        let CheckConfig { timeout, interval, .. } = self.config;
        if !self.has_timed_out || self.is_decisive() || !matches!(self.config.target, Target::Http(_)) {
            return timeout;
        }

        // A long wait may delay the return of an app that hangs. It is only worth that while a late answer would keep
        // the app in DNS.
        let may_be_slow = self.is_long_wait_due(now) || self.score.still_answers(now);
        let waits_long = self.state == AppState::Down && self.in_demand_since.is_some() && may_be_slow;
        let limit = if waits_long {
            silence_max(&self.config)
        } else {
            interval.min(self.startup_interval.unwrap_or(interval))
        };
        limit.min(PATIENCE_MAX).max(timeout)
    }

    /// Whether a run that starts now should test if the app is only slow. A hang may turn into slow answers, so runs do
    /// that at the beginning of a hang, and then once in every [`RETRIAL_PERIODS`] times [`silence_max`].
    fn is_long_wait_due(&self, now: Instant) -> bool {
        let Some(hanging_since) = self.hanging_since else { return true };
        let since = hanging_since.max(self.in_demand_since.unwrap_or(hanging_since));
        let time = now.since(since);

        let longest = silence_max(&self.config);
        let period = (RETRIAL_PERIODS * longest).as_millis();
        // With the defaults: during the first two minutes, and then during the first 20 s of every ten minutes. The window
        // is two intervals long, so that a run starts within it.
        time < 2 * longest || time.as_millis() % period < 2 * self.config.interval.as_millis()
    }

    /// Records the result of a run in the counters, the score and the failed time. A pass after the timeout is a
    /// failure.
    fn count(&mut self, now: Instant, mut outcome: Outcome, took: Duration, failures_count: bool) {
        if outcome.passed() {
            self.latency.add(took, self.config.timeout);
        }
        if outcome.passed() && !outcome.remarks().is_rate_limited {
            self.lacks_text = outcome.remarks().lacks_text;
        }
        let is_late = outcome.passed() && took > self.config.timeout;
        if is_late {
            outcome = Outcome::Fail(format!("slower than {}", duration::exact(self.config.timeout)).into());
        }

        // `picored-https` gives up early, by at most a tenth of the timeout.
        let is_timeout = took >= self.config.timeout * 9 / 10;
        self.has_timed_out = !outcome.passed() && (self.has_timed_out || is_timeout);
        self.is_confirming = false;
        if !outcome.passed() {
            self.has_failed_by_answer = outcome.is_wrong_answer();
        }
        let hangs = is_timeout && !outcome.passed() && !outcome.is_wrong_answer();
        if !hangs {
            self.hanging_since = None;
        } else if self.hanging_since.is_none() {
            self.hanging_since = Some(self.halfway_to(now));
        }

        let follows_pass = self.passes > 0;
        let was_down = self.state == AppState::Down;
        self.count_in_a_row(now, &outcome, failures_count);
        self.lacks_text |= self.state == AppState::Down && matches!(outcome, Outcome::Mismatch(..));

        self.score.handle_run_end();
        // Update the score, and judge what a visitor would have got in place of this run.
        let mut visit = Visit::Served;
        if outcome.passed() {
            self.score.handle_pass(now, &self.config);
        } else if matches!(outcome, Outcome::Closed(_)) || (!outcome.was_tried() && !self.is_untried()) {
            // A run that could not be made counts like a closed port, unless it is still excused by `UNTRIED_MAX`.
            self.score.handle_closed_port();
        } else if outcome.was_tried() && failures_count {
            let is_down = self.state == AppState::Down;
            let failure = FailedRun {
                cause: outcome.text(),
                follows_pass,
                is_late,
                was_busy: self.was_busy(),
                took,
                is_down,
                has_timed_out: self.has_timed_out,
            };
            if !self.is_in_maintenance {
                self.score.handle_failure(now, &self.config, &failure);
            }

            // A visitor waits for twice the timeout, so an answer within that time has served them. A run that was given up
            // at the timeout leaves that open, unless the check was already down.
            visit = if is_late && took <= 2 * self.config.timeout {
                Visit::ServedLate
            } else if is_timeout && took <= self.config.timeout && !was_down {
                // A busy app has probably answered a moment later.
                if self.was_busy() { Visit::ServedLate } else { Visit::CutShort }
            } else {
                Visit::Failed
            };
        }

        self.loss.add(now - took, visit, silence_max(&self.config));
        if visit == Visit::Failed {
            self.loss.extend_failure(now, PATIENCE_MAX);
        }
        self.last = Some((now, outcome));
    }

    /// Updates the passes and failures in a row, and the state that follows from them.
    fn count_in_a_row(&mut self, now: Instant, outcome: &Outcome, failures_count: bool) {
        if outcome.passed() {
            self.failing_since = None;
        } else if self.failing_since.is_none() {
            self.failing_since = Some(self.halfway_to(now));
        }

        // A run that could not be started leaves the counters alone. Once that has lasted for `UNTRIED_MAX`, the check goes
        // down at once. Any other outcome ends the untried time.
        let untried_since = self.untried_since.take().unwrap_or(now);
        if matches!(outcome, Outcome::NoResources(_)) && self.state != AppState::Down {
            match now.since(untried_since) < UNTRIED_MAX {
                true => self.untried_since = Some(untried_since),
                false => {
                    self.state = AppState::Down;
                    self.passes = 0;
                    self.fails = self.config.fall;
                }
            }
        } else if outcome.passed() {
            self.passes = self.passes.saturating_add(1);
            self.fails = 0;
            if self.passes >= self.config.rise {
                self.state = AppState::Up;
                self.startup_interval = None;
            }
        } else {
            self.passes = 0;
            if failures_count {
                self.fails = self.fails.saturating_add(1);
                if self.fails >= self.config.fall {
                    self.state = AppState::Down;
                    self.startup_interval = self.startup_interval.map(|interval| interval.saturating_mul(2));
                }
            }
        }
    }

    /// The best guess at when a change began that this result is the first to show.
    fn halfway_to(&self, now: Instant) -> Instant {
        self.last.as_ref().map_or(now, |(before, _)| now - now.since(*before) / 2)
    }

    /// Returns the time of the next run, normally one interval after the last start.
    ///
    /// A check that has never been up runs sooner. Otherwise a daily check would delay the node for days.
    fn next_run(&mut self, started: Instant, now: Instant) -> Instant {
        if let Some(interval) = self.startup_interval
            && interval < self.config.interval
        {
            return (started + interval).max(now);
        }
        let spread = core::mem::take(&mut self.spread);
        (started + self.config.interval.saturating_sub(spread)).max(now)
    }
}

/// Raises the settings to the lowest values that the schedule can work with.
fn bounded(config: &CheckConfig) -> CheckConfig {
    CheckConfig {
        interval: config.interval.max(INTERVAL_MIN),
        fastinter: config.fastinter.max(INTERVAL_MIN),
        rise: config.rise.max(1),
        fall: config.fall.max(1),
        ..config.clone()
    }
}

/// The first run of a check comes within this time.
const FIRST_RUN_WITHIN: Duration = Duration::from_secs(1);
/// The first value of `startup_interval`. It doubles with each failure once the check is down.
const STARTUP_INTERVAL_FIRST: Duration = Duration::from_secs(10);
/// How long a check may be impossible to start before it counts as down.
const UNTRIED_MAX: Duration = Duration::from_secs(600);
/// The longest interval while a check cannot be started.
const UNTRIED_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The longest wait for a late answer. No visitor waits longer, and nginx gives up on an app by then
/// (`proxy_read_timeout`).
const PATIENCE_MAX: Duration = Duration::from_secs(60);
/// A check that hangs waits for a late answer once in this many times [`silence_max`]: every ten minutes by default.
const RETRIAL_PERIODS: u32 = 10;
/// The time between TERM and KILL.
const KILL_AFTER: Duration = Duration::from_secs(2);
/// The shortest interval. Zero would cause a busy loop.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests;
