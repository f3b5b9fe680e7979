//! What the tests have found about one site's hand-over and its refusal of writes on this server, and when that is an alarm.

use core::time::Duration;

use crate::delivery::EventKind;
use crate::safety::hand_over::Protection;
use crate::time::Instant;

/// Tests must fail for this long, so that a restart of a web server is no alarm.
const BROKEN_MAX: Duration = Duration::from_secs(90);

#[derive(Default)]
pub struct OwnHandOver {
    pub protection: Protection,
    /// By the hand-over rule, as of the last pass.
    pub is_out: bool,
    /// Until then, visitors may still have this server's address.
    pub visited_until: Instant,
    /// The app is not up on some server, which may be why a test fails.
    pub has_down_server: bool,
    /// It has worked before, and does not now.
    loss: Fault,
}

/// Whether this server is a read-only standby, and has refused the test write.
#[derive(Default)]
pub struct OwnStandby {
    is_standby: bool,
    no_proof: Fault,
}

/// What tests find, and is an alarm if it lasts.
#[derive(Default)]
pub(super) struct Fault {
    is_present: bool,
    /// The first failed test that had no excuse.
    since: Option<Instant>,
    /// `None` until a test has decided.
    is_alarm: Option<bool>,
    reported: Option<bool>,
}

/// A change of an alarm.
pub struct Finding {
    pub kind: EventKind,
    pub text: &'static str,
    /// It belongs in the log.
    pub is_news: bool,
}

impl OwnHandOver {
    pub fn handle_test(&mut self, now: Instant, protection: Protection, has_worked: bool) {
        self.protection = protection;
        self.loss.handle_test(now, has_worked && !protection.works());
    }

    /// A child could not write the marks or their links.
    pub fn handle_failure(&mut self, now: Instant) {
        if self.protection.works() || self.loss.is_present {
            self.handle_test(now, Protection::Broken, true);
        }
    }

    /// A fault that has an alarm of its own explains why the tests fail.
    pub fn excuse(&mut self) {
        self.loss.since = None;
    }

    pub fn poll_event(&mut self) -> Option<Finding> {
        self.loss.poll_event(
            (EventKind::HandOverFailing, "the tests of the hand-over fail; run `picored doctor` there"),
            (EventKind::HandOverRecovered, "the hand-over is no longer broken"),
        )
    }

    /// It has worked, and its tests have failed for long enough to be an alarm.
    pub fn is_lost(&self) -> bool {
        self.loss.is_alarm()
    }

    /// The last test has found a fault.
    pub fn has_fault(&self) -> bool {
        matches!(self.protection, Protection::Broken | Protection::Partly)
    }

    pub fn needs_watching(&self) -> bool {
        match self.protection {
            Protection::Off => self.loss.is_present,
            Protection::Broken | Protection::Partly => true,
            Protection::On => self.is_out,
        }
    }
}

impl OwnStandby {
    /// Returns whether this server has just become a standby.
    pub fn set_role(&mut self, is_standby: bool) -> bool {
        if !is_standby {
            self.no_proof.clear();
        }
        let was_standby = core::mem::replace(&mut self.is_standby, is_standby);
        is_standby && !was_standby
    }

    pub fn handle_test(&mut self, now: Instant, has_refused: bool) {
        if self.is_standby {
            self.no_proof.handle_test(now, !has_refused);
        }
    }

    /// Its tests have failed for long enough to be an alarm.
    pub fn has_lost_proof(&self) -> bool {
        self.no_proof.is_alarm()
    }

    pub fn lacks_proof(&self) -> bool {
        self.no_proof.is_present
    }

    pub fn poll_event(&mut self) -> Option<Finding> {
        self.no_proof.poll_event(
            (
                EventKind::StandbyWritable,
                "its web server does not refuse a test write; run `picored doctor` there",
            ),
            (EventKind::StandbyRecovered, "this server no longer takes writes as a standby"),
        )
    }
}

impl Fault {
    pub(super) fn handle_test(&mut self, now: Instant, has_failed: bool) {
        if !has_failed {
            return self.clear();
        }

        self.is_present = true;
        let since = *self.since.get_or_insert(now);
        if now.since(since) >= BROKEN_MAX {
            self.is_alarm = Some(true);
        }
    }

    /// For a fault that has its own rule for when it is an alarm.
    pub(super) fn set(&mut self, is_alarm: bool) {
        self.is_alarm = Some(is_alarm);
    }

    pub(super) fn is_alarm(&self) -> bool {
        self.is_alarm == Some(true)
    }

    fn clear(&mut self) {
        *self = Self { is_alarm: Some(false), reported: self.reported, ..Self::default() };
    }

    pub(super) fn poll_event(
        &mut self,
        alarm: (EventKind, &'static str),
        recovery: (EventKind, &'static str),
    ) -> Option<Finding> {
        let is_alarm = self.is_alarm.filter(|_| self.is_alarm != self.reported)?;
        let before = self.reported.replace(is_alarm);
        let (kind, text) = if is_alarm { alarm } else { recovery };
        Some(Finding { kind, text, is_news: is_alarm || before.is_some() })
    }
}
