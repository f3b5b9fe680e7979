//! How this standby's copies of one app's data go, and when that is an alarm.

use core::time::Duration;

use super::own_hand_over::{Fault, Finding};
use crate::delivery::EventKind;
use crate::limits::REASON_MAX;
use crate::text::shortened;
use crate::time::Instant;

/// So many failures in a row are an alarm.
const FAILURES_MAX: u8 = 3;
/// So is this much time without a complete copy.
const SILENCE_MAX: Duration = Duration::from_secs(30 * 60);
/// A promotion without a last copy may lose this much, unless the operator forces it.
const LOSS_MAX_SECS: u64 = 5 * 60;

/// Only the time in which the primary takes writes counts, because its absence has an alarm of its own.
#[derive(Default)]
pub struct OwnDataCopy {
    failures: u8,
    /// Set if the last copy has ended, but this server would still lack something as the primary.
    has_lack: bool,
    /// Why the last one has failed, or what is lacking.
    pub cause: Box<str>,
    /// `None` while the primary takes no writes.
    awaited_since: Option<Instant>,
    /// When the primary was last seen to take writes, in Unix time. After a restart, that is assumed for the start.
    writes_until: u64,
    fault: Fault,
    /// Where this server has saved writes that the primary lacks. `None` until a child has looked, and empty if it has none.
    lost_writes: Option<Box<str>>,
    /// Set until the change of `lost_writes` has been passed on.
    has_news_of_writes: bool,
}

impl OwnDataCopy {
    pub fn update(&mut self, now: Instant, unix_secs: u64, has_writes: bool) {
        if has_writes || self.awaited_since.is_some() || self.writes_until == 0 {
            self.writes_until = unix_secs;
        }
        self.awaited_since = has_writes.then(|| self.awaited_since.unwrap_or(now));

        if self.next_deadline().is_some_and(|at| at <= now) {
            self.failures = FAILURES_MAX;
            self.handle_failure("no copy has finished for 30 min");
        }
    }

    /// Also for a server that is no standby.
    pub fn handle_success(&mut self) {
        self.failures = 0;
        self.has_lack = false;
        self.cause = "".into();
        self.awaited_since = None;
        self.fault.set(false);
    }

    /// A lack does not go away by itself, so it is an alarm at once.
    pub fn handle_lack(&mut self, lack: &str) {
        self.handle_success();
        self.has_lack = true;
        self.cause = shortened(lack, REASON_MAX).into();
        self.fault.set(true);
    }

    pub fn handle_lost_writes(&mut self, place: &str) {
        self.has_news_of_writes |= self.lost_writes.as_deref() != Some(place);
        self.lost_writes = Some(place.into());
    }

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

    pub fn is_failing(&self) -> bool {
        self.failures >= FAILURES_MAX || self.has_lack
    }

    /// For how long the primary has taken writes after the copy of that date.
    pub fn missing_secs(&self, copied_at: u64) -> u64 {
        self.writes_until.saturating_sub(copied_at)
    }

    pub fn is_stale(&self, copied_at: u64) -> bool {
        self.failures >= FAILURES_MAX || self.missing_secs(copied_at) > LOSS_MAX_SECS
    }

    pub fn poll_event(&mut self) -> Option<Finding> {
        self.fault.poll_event(
            (EventKind::DataCopyFailing, ""),
            (EventKind::DataCopyRecovered, "the copy is complete again"),
        )
    }

    /// A change of the alarm about lost writes, and where those are.
    pub fn poll_lost_writes(&mut self) -> Option<(EventKind, &str)> {
        let place = self.lost_writes.as_deref().filter(|_| core::mem::take(&mut self.has_news_of_writes))?;
        Some((if place.is_empty() { EventKind::WritesRecovered } else { EventKind::WritesLost }, place))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.awaited_since.filter(|_| self.failures < FAILURES_MAX).map(|since| since + SILENCE_MAX)
    }
}
