//! Remembers when a member was last absent, and in which way. The safety rules use this for a server's hold, and to
//! decide whether a silent server leaves DNS early.
//!
//! An *absence* is a time of over 4 s in which the member did not answer. It can be of two kinds, or both:
//!
//! - An *outage* lasted over 10 s, or the member was declared failed. If outages follow each other closely, the member
//!   flaps, and waits longer before it is published again.
//! - A *pause* ended with the same process coming back, as after a frozen virtual machine. If such a member falls
//!   silent again, it is probably only pausing, so it is not removed from DNS early.

use core::time::Duration;

use crate::time::{Instant, flap};

/// The longest time without an answer that does not count as an absence.
const ABSENCE_FROM: Duration = Duration::from_secs(4);
/// The length beyond which an absence counts as an outage, like a failure. Packet loss rarely causes such a long one.
pub const SILENCE_LONG: Duration = Duration::from_secs(10);
/// How long after a pause a server is likely to pause again.
const PAUSES_FOR: Duration = Duration::from_hours(1);

/// The recent absences of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Absences {
    /// When the last absence ended.
    pub returned: Option<Instant>,
    /// When the last pause ended. The member's process survived it, so the server was only frozen or cut off.
    pub paused: Option<Instant>,
    /// When the last outage ended.
    pub(super) recovered: Option<Instant>,
    /// How many outages in a row have followed another within [`flap::WINDOW`].
    pub flaps: u32,
}

impl Absences {
    /// Records that the member answers again. `away_for` is how long it did not, or [`Duration::MAX`] if it was
    /// declared failed. `is_new_process` says that picored was restarted there meanwhile.
    pub(super) fn handle_return(&mut self, now: Instant, away_for: Duration, is_new_process: bool) {
        if away_for <= ABSENCE_FROM {
            return;
        }

        let is_outage = away_for > SILENCE_LONG;
        if !self.had_outage(now) {
            self.flaps = 0;
        } else if is_outage {
            self.flaps = self.flaps.saturating_add(1);
        }

        self.returned = Some(now);
        if is_outage {
            self.recovered = Some(now);
        }
        if !is_new_process {
            self.paused = Some(now);
        }
    }

    /// Whether a new absence is probably just another pause. It is never so for a server that flaps.
    pub fn may_be_pausing(&self, now: Instant) -> bool {
        let has_paused_recently = self.paused.is_some_and(|at| now.since(at) < PAUSES_FOR);
        let is_flapping = self.flaps > 0 && self.had_outage(now);
        has_paused_recently && !is_flapping
    }

    /// Whether an outage ended so recently that another one would count as a flap.
    fn had_outage(&self, now: Instant) -> bool {
        self.recovered.is_some_and(|at| now.since(at) < flap::WINDOW)
    }
}
