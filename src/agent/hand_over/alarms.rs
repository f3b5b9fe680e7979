//! What the tests have found about one site's hand-over and its refusal of writes on this server, and when that is an alarm.
//!
//! A child regularly tests the web server for two things. The first is whether it can hand the site's visitors over, and
//! the result is the site's *protection*: off, broken, partly or on. The second concerns a read-only standby: it is sent a
//! test write, and its refusal is the proof that it takes no writes. One failed test is only a *fault*. It becomes an alarm
//! if it lasts, and the hand-over is then called lost.

use core::time::Duration;

use crate::agent::logging::{Outbox, event_text};
use crate::delivery::{Delivery, EventKind};
use crate::safety::hand_over::Protection;
use crate::time::Instant;

/// The time for which tests must fail before that is an alarm. A restart of a web server takes less.
const BROKEN_MAX: Duration = Duration::from_secs(90);

/// The state of one site's hand-over on this server.
#[derive(Default)]
pub struct OwnHandOver {
    /// The result of the last test.
    pub protection: Protection,
    /// Set if the last pass has chosen the mark `out`, with which the web server hands all visitors over.
    pub is_out: bool,
    /// The time until which visitors may still have this server's address.
    pub visited_until: Instant,
    /// Set if the app is not up on some server, which may be why a test fails.
    pub has_down_server: bool,
    /// The fault that the hand-over has worked before, and does not work now. A hand-over that has never worked raises
    /// no alarm.
    loss: LastingFault,
}

/// Whether this server is a read-only standby, and has refused the test write.
#[derive(Default)]
pub struct OwnStandby {
    is_standby: bool,
    /// The fault that this standby has not refused the test write.
    no_proof: LastingFault,
}

/// A fault that repeated tests find. It becomes an alarm if it lasts for [`BROKEN_MAX`].
#[derive(Default)]
pub struct LastingFault {
    /// Set if the last test has failed.
    is_present: bool,
    /// The time of the first failed test that no other alarm explains.
    since: Option<Instant>,
    /// Whether the fault is an alarm. It is `None` until a test has decided that.
    is_alarm: Option<bool>,
    /// The value of `is_alarm` that the last event has reported.
    reported: Option<bool>,
}

/// The start or the end of an alarm.
pub struct AlarmChange {
    /// The event, which says which alarm this is and whether it starts or ends.
    pub kind: EventKind,
    /// The message for the operator. It is empty if the caller has to supply one.
    pub text: &'static str,
    /// Set if the event belongs in the log. It is false for the first result after the daemon's start, if that is good.
    pub is_news: bool,
}

impl OwnHandOver {
    /// Takes the result of a test. `has_worked` says whether this test or any earlier one has passed.
    pub fn handle_test(&mut self, now: Instant, protection: Protection, has_worked: bool) {
        self.protection = protection;
        self.loss.handle_test(now, has_worked && !protection.works());
    }

    /// Notes that the child which tests the hand-over or writes its marks has failed. That counts as a failed test if
    /// the hand-over has worked until now, or has worked before and is failing already.
    pub fn handle_failure(&mut self, now: Instant) {
        if self.protection.works() || self.loss.is_present {
            let has_worked = true;
            self.handle_test(now, Protection::Broken, has_worked);
        }
    }

    /// Restarts the wait for the alarm, because another fault, which has its own alarm, explains why the tests fail.
    pub fn excuse(&mut self) {
        self.loss.since = None;
    }

    pub fn poll_event(&mut self) -> Option<AlarmChange> {
        self.loss.poll_event(
            (EventKind::HandOverFailing, "the tests of the hand-over fail; run `picored doctor` there"),
            (EventKind::HandOverRecovered, "the hand-over is no longer broken"),
        )
    }

    /// Whether the hand-over has worked before, and its tests have now failed for long enough to be an alarm.
    pub fn is_lost(&self) -> bool {
        self.loss.is_alarm()
    }

    /// Whether the last test has found a fault.
    pub fn has_fault(&self) -> bool {
        matches!(self.protection, Protection::Broken | Protection::Partly)
    }

    /// Whether to test more often than usual: something is wrong, or this server relies on the hand-over right now.
    pub fn needs_watching(&self) -> bool {
        match self.protection {
            Protection::Off => self.loss.is_present,
            Protection::Broken | Protection::Partly => true,
            Protection::On => self.is_out,
        }
    }
}

impl OwnStandby {
    /// Records whether this server is a read-only standby. Returns whether it has just become one.
    pub fn set_role(&mut self, is_standby: bool) -> bool {
        if !is_standby {
            self.no_proof.clear();
        }
        let was_standby = core::mem::replace(&mut self.is_standby, is_standby);
        is_standby && !was_standby
    }

    /// Takes the result of the test write. It is ignored unless this server is a standby.
    pub fn handle_test(&mut self, now: Instant, has_refused: bool) {
        if self.is_standby {
            self.no_proof.handle_test(now, !has_refused);
        }
    }

    /// Whether the standby has failed its tests for long enough to be an alarm. [`Self::lacks_proof`] is true from the
    /// first failure.
    pub fn has_lost_proof(&self) -> bool {
        self.no_proof.is_alarm()
    }

    /// Whether this standby has failed its last test, in which it had to refuse a write.
    pub fn lacks_proof(&self) -> bool {
        self.no_proof.is_present
    }

    pub fn poll_event(&mut self) -> Option<AlarmChange> {
        self.no_proof.poll_event(
            (
                EventKind::StandbyWritable,
                "its web server does not refuse a test write; run `picored doctor` there",
            ),
            (EventKind::StandbyRecovered, "this server no longer takes writes as a standby"),
        )
    }
}

impl LastingFault {
    /// Takes the result of a test. One that passes ends the fault and its alarm.
    pub fn handle_test(&mut self, now: Instant, has_failed: bool) {
        if !has_failed {
            return self.clear();
        }

        self.is_present = true;
        let since = *self.since.get_or_insert(now);
        if now.since(since) >= BROKEN_MAX {
            self.is_alarm = Some(true);
        }
    }

    /// Raises or ends the alarm directly, for a fault that has its own rule for that.
    pub fn set(&mut self, is_alarm: bool) {
        self.is_alarm = Some(is_alarm);
    }

    pub fn is_alarm(&self) -> bool {
        self.is_alarm == Some(true)
    }

    /// Ends the fault and its alarm, but remembers what was reported.
    fn clear(&mut self) {
        *self = Self { is_alarm: Some(false), reported: self.reported, ..Self::default() };
    }

    /// Returns the `alarm` or the `recovery`, once for each change.
    pub fn poll_event(
        &mut self,
        alarm: (EventKind, &'static str),
        recovery: (EventKind, &'static str),
    ) -> Option<AlarmChange> {
        let is_alarm = self.is_alarm?;
        if self.reported == Some(is_alarm) {
            return None;
        }
        let before = self.reported.replace(is_alarm);
        let (kind, text) = if is_alarm { alarm } else { recovery };
        Some(AlarmChange { kind, text, is_news: is_alarm || before.is_some() })
    }
}

impl AlarmChange {
    /// Tells the event handlers, and the log if the change is news.
    pub fn report(&self, now: Instant, app: &str, text: &str, delivery: &mut Delivery, outbox: &mut Outbox) {
        delivery.handle_own_state(self.kind, Some(app), text);
        if self.is_news {
            outbox.emit(event_text::of_own_app(now, self.kind, app, text));
        }
    }
}
