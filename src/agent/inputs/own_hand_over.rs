//! What the tests have found about one site's hand-over on this server, and when that is an alarm.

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
    /// It has worked before, and does not now.
    is_lost: bool,
    /// The first failed test since the last [`OwnHandOver::excuse`].
    lost_since: Option<Instant>,
    /// `None` until a test has decided.
    found: Option<EventKind>,
    reported: Option<EventKind>,
}

impl OwnHandOver {
    pub fn handle_test(&mut self, now: Instant, protection: Protection, has_worked: bool) {
        self.protection = protection;
        self.is_lost = has_worked && !protection.works();

        if !self.is_lost {
            self.lost_since = None;
            self.found = Some(EventKind::HandOverRecovered);
        } else if now.since(*self.lost_since.get_or_insert(now)) >= BROKEN_MAX {
            self.found = Some(EventKind::HandOverFailing);
        }
    }

    /// A child could not write the marks or their links.
    pub fn handle_failure(&mut self, now: Instant) {
        if self.protection.works() || self.is_lost {
            self.handle_test(now, Protection::Broken, true);
        }
    }

    /// A fault that has an alarm of its own explains why the tests fail.
    pub fn excuse(&mut self) {
        self.lost_since = None;
    }

    /// Returns a new finding, and whether it belongs in the log.
    pub fn poll_event(&mut self) -> Option<(EventKind, bool)> {
        let kind = self.found.filter(|_| self.found != self.reported)?;
        let before = self.reported.replace(kind);
        Some((kind, kind.is_alarm() || before.is_some()))
    }

    pub fn needs_watching(&self) -> bool {
        match self.protection {
            Protection::Off => self.is_lost,
            Protection::Broken | Protection::Partly => true,
            Protection::On => self.is_out,
        }
    }
}
