//! Runs one check of an app again and again, and keeps its results. The driver performs each [`Step`] and reports the
//! outcome. This file follows one attempt, or *run*, from its start to its end, and decides when the next one starts.
//!
//! - `late`: the request that tells a slow app from one that hangs.
//! - `unexpected`: when an unexpected answer becomes the usual one.
//! - `hangs`: how a hang shows before a run has timed out.
//! - `counting`: how the outcome of a run is recorded.
//! - `streak`: how passes and failures in a row make the check up or down.

mod counting;
mod hangs;
mod late;
mod streak;
mod unexpected;

use core::time::Duration;

use super::attempt::{Outcome, Unexpected};
use super::latency::{Latency, Pace};
use super::loss::LossMeter;
use super::score::{Score, silence_max};
use super::trouble::TroubleLevel;
use super::{AppState, CheckConfig};
use crate::rng::Rng;
use crate::time::{Instant, duration};
use hangs::HangWatch;
use late::LateRequest;
use streak::{Streak, UNTRIED_MAX};
use unexpected::UnexpectedStreak;

/// One check of an app.
///
/// Runs never overlap: a program that is over its timeout must be reported as ended before the next starts.
#[derive(Debug)]
pub struct Schedule {
    /// The check's settings, raised to the lower limits of [`bounded`].
    config: CheckConfig,
    phase: RunPhase,
    /// A random time that is taken off the first interval, so that checks which start together drift apart. It is zero
    /// afterwards.
    spread: Duration,
    /// Whether the check runs every `fastinter`, because another server shows a change that may affect this one too.
    is_hurried: bool,
    /// Whether the next result is a retry. With `confirms_fall`, an error response is retried once before it takes the
    /// check down.
    is_confirming: bool,
    /// Until when the last run that has used up its `timeout` is a sign of load. A pass ends that.
    timeout_counts_until: Instant,
    pub(super) late: LateRequest,
    /// Decides whether a run may start early, or become overdue.
    hang_watch: HangWatch,

    /// How the last run ended, and when.
    last: Option<(Instant, Outcome)>,
    /// The passes or failures in a row, and the state that follows from them.
    streak: Streak,
    /// When the current failures probably began: halfway between the last pass and the result after it.
    failing_since: Option<Instant>,
    /// Tells whether a run takes much longer than usual.
    latency: Latency,
    /// Judges the failures that do not come in a row, and knows whether the app has given a right answer lately.
    score: Score,
    /// Estimates for how long the app has failed its visitors.
    loss: LossMeter,
    /// The last failure was a wrong status or body.
    has_failed_by_answer: bool,
    unexpected: UnexpectedStreak,
    /// Whether the app is in maintenance. Failures do not add to the score then.
    pub(super) is_in_maintenance: bool,
}

/// What the driver should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Start,
    /// Close the connection, or send TERM to the process group.
    Abort,
    /// Send KILL to the process group.
    Kill,
    /// Send the request for a late answer.
    StartLate {
        timeout: Duration,
    },
    /// Give that request up.
    EndLate,
}

/// Where the check is in its cycle of runs.
#[derive(Debug)]
enum RunPhase {
    /// Between two runs.
    Waiting { run_at: Instant },
    /// A run is under way. It counts as failed at `give_up_at`. `due_at` is the same as `started`, unless the run has
    /// started early to look for a hang.
    Running { started: Instant, due_at: Instant, give_up_at: Instant, pace: Pace },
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
            // At most half the interval, so that the first two runs are not too close together.
            spread: rng.duration_below(config.interval / 2),
            config,
            is_hurried: false,
            is_confirming: false,
            timeout_counts_until: Instant::ZERO,
            late: LateRequest::default(),
            hang_watch: HangWatch::default(),
            last: None,
            streak: Streak::default(),
            failing_since: None,
            latency: Latency::default(),
            score: Score::default(),
            loss: LossMeter::default(),
            has_failed_by_answer: false,
            unexpected: UnexpectedStreak::default(),
            is_in_maintenance: false,
        }
    }

    /// Applies new settings for the same target. The counters, the state and any current run stay.
    pub fn reconfigure(&mut self, config: &CheckConfig, now: Instant) {
        self.config = bounded(config);
        match &mut self.phase {
            RunPhase::Waiting { run_at } => *run_at = (*run_at).min(now + self.config.interval),
            RunPhase::Running { due_at, give_up_at, .. } => *give_up_at = *due_at + self.config.timeout,
            RunPhase::Ending { next_at, .. } | RunPhase::Killed { next_at, .. } => {
                *next_at = (*next_at).min(now + self.config.interval);
            }
        }
    }

    /// Returns a step that is due. Call it until it returns `None`. `failures_count` is false while the app is
    /// starting (the setting `grace`).
    pub fn handle_timeout(&mut self, now: Instant, failures_count: bool) -> Option<Step> {
        self.update_pace(now);
        if self.late.handle_timeout(now, self.config.target.is_child()) {
            return Some(Step::EndLate);
        }
        if now < self.next_deadline() {
            return None;
        }
        let has_slept = self.has_slept(now);
        let step = self.take_due_step(now, failures_count);
        self.streak.is_outdated |= has_slept;
        step
    }

    /// Whether the process or its machine was stopped for so long that the results so far say nothing about the app.
    fn has_slept(&self, now: Instant) -> bool {
        now.since(self.next_deadline()) >= OUTDATED_AFTER
    }

    fn take_due_step(&mut self, now: Instant, failures_count: bool) -> Option<Step> {
        match self.phase {
            RunPhase::Waiting { .. } => {
                self.phase = RunPhase::Running {
                    started: now,
                    due_at: now,
                    give_up_at: now + self.config.timeout,
                    pace: Pace::Usual,
                };
                Some(Step::Start)
            }
            RunPhase::Running { due_at, give_up_at, .. } => {
                let reason = format!("no answer within {}", duration::exact(self.config.timeout));
                self.count(now, Outcome::Fail(reason.into()), give_up_at.since(due_at), failures_count);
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

    /// Handles the end of a run. After [`Step::Abort`] the outcome is ignored, because the timeout was already
    /// counted.
    pub fn handle_report(&mut self, now: Instant, outcome: Outcome, failures_count: bool) {
        let has_slept = self.has_slept(now);
        if let RunPhase::Running { started, pace, .. } = self.phase
            && outcome.passed()
        {
            self.latency.add(started, now, pace);
        }
        match self.phase {
            RunPhase::Waiting { .. } => {}
            // An early run has ended before it was due, and is not counted.
            RunPhase::Running { due_at, .. } if now < due_at => {
                self.phase = RunPhase::Waiting { run_at: due_at }
            }
            RunPhase::Running { .. } if self.needs_confirmation(&outcome) => {
                self.is_confirming = true;
                self.phase = RunPhase::Waiting { run_at: now };
            }
            RunPhase::Running { started, due_at, .. } => {
                // An early run that fails counts like the regular one. A right answer is judged by its whole time.
                let began = if outcome.passed() { started } else { due_at };
                // If picored itself was stalled, the answer may have waited for it. That does not make it late.
                let took = now.since(began).min(self.time_limit());
                let is_prompt = outcome.was_tried() && took <= self.config.timeout;
                self.count(now, outcome, took, failures_count);

                let run_at = self.next_run_after_result(due_at, now, is_prompt);
                self.phase = RunPhase::Waiting { run_at };
            }
            RunPhase::Ending { next_at, .. } | RunPhase::Killed { next_at, .. } => {
                self.phase = RunPhase::Waiting { run_at: next_at.max(now) };
            }
        }
        self.streak.is_outdated |= has_slept;
    }

    /// Lets an unexpected answer pass if it is the app's usual one.
    pub(super) fn interpret(&self, outcome: Outcome) -> Outcome {
        if self.unexpected.usual.is_some() { outcome.accepted() } else { outcome }
    }

    pub(super) fn start_late_request(&mut self, now: Instant) -> Step {
        let timeout = self.silence_max().min(late::WAIT_MAX).max(self.config.timeout);
        self.late.start(now, timeout);
        Step::StartLate { timeout }
    }

    /// Handles the end of the request for a late answer. It never changes the streak.
    pub(super) fn handle_late_report(&mut self, now: Instant, outcome: &Outcome, failures_count: bool) {
        let Some(started) = self.late.end() else { return };
        let took = now.since(started);

        if (outcome.passed() || outcome.unexpected().is_some()) && took > self.config.timeout {
            self.unexpected.add_late(now, outcome, &self.config);
            self.late.handle_answer(now, took);
            self.latency.add(started, now, Pace::Slow);
            if failures_count && !self.is_in_maintenance {
                self.score.handle_late_answer(now, &self.config);
            }
        } else if outcome.is_wrong_answer() && self.score.still_answers(now) {
            // A slow app may fail a share of its requests, and must not count as broken by bad luck.
            self.late.repeat_at(now.max(started + self.config.fastinter / 3));
        } else {
            self.late.cancel(now);
            if outcome.passed() {
                self.run_early(now, true);
            }
        }
    }

    /// Gives up the request for a late answer without waiting for its end, because the check is removed.
    pub(super) fn drop_late_request(&mut self) -> Option<Step> {
        core::mem::take(&mut self.late).is_open().then_some(Step::EndLate)
    }

    /// Whether to retry the run instead of counting it. That is done once, for an error response that would take the
    /// check down. Without the retry, an app that fails 1 % of its requests would go down about four times a year.
    fn needs_confirmation(&self, outcome: &Outcome) -> bool {
        let is_wrong = outcome.is_wrong_answer() || matches!(outcome, Outcome::NoStatus(_));
        let takes_check_down = self.streak.is_decisive(&self.config);
        let may_retry = self.config.confirms_fall && !self.is_confirming;
        is_wrong && takes_check_down && may_retry
    }

    /// Aborts the current run without counting it. Returns `None` if there is nothing to abort.
    pub fn abort(&mut self, now: Instant) -> Option<Step> {
        let RunPhase::Running { due_at, .. } = self.phase else { return None };
        let next_at = self.next_run(due_at, now);
        // A program has to be waited for; a connection is gone at once.
        self.phase = match self.config.target.is_child() {
            true => RunPhase::Ending { kill_at: now + KILL_AFTER, next_at },
            false => RunPhase::Waiting { run_at: next_at },
        };
        Some(Step::Abort)
    }

    /// Whether no run is active or being aborted.
    pub fn is_idle(&self) -> bool {
        matches!(self.phase, RunPhase::Waiting { .. })
    }

    /// Whether an aborted run has yet to exit.
    pub fn is_ending(&self) -> bool {
        matches!(self.phase, RunPhase::Ending { .. } | RunPhase::Killed { .. })
    }

    /// When to call [`Schedule::handle_timeout`].
    pub(super) fn next_event(&self) -> Instant {
        [self.end_of_pace(), self.late.deadline()].into_iter().flatten().fold(self.next_deadline(), Ord::min)
    }

    /// When the regular runs take their next step.
    pub fn next_deadline(&self) -> Instant {
        match self.phase {
            RunPhase::Waiting { run_at } => run_at,
            RunPhase::Running { give_up_at, .. } => give_up_at,
            RunPhase::Ending { kill_at, .. } => kill_at,
            RunPhase::Killed { missed_at, .. } => missed_at,
        }
    }

    /// How long the current run may take.
    pub fn time_limit(&self) -> Duration {
        match self.phase {
            RunPhase::Running { started, give_up_at, .. } => give_up_at.since(started),
            _ => self.config.timeout,
        }
    }
    pub fn config(&self) -> &CheckConfig {
        &self.config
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
/// A pause of picored outdates its results after this time. The peers have removed a suspended server by then.
const OUTDATED_AFTER: Duration = Duration::from_secs(30);
/// The time between TERM and KILL.
const KILL_AFTER: Duration = Duration::from_secs(2);
/// The shortest interval. Zero would cause a busy loop.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// The longest interval while a check cannot be started.
const UNTRIED_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Decides when a check runs next. Normally it runs every `interval`. It runs every `fastinter`, which is shorter, in three
/// cases:
///
/// - Its state is about to change, for example after the first of three failures.
/// - It is *in doubt*, because passes and failures have recently alternated.
/// - It is *hurried*, because another server shows a change that may affect this one too.
impl Schedule {
    /// The time of the next run, after the result of the run that began at `started` has been counted. `is_prompt` says
    /// that the run could be made, and ended within its `timeout`.
    fn next_run_after_result(&mut self, started: Instant, now: Instant, is_prompt: bool) -> Instant {
        let mut run_at = self.next_run(started, now);

        let needs_results_soon = self.is_hurried
            || self.streak.is_changing()
            || self.unexpected.is_changing()
            || self.is_in_doubt(now);
        // The short interval only follows a prompt run. A slow app keeps the full interval, so that it has time to
        // recover.
        if is_prompt && needs_results_soon {
            run_at = run_at.min(started + self.short_interval(now)).max(now);
        }
        // This machine lacks the resources to start the check. Try again soon, and also at the moment when that has
        // lasted for `UNTRIED_MAX` and takes the check down.
        if let Some(since) = self.streak.untried_since {
            run_at = run_at.min(now + UNTRIED_INTERVAL_MAX).min(since + UNTRIED_MAX);
        }
        run_at
    }

    /// Returns the time of the next run, normally one interval after the last start.
    ///
    /// A check that has never been up uses the shorter `startup_interval`. Otherwise a check with an interval of a day
    /// would take days to come up.
    fn next_run(&mut self, started: Instant, now: Instant) -> Instant {
        if let Some(interval) = self.streak.startup_interval
            && interval < self.config.interval
        {
            return (started + interval).max(now);
        }
        // `spread` is a random time that shortens only the first interval, so that checks drift apart.
        let spread = core::mem::take(&mut self.spread);
        (started + self.config.interval.saturating_sub(spread)).max(now)
    }

    /// Whether the app may be failing only a share of its requests. That takes a recent failure, together with a sign
    /// of life: the last run has passed, or the app is under strain. A plain outage has no sign of life, and keeps the
    /// usual interval.
    fn is_in_doubt(&self, now: Instant) -> bool {
        let has_just_passed = self.streak.passes > 0;
        let is_strained = self.score.still_answers(now) && self.score.level() > TroubleLevel::Steady;
        let has_failed_recently = self.score.is_in_doubt();
        // An app whose right answers all come late never passes, so only those answers show that its errors are a share.
        let is_slow = !has_just_passed && self.score.is_slow();
        (has_failed_recently && (has_just_passed || is_strained)) || (is_slow && is_strained)
    }

    /// The interval while more results are needed soon. It is normally `fastinter`.
    ///
    /// It is a third of that while a flaky app has a long series of failures. An app counts as broken if it gives no right
    /// answer for some time, and more runs in that time give it more chances. Otherwise an app that passes a quarter of its
    /// checks would count as broken about once an hour, by bad luck alone.
    fn short_interval(&self, now: Instant) -> Duration {
        // The long series begins at three times `fall` failures in a row.
        let may_be_chance = self.score.level() == TroubleLevel::Flaky
            && self.score.still_answers(now)
            && self.streak.fails / 3 >= self.config.fall;
        if may_be_chance { self.config.fastinter / 3 } else { self.config.fastinter }
    }

    /// Runs the check at once, because there is a hint that its result has changed, such as a socket that has gone.
    /// `passes` is the result that the hint suggests.
    ///
    /// The hint is ignored if it agrees with the check's state. It is also ignored if the last run already contradicts
    /// the state. Otherwise repeated hints could cause `fall` failures in quick succession, and a very short outage
    /// would take the check down.
    pub fn run_early(&mut self, now: Instant, passes: bool) {
        let contradicts_state = passes != (self.streak.state == AppState::Up);
        if contradicts_state && !self.streak.is_changing() {
            self.run_by(now);
        }
    }

    /// Runs the check at once if it keeps getting a wrong status or body.
    pub(in crate::check) fn repeat_if_wrong(&mut self, now: Instant) {
        let is_last_unexpected = self.last().is_some_and(|(_, last)| last.remarks().unexpected.is_some());
        if self.answers_wrongly() || is_last_unexpected {
            self.run_by(now);
        }
    }

    /// Sets whether the check is hurried, and so runs every `fastinter`. The first hurried run starts `fastinter` after
    /// the last result, or at once if that time is over.
    pub(in crate::check) fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        // A check whose state is about to change runs every `fastinter` anyway.
        if is_hurried && !self.is_hurried && !self.streak.is_changing() {
            let rested_at = self.last.as_ref().map_or(now, |(at, _)| *at + self.config.fastinter);
            self.run_by(rested_at.max(now));
        }
        self.is_hurried = is_hurried;
    }

    /// Brings the next run forward to this time, unless one is under way. A run that has started early stands for the
    /// next one, so it becomes due by this time.
    pub fn run_by(&mut self, time: Instant) {
        match &mut self.phase {
            RunPhase::Waiting { run_at } => *run_at = time.min(*run_at),
            RunPhase::Running { started, due_at, give_up_at, .. } if time.max(*started) < *due_at => {
                *due_at = time.max(*started);
                *give_up_at = *due_at + self.config.timeout;
            }
            _ => {}
        }
    }
}

// What the app and the reports can ask about one check's results, and the ways in which the app resets them.

/// Questions.
impl Schedule {
    /// `Unknown` until enough results agree, then `Up` or `Down`.
    pub fn state(&self) -> AppState {
        self.streak.state
    }

    /// How the last attempt ended, and when.
    pub fn last(&self) -> Option<(Instant, &Outcome)> {
        self.last.as_ref().map(|(at, outcome)| (*at, outcome))
    }

    /// Passes in a row.
    pub fn passes(&self) -> u16 {
        self.streak.passes
    }

    /// Failures in a row.
    pub fn fails(&self) -> u16 {
        self.streak.fails
    }

    /// When the current failures probably began.
    pub fn failing_since(&self) -> Option<Instant> {
        self.failing_since
    }

    /// Whether this machine lacks the resources to start the check, so that [`Schedule::state`] may be out of date.
    pub fn is_untried(&self) -> bool {
        self.streak.untried_since.is_some()
    }

    /// Whether the check is failing right now because of its responses: it has failed `fall` times in a row, and its
    /// latest run got a wrong status or body.
    pub fn answers_wrongly(&self) -> bool {
        self.streak.fails >= self.config.fall
            && self.last().is_some_and(|(_, outcome)| outcome.is_wrong_answer())
    }

    /// Whether the check's most recent failure was a wrong status or body. Unlike [`Schedule::answers_wrongly`], this
    /// needs only one failure, and stays true when the check passes again.
    pub(in crate::check) fn has_failed_by_answer(&self) -> bool {
        self.has_failed_by_answer
    }

    /// How the app's usual answer differs from the expected one.
    pub fn unexpected(&self) -> Option<Unexpected> {
        self.unexpected.usual
    }

    /// Whether the last pass took much longer than usual.
    pub(in crate::check) fn was_busy(&self) -> bool {
        self.latency.is_high()
    }

    /// Whether a pass has taken much longer than usual within about the last minute.
    pub(in crate::check) fn is_busy(&self) -> bool {
        self.latency.is_busy()
    }

    pub(in crate::check) fn score(&self) -> &Score {
        &self.score
    }

    /// How long the app may give no right answer, and still count as busy rather than broken.
    pub fn silence_max(&self) -> Duration {
        silence_max(&self.config)
    }
}

/// The time for which the app has failed its visitors.
impl Schedule {
    /// Counts the time from the last run until `now` as failed, if the check has failed `fall` times in a row.
    pub(in crate::check) fn count_outage_until(&mut self, now: Instant) {
        if self.streak.fails >= self.config.fall {
            self.loss.extend_failure(now, silence_max(&self.config));
        }
    }

    /// Returns the failed time that has accrued since the last call.
    pub(in crate::check) fn take_failed_time(&mut self) -> Duration {
        self.loss.take()
    }
}

/// Resets.
impl Schedule {
    /// Resets all results. An aborted run still has to exit before the next one starts.
    pub fn forget(&mut self) {
        self.streak = Streak::default();
        self.last = None;
        self.score = Score::default();
        self.unexpected = Default::default();
    }

    /// Resets the score, after a turn's command that may have repaired the app.
    ///
    /// A flaky check may be up only by chance. So it is set to down, and needs `rise` new passes. That is skipped if
    /// `is_tested` says that the check has passed since the command.
    pub(in crate::check) fn forget_score(&mut self, is_tested: bool) {
        if self.score.level() == TroubleLevel::Flaky && !is_tested {
            self.streak.set_down();
        }
        self.score = Score::default();
    }

    /// Starts the score at `level`, which says how badly the app was failing before picored restarted or reloaded. A
    /// check that already has a result keeps its own score.
    pub(in crate::check) fn resume(&mut self, now: Instant, level: TroubleLevel) {
        if self.last.is_none() {
            self.score = Score::resumed(now, &self.config, level);
        }
    }
}

#[cfg(test)]
mod tests;
