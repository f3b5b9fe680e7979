//! Tracks whether this standby succeeds in copying one app's data from the primary, and raises an alarm if not. It also tracks
//! whether the standby has had visitors, whose writes the next copy must save.

use core::time::Duration;

use crate::agent::hand_over::alarms::{AlarmChange, LastingFault};
use crate::delivery::EventKind;
use crate::limits::REASON_MAX;
use crate::text::shortened;
use crate::time::Instant;

/// The number of failed copies in a row that raises the alarm.
const FAILURES_MAX: u8 = 3;
/// The time without a complete copy that raises the alarm.
const SILENCE_MAX: Duration = Duration::from_mins(30);
/// The most seconds of writes that a promotion without a final copy may lose, unless the operator forces it.
const LOSS_MAX_SECS: u64 = 5 * 60;
/// For how long clients may still use a standby's address after the primary has returned.
const LINGER: Duration = Duration::from_mins(5);

/// Whether this standby may have writes of its own, because it has served instead of the primary.
#[derive(Default)]
pub struct Service {
    /// Until when visitors may come. `None` once a copy has begun after that.
    until: Option<Instant>,
    /// Set if the standby has served at the last pass.
    is_serving: bool,
}

impl Service {
    /// `is_serving` says whether the standby gets visitors now.
    pub fn update(&mut self, now: Instant, is_serving: bool) {
        if is_serving || self.is_serving {
            self.until = Some(now + LINGER);
        }
        self.is_serving = is_serving;
    }

    /// The command of a turn may change the data too, and those are no writes of visitors. The turn makes a copy before that.
    pub fn handle_own_turn(&mut self, now: Instant) {
        self.until = self.until.map(|until| until.min(now));
        self.is_serving = false;
    }

    /// Notes a complete copy that has taken this long.
    pub fn handle_copy(&mut self, now: Instant, age: Duration) {
        if !self.is_serving && self.until.is_some_and(|until| until + age <= now) {
            self.until = None;
        }
    }

    pub fn has_served(&self) -> bool {
        self.until.is_some()
    }
}

/// The state of this standby's copy of one app's data. Failures count only while the primary takes writes, because a
/// missing primary has its own alarm.
#[derive(Default)]
pub struct OwnDataCopy {
    /// The number of failed copies in a row.
    failures: u8,
    /// Set if the last copy has finished, but this server still lacks something that it would need as the primary.
    has_lack: bool,
    /// Why the last copy has failed, or what this server lacks.
    pub cause: Box<str>,
    /// Since when the next complete copy has been awaited. `None` while the primary takes no writes.
    awaited_since: Option<Instant>,
    /// When the primary was last seen to take writes, in Unix seconds. It is 0 until the first update.
    pub writes_until: u64,
    /// Set if the primary took writes at the last update.
    had_writes: bool,
    /// The alarm that the copy fails.
    fault: LastingFault,
    /// The path at which this server has saved *lost writes*: data that it had, but that the primary lacks. `None`
    /// until a child has looked for them, and empty if there are none.
    lost_writes: Option<Box<str>>,
    /// Set until the change of `lost_writes` has been passed on.
    has_news_of_writes: bool,
}

impl OwnDataCopy {
    /// Notes whether the primary takes writes now.
    pub fn note_writes(&mut self, unix_secs: u64, has_writes: bool) {
        // If the primary took writes at the last update, it may have done so until now. A new process assumes the same.
        let is_first_update = self.writes_until == 0;
        if has_writes || self.had_writes || is_first_update {
            self.writes_until = unix_secs;
        }
        self.had_writes = has_writes;
    }

    /// Raises the alarm after [`SILENCE_MAX`] without a complete copy. `has_writes` is set while this server is a standby whose
    /// primary takes writes.
    pub fn update(&mut self, now: Instant, has_writes: bool) {
        self.awaited_since = if has_writes { self.awaited_since.or(Some(now)) } else { None };

        if self.next_deadline().is_some_and(|at| at <= now) {
            // Such a long wait counts as enough failures for the alarm.
            self.failures = FAILURES_MAX;
            self.handle_failure("no copy has finished for 30 min");
        }
    }

    /// Records a complete copy and ends the alarm. It is also called on a server that is not a standby.
    pub fn handle_success(&mut self) {
        self.failures = 0;
        self.has_lack = false;
        self.cause = "".into();
        self.awaited_since = None;
        self.fault.set(false);
    }

    /// Records a finished copy after which this server still lacks something. That does not go away by itself, so it
    /// raises the alarm at once.
    pub fn handle_lack(&mut self, lack: &str) {
        self.handle_success();
        self.has_lack = true;
        self.cause = shortened(lack, REASON_MAX).into();
        self.fault.set(true);
    }

    /// Records where this server has saved lost writes. An empty `place` means that there are none.
    pub fn handle_lost_writes(&mut self, place: &str) {
        self.has_news_of_writes |= self.lost_writes.as_deref() != Some(place);
        self.lost_writes = Some(place.into());
    }

    /// Records a failed copy, unless the primary takes no writes.
    pub fn handle_failure(&mut self, cause: &str) {
        if self.awaited_since.is_none() {
            return;
        }
        self.failures = self.failures.saturating_add(1);
        self.cause = shortened(cause, REASON_MAX).into();
        if self.is_failing() {
            self.fault.set(true);
        }
    }

    /// Whether the alarm applies: too many copies have failed, or this server lacks something.
    pub fn is_failing(&self) -> bool {
        self.failures >= FAILURES_MAX || self.has_lack
    }

    /// For how many seconds the primary has taken writes since the copy that was made at `copied_at`.
    pub fn missing_secs(&self, copied_at: u64) -> u64 {
        self.writes_until.saturating_sub(copied_at)
    }

    /// Whether the copy that was made at `copied_at` may lack too much, because copying keeps failing or it is old.
    pub fn is_stale(&self, copied_at: u64) -> bool {
        self.failures >= FAILURES_MAX || self.missing_secs(copied_at) > LOSS_MAX_SECS
    }

    /// Returns the start or the end of the alarm once. The start has no text, because the caller uses `cause`.
    pub fn poll_event(&mut self) -> Option<AlarmChange> {
        self.fault.poll_event(
            (EventKind::DataCopyFailing, ""),
            (EventKind::DataCopyRecovered, "the copy is complete again"),
        )
    }

    /// Returns a change of the alarm about lost writes once, with the place where they are saved.
    pub fn poll_lost_writes(&mut self) -> Option<(EventKind, &str)> {
        let place = self.lost_writes.as_deref()?;
        if !self.has_news_of_writes {
            return None;
        }
        self.has_news_of_writes = false;
        Some((if place.is_empty() { EventKind::WritesRecovered } else { EventKind::WritesLost }, place))
    }

    /// When the wait for a complete copy becomes an alarm.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.failures >= FAILURES_MAX {
            return None;
        }
        Some(self.awaited_since? + SILENCE_MAX)
    }
}
