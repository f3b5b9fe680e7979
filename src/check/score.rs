//! Judges one check by its recent results. `fall` only finds failures that come in a row. This file finds an app that fails
//! now and then, or answers late, as an overloaded one does.
//!
//! A *burst* is a failure after a pass, together with the failures that directly follow it. Each burst adds 20 *points*,
//! and each pass takes off one, so the points grow if more than one run in twenty begins a burst (a cumulative sum: Page,
//! 1954). For example, a check that fails every fifth run gains 16 points each time, and is *flaky* once it has 100.
//!
//! *Trouble* is the record of these failures. Even a single failure opens it; its [`TroubleLevel`] says whether they amount
//! to strain. Apart from that, an app *still answers* while its last right answer, even a late one, is recent. After that
//! it counts as broken rather than busy.

use core::fmt;
use core::time::Duration;

use super::{AppState, CheckConfig, Config, Trend};
use crate::time::Instant;

#[derive(Debug, Default)]
pub struct Score {
    /// The record of recent failures. It exists from a failure until the check has passed for [`calm_time`].
    trouble: Option<Box<Trouble>>,
    /// When the app stops counting as answering: [`silence_max`] after its last correct response, even a late one.
    /// `None` if the port has closed since.
    answers_until: Option<Instant>,
    /// When the current run should have its answer, if the app is as slow as before. The app counts as answering until
    /// then.
    awaited_until: Option<Instant>,
}

/// A check's recent failures.
#[derive(Debug, Default)]
pub struct Trouble {
    /// The cumulative sum. A failure after a pass adds [`FAILURE_POINTS`], and a pass takes off one.
    points: u16,
    level: TroubleLevel,
    /// How many times the check has failed right after a pass.
    bursts: u8,
    /// Whether one of these failures has reached `fall`.
    has_been_down: bool,
    /// Whether one of these failures was a timeout.
    has_timed_out: bool,
    /// How long the last late answer took.
    delay: Option<Duration>,
    failed_at: Instant,
    /// The time of the last failure that directly followed another, or came while the points of an earlier one were left.
    /// An isolated failure does not set this, because any server has one now and then.
    relapsed_at: Option<Instant>,
    /// The text of the last failure. It is empty in a score from [`Score::resumed`].
    cause: Box<str>,
    /// The number of runs. It is halved together with `failures` at [`CHECKS_COUNTED_MAX`], so that old results fade.
    checks: u16,
    failures: u16,
}

/// How bad the recent failures are. The level only rises, until the whole [`Trouble`] is forgotten. Any level above
/// `Steady` is strain, as long as the app still answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TroubleLevel {
    /// The check has had at most one outage, such as a restart.
    #[default]
    Steady,
    /// The check has failed again soon after a pass, has got a late answer, or has timed out after getting slower.
    Suspected,
    /// The check fails too large a share of its runs.
    Flaky,
}

/// A run that failed although the port was open.
pub struct FailedRun<'a> {
    pub cause: &'a str,
    /// Whether the previous run passed. Failures in a row count once, because `fall` judges them.
    pub follows_pass: bool,
    /// The answer was right, but came after the timeout.
    pub is_late: bool,
    /// The last success took much longer than usual.
    pub was_busy: bool,
    pub took: Duration,
    /// `fall` has been reached.
    pub is_down: bool,
    /// A run has timed out since the last pass.
    pub has_timed_out: bool,
}

impl Score {
    /// The score of a new check whose app is known to be at `level`.
    pub fn resumed(now: Instant, config: &CheckConfig, level: TroubleLevel) -> Self {
        let points = if level == TroubleLevel::Flaky { FLAKY_POINTS } else { FAILURE_POINTS };
        let trouble = Trouble { points, level, failed_at: now, ..Trouble::default() };
        Self {
            trouble: Some(Box::new(trouble)),
            answers_until: Some(now + silence_max(config)),
            awaited_until: None,
        }
    }

    /// If an app that still answers has been late before, gives this run as long as that answer took, plus the timeout. The
    /// app still counts as answering during that wait.
    pub fn handle_run_start(&mut self, now: Instant, config: &CheckConfig) {
        self.awaited_until = None;
        if self.answers_until > Some(now)
            && let Some(delay) = self.trouble().and_then(|trouble| trouble.delay)
        {
            self.awaited_until = Some(now + delay + config.timeout);
        }
    }

    pub fn handle_run_end(&mut self) {
        self.awaited_until = None;
    }

    pub fn handle_pass(&mut self, now: Instant, config: &CheckConfig) {
        self.answers_until = Some(now + silence_max(config));

        let Some(trouble) = &mut self.trouble else { return };
        trouble.points = trouble.points.saturating_sub(1);
        trouble.count_check();
        // The trouble is forgotten after `calm_time` without a failure. If the points are back at zero, that time counts
        // from the last failure that closely followed another. So a rare isolated failure does not start it again.
        let calm_since = match trouble.relapsed_at {
            Some(relapsed_at) if trouble.points == 0 => relapsed_at,
            _ => trouble.failed_at,
        };
        if now.since(calm_since) >= calm_time(config) {
            self.trouble = None;
        }
    }

    pub fn handle_failure(&mut self, now: Instant, config: &CheckConfig, failure: &FailedRun<'_>) {
        if failure.is_late {
            self.answers_until = Some(now + silence_max(config));
        } else if !self.still_answers(now) && !failure.has_timed_out {
            // The app has given only errors for `silence_max`. That is a plain outage, so its earlier score is dropped.
            self.trouble = Some(Box::new(Trouble { bursts: 1, ..Trouble::default() }));
        }

        self.trouble.get_or_insert_default().add(now, failure);
    }

    /// Handles a run that found the port closed. That adds no points: it is no sign of load, and restarts of the web
    /// server must not add up.
    pub fn handle_closed_port(&mut self) {
        self.answers_until = None;
    }

    pub fn level(&self) -> TroubleLevel {
        self.trouble.as_ref().map_or(TroubleLevel::Steady, |trouble| trouble.level)
    }

    pub fn trouble(&self) -> Option<&Trouble> {
        self.trouble.as_deref()
    }

    /// Whether the recent failures include a correct answer that came after the timeout.
    pub fn is_slow(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.delay.is_some())
    }

    /// Says whether the app passes or fails now. After repeated failures the trend is mixed, because a few results in a
    /// row prove nothing then.
    pub fn trend(&self, now: Instant, state: AppState) -> Trend {
        let Some(trouble) = self.trouble() else { return Trend::Passes };
        // A flaky check always has a mixed trend. Any other passes if it is up, and either has not failed for `QUIET_TIME`
        // or has recovered from one plain outage. It fails if it is down in one plain outage, without a late answer.
        let is_quiet = trouble.level != TroubleLevel::Flaky && now.since(trouble.failed_at) >= QUIET_TIME;
        let is_one_outage =
            trouble.level != TroubleLevel::Flaky && (1..=OUTAGE_BURSTS_MAX).contains(&trouble.bursts);

        match state {
            AppState::Up if is_quiet || (is_one_outage && trouble.has_been_down) => Trend::Passes,
            AppState::Down if is_one_outage && trouble.delay.is_none() => Trend::Fails,
            _ => Trend::Mixed,
        }
    }

    /// Whether points of a recent burst are left. The check may then run at a shorter interval, to show sooner whether the
    /// failures recur.
    pub fn is_in_doubt(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.points > 0)
    }

    /// Whether the app has given a right answer lately. That tells a busy app from a broken one.
    pub fn still_answers(&self, now: Instant) -> bool {
        self.answers_until() > Some(now)
    }

    /// When [`Score::still_answers`] ends.
    pub fn answers_until(&self) -> Option<Instant> {
        self.answers_until.max(self.awaited_until)
    }
}

impl Trouble {
    /// Records a failed run, and raises the level if the failures now suggest strain or flakiness.
    fn add(&mut self, now: Instant, failure: &FailedRun<'_>) {
        // A burst that begins after a quiet time may have another cause. So forget that the app was slow before.
        if failure.follows_pass && now.since(self.failed_at) >= QUIET_TIME {
            self.delay = None;
        }

        self.has_timed_out |= failure.has_timed_out;
        if self.points > 0 || !failure.follows_pass {
            self.relapsed_at = Some(now);
        }
        let is_relapse = failure.follows_pass && self.would_relapse();
        if failure.follows_pass {
            self.bursts = self.bursts.saturating_add(1);
            self.points = (self.points + FAILURE_POINTS).min(FLAKY_POINTS);
        }

        if self.points == FLAKY_POINTS {
            self.level = TroubleLevel::Flaky;
        } else if is_relapse || failure.is_late || (failure.was_busy && failure.has_timed_out) {
            self.level = self.level.max(TroubleLevel::Suspected);
        }

        self.has_been_down |= failure.is_down;
        if failure.is_late {
            self.delay = Some(failure.took);
        }
        self.failed_at = now;
        self.cause = failure.cause.into();
        self.failures += 1;
        self.count_check();
    }

    /// Whether a new burst would be a sign of strain.
    ///
    /// If the check has not been down, it is one while points of the last burst are left. If it has been down, a second
    /// outage with nothing but errors is more likely a repair that has not held. It then takes a timeout, or a third burst.
    fn would_relapse(&self) -> bool {
        if self.has_been_down { self.has_timed_out || self.bursts >= 2 } else { self.points > 0 }
    }

    pub fn failed_at(&self) -> Instant {
        self.failed_at
    }

    fn count_check(&mut self) {
        self.checks += 1;
        if self.checks == CHECKS_COUNTED_MAX {
            self.checks /= 2;
            self.failures /= 2;
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.cause.is_empty() {
            return f.write_str("failed some checks before the last restart or reload");
        }
        let percent = (100 * self.failures).div_ceil(self.checks.max(1));
        write!(f, "fails {percent} % of its checks: {}", self.cause)
    }
}

impl Config {
    /// How long the checks must pass until their failures are forgotten.
    pub fn calm_time(&self) -> Duration {
        self.checks.iter().map(calm_time).max().unwrap_or_default()
    }
}

/// How long a check must pass until its failures are forgotten: 5 minutes by default.
fn calm_time(config: &CheckConfig) -> Duration {
    (config.fastinter * u32::from(FLAKY_POINTS)).min(CALM_TIME_MAX)
}

/// How long an app may give no right answer and still count as busy: 60 s by default.
pub fn silence_max(config: &CheckConfig) -> Duration {
    config.interval * 2 * u32::from(config.fall)
}

/// The points for a failure that follows a pass. Each pass takes off one point.
const FAILURE_POINTS: u16 = 20;
/// The points at which a check is flaky. It takes at least six separate failures to get there.
const FLAKY_POINTS: u16 = 100;
/// The most bursts that still count as one outage: the outage itself, and one failure shortly before it.
const OUTAGE_BURSTS_MAX: u8 = 2;
/// The time without a failure after which earlier failures no longer affect the trend, or explain a new one.
const QUIET_TIME: Duration = Duration::from_secs(60);
const CHECKS_COUNTED_MAX: u16 = 200;
const CALM_TIME_MAX: Duration = Duration::from_secs(600);
