//! Derives an app's state on this server from what its checks have found, in three steps:
//!
//! 1. An unexpected answer counts as a failure, unless it is tolerated.
//! 2. The hold keeps a recovered app down until it has been stable for `hold_up`.
//! 3. The operator may force another state, such as maintenance.

use core::time::Duration;

use super::hold::{Held, Hold};
use super::tolerance::Tolerance;
use crate::check::version::Reading;
use crate::check::{App, AppState, Findings};
use crate::safety::ranking::site::OtherAnswers;
use crate::time::{Instant, duration, earliest};

/// An app's state on this server, before the site's need for it is considered.
#[derive(Default)]
pub struct LocalState {
    /// The findings after steps 1 and 2.
    findings: Findings,
    tolerance: Tolerance,
    /// The app is down only because its answer is unexpected.
    pub(super) is_rejected: bool,
    /// The end of the grace, while an app that is starting gives an unexpected answer.
    starting_until: Option<Instant>,
    pub(super) hold: Hold,
    forced: Option<Forced>,
    /// The state after step 3.
    state: AppState,
    failure: Option<Box<str>>,
}

/// A state that the operator has set.
#[derive(Clone, Copy)]
struct Forced {
    to: AppState,
    until: Option<Instant>,
}

impl LocalState {
    /// `is_kept_in` says that the server announces `up` despite its failures.
    pub(super) fn update(&mut self, now: Instant, app: &App, others: OtherAnswers, is_kept_in: bool) {
        if self.forced_until().is_some_and(|until| until <= now) {
            self.forced = None;
        }
        let was_down = self.hold.shown() == AppState::Down;
        let was_flaky = self.findings.is_flaky && app.config().removes_flaky;

        let is_up = (self.state == AppState::Up || is_kept_in) && self.forced.is_none();
        let findings = self.judge_answer(now, app, others, is_up);
        // An app only stops being flaky after it has passed for a long time, so it needs no further hold.
        let hold_up = if was_flaky { Duration::ZERO } else { app.config().hold_up };
        self.hold.update(now, findings.state, hold_up);
        self.findings = Findings { state: self.hold.shown(), ..findings };

        // While the app stays down it keeps its first cause, unless it becomes flaky.
        if self.findings.state != AppState::Down && !app.has_untried_check() {
            let earlier = self.failure.take();
            self.failure = findings.unexpected.and(app.unexpected_answer().map(Into::into).or(earlier));
        } else if !was_down || (app.is_out_as_flaky() && !was_flaky) {
            self.failure = Some(self.summary(now, app).into());
        }
        self.state = self.state_to_report(app);
    }

    /// Step 1.
    fn judge_answer(&mut self, now: Instant, app: &App, others: OtherAnswers, is_up: bool) -> Findings {
        let found = app.findings();
        (self.is_rejected, self.starting_until) = (false, None);
        if found.unexpected.is_none() {
            self.tolerance = Tolerance::None;
            return found;
        }

        self.tolerance = self.tolerance.next(now, others, is_up, app.config());
        let has_just_failed = found.has_just_failed || found.is_last_unexpected;
        match self.tolerance {
            Tolerance::Waiting | Tolerance::Shared => found,
            Tolerance::Ending(_) => Findings { has_just_failed, ..found },
            // A proxy may answer 404 until its app has started. That is not even reported, so it is tolerated only if another
            // server answers unexpectedly too.
            Tolerance::None if self.hold.shown() == AppState::Unknown && !app.failures_count(now) => {
                self.starting_until = Some(app.grace_until());
                Findings { has_just_failed, ..Findings::default() }
            }
            Tolerance::None => {
                self.is_rejected = found.state != AppState::Down;
                Findings {
                    state: AppState::Down,
                    unexpected: found.unexpected,
                    gives_errors: self.is_rejected || found.gives_errors || found.is_flaky,
                    answers_wrongly: found.answers_wrongly || found.is_last_unexpected,
                    is_closed: found.is_closed,
                    has_just_failed,
                    ..Findings::default()
                }
            }
        }
    }

    /// Step 3, and the cases in which the state is unknown.
    fn state_to_report(&self, app: &App) -> AppState {
        if !app.has_instance() {
            return AppState::Unknown;
        }
        if let Some(forced) = self.forced {
            return forced.to;
        }

        match self.hold.shown() {
            AppState::Down => AppState::Down,
            _ if app.has_untried_check() => AppState::Unknown,
            // An app does not come up until the first reading of its version has ended.
            _ if app.version() == Reading::Pending && self.state != AppState::Up => AppState::Unknown,
            shown => shown,
        }
    }

    pub(super) fn force(&mut self, to: Option<AppState>, until: Option<Instant>) {
        self.forced = to.map(|to| Forced { to, until });
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        earliest([
            self.hold.next_deadline(),
            self.tolerance.deadline(),
            self.starting_until,
            self.forced_until(),
        ])
    }

    /// Whether the checks should show soon that the answer is the expected one again.
    pub(super) fn awaits_repair(&self) -> bool {
        self.tolerance.deadline().is_some()
    }

    /// Whether the app's usual answer is unexpected, and no other server has a better one.
    pub fn shares_answer(&self) -> bool {
        self.tolerance == Tolerance::Shared
    }

    /// The forced state, or else that of the findings.
    pub fn state(&self) -> AppState {
        self.state
    }

    /// What the checks have found, with an unexpected answer judged and the hold applied. An override does not affect it.
    pub fn findings(&self) -> Findings {
        self.findings
    }

    pub fn held(&self) -> Option<Held> {
        self.hold.held()
    }

    /// Why the checks took the app down or cannot be started, or which unexpected answer they get.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Describes the hold, or else the worst check. A forced state is ignored.
    pub fn summary(&self, now: Instant, app: &App) -> String {
        let Some(until) = self.hold.until() else { return app.summary(now) };
        let secs_left = until.since(now).as_millis().div_ceil(1000) as u64;
        format!("held for {} more", duration::rounded(Duration::from_secs(secs_left)))
    }

    /// Whether the app is past its own start, so that it would need no new grace if only picored restarted. That is so
    /// if it is up, or if its grace is over and the checks have no result yet.
    pub fn has_started(&self, now: Instant, app: &App) -> bool {
        match self.hold.shown() {
            AppState::Unknown => app.has_instance() && app.failures_count(now),
            shown => shown == AppState::Up,
        }
    }

    /// Whether the app is forced up or down. Maintenance does not count.
    pub fn is_forced(&self) -> bool {
        self.forced.is_some_and(|forced| forced.to != AppState::Maint)
    }

    /// When the forced state or the maintenance ends by itself.
    pub fn forced_until(&self) -> Option<Instant> {
        self.forced.and_then(|forced| forced.until)
    }
}
