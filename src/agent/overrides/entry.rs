//! One override: a state that an operator has forced on an app, or a maintenance.
//!
//! For example, `picored maint on --app web` makes an override with `app: Some("web")` and `state: Maint`. If the
//! maintenance is a turn of a rolling maintenance, `turn` says how far that has come.

use core::time::Duration;

use super::turn::{StateBefore, Turn, TurnStage, Work};
use crate::check::AppState;
use crate::control::FOR_MAX_SECS;
use crate::time::Instant;

/// A forced state or a maintenance, with what it applies to.
#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// The node that the override applies to. `None` means this node. Only maintenance can name another node.
    pub node: Option<Box<str>>,
    /// The app that the override applies to. `None` means all apps, which only maintenance can apply to.
    pub app: Option<Box<str>>,
    /// Up, down or maintenance.
    pub state: AppState,
    /// The expiry time and the total duration.
    pub until: Option<(Instant, Duration)>,
    /// When it was set, in Unix seconds; 0 if the date was unknown.
    pub at: u64,
    /// The operator who has set it. Empty if unknown.
    pub by: Box<str>,
    /// The operator's reason, or why the turn has failed. It may be empty.
    pub reason: Box<str>,
    /// Set if this is the maintenance of a turn, which `maint on --wait` or `maint run` has begun.
    pub turn: Option<Turn>,
}

impl Override {
    /// Whether this override replaces `other`. It does if both have the same node, app and kind. There are three kinds:
    /// a forced state, a plain maintenance, and a turn.
    pub(super) fn replaces(&self, other: &Self) -> bool {
        let kind = |entry: &Self| (entry.state == AppState::Maint, entry.turn.is_some());
        (&self.node, &self.app, kind(self)) == (&other.node, &other.app, kind(other))
    }

    /// Whether the override applies to `app` on this node.
    pub(super) fn covers_own(&self, app: &str) -> bool {
        self.node.is_none() && self.app.as_deref().is_none_or(|name| name == app)
    }

    /// When it expires, in Unix seconds.
    pub fn end(&self) -> Option<u64> {
        Some(self.at.saturating_add(self.until?.1.as_secs()))
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.until.is_some_and(|(at, _)| at <= now)
    }
}

/// The methods for an override that may belong to a turn.
impl Override {
    /// Whether the override belongs to the turn of `app`. With `None`, the turn of any app counts.
    pub fn is_turn_of(&self, app: Option<&str>) -> bool {
        self.turn.is_some() && app.is_none_or(|app| self.app.as_deref() == Some(app))
    }

    /// Whether the override belongs to a turn in which the operator does this kind of work.
    pub(super) fn is_for(&self, work: Work) -> bool {
        self.turn.is_some_and(|turn| turn.work == work)
    }

    /// Whether the override belongs to a turn, and the app was in this state when the turn began.
    pub fn was(&self, before: StateBefore) -> bool {
        self.turn.is_some_and(|turn| turn.before == before)
    }

    /// Whether the override belongs to a turn whose command has failed.
    pub fn has_failed(&self) -> bool {
        self.turn.is_some_and(|turn| turn.stage.has_failed())
    }

    /// Whether this is a turn of `maint run` whose command may have changed `app`, and has not succeeded yet.
    pub fn is_unproven(&self, app: &str) -> bool {
        self.is_turn_of(Some(app))
            && self.turn.is_some_and(|turn| turn.work != Work::Manual && !turn.stage.awaits_checks())
    }

    /// Records that the turn has failed, and extends the maintenance to the longest time that any override may last.
    /// The server must stay out until it is repaired, because its checks may pass although a release is only half done.
    pub fn fail(&mut self, now: Instant, reason: &str) {
        let time = Duration::from_secs(FOR_MAX_SECS);
        self.until = Some((now + time, time));
        self.change_stage(|_| TurnStage::Failed);
        self.reason = reason.into();
    }

    /// Applies `change` to the stage of the turn. It does nothing if the override belongs to no turn.
    pub fn change_stage(&mut self, change: fn(TurnStage) -> TurnStage) {
        if let Some(turn) = &mut self.turn {
            turn.stage = change(turn.stage);
        }
    }
}
