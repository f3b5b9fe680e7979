//! What a member's recent absences say about it. The hold rule and the deadtime rule use this.
//!
//! An *absence* is a time of over 4 s in which the member did not answer. It is an *outage* if it lasted over 10 s, or the
//! member was declared failed. It is a *pause* if the same process came back, as after a frozen virtual machine. One
//! absence can be both. After an outage, a member waits longer to be published if it flaps. After a pause, it is not
//! removed early.

use core::time::Duration;

use crate::time::{Instant, flap};

/// The longest time without an answer that does not count as an absence.
const ABSENCE_FROM: Duration = Duration::from_secs(4);
/// The length beyond which an absence counts as an outage, like a failure. Packet loss rarely causes such a long one.
pub const SILENCE_LONG: Duration = Duration::from_secs(10);
/// How long after a pause a server is likely to pause again.
const PAUSES_FOR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Absences {
    /// When the last absence ended.
    pub returned: Option<Instant>,
    /// When the last absence ended that the member's process survived, because the server had only paused or was cut off.
    pub paused: Option<Instant>,
    /// When the last outage ended.
    pub(super) recovered: Option<Instant>,
    /// How many outages in a row have followed another within [`flap::WINDOW`].
    pub flaps: u32,
}

impl Absences {
    /// Records that the member is back after it was `away_for` so long. That is [`Duration::MAX`] if it had failed.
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
        self.paused = (!is_new_process).then_some(now).or(self.paused);
    }

    /// Whether a new absence is probably just another pause. It is never so for a server that flaps.
    pub fn may_be_pausing(&self, now: Instant) -> bool {
        self.paused.is_some_and(|at| now.since(at) < PAUSES_FOR) && !(self.flaps > 0 && self.had_outage(now))
    }

    fn had_outage(&self, now: Instant) -> bool {
        self.recovered.is_some_and(|at| now.since(at) < flap::WINDOW)
    }
}
