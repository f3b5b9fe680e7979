//! What a member's recent absences say about it. The safety rules hold and deadtime read that.

use core::time::Duration;

use crate::time::{Instant, flap};

/// A shorter silence is no absence.
const SILENCE_SHORT: Duration = Duration::from_secs(4);
/// A longer silence is an outage, like a failure. Packet loss rarely causes one.
pub const SILENCE_LONG: Duration = Duration::from_secs(10);
/// A server that pauses once tends to pause again within this time.
const PAUSES_FOR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Absences {
    /// When the last absence ended.
    pub returned: Option<Instant>,
    /// When the last one ended that its process outlived: the server had paused, or was cut off.
    pub paused: Option<Instant>,
    /// When the last outage ended.
    pub(super) recovered: Option<Instant>,
    /// How many outages in a row have followed another within [`flap::WINDOW`].
    pub flaps: u32,
}

impl Absences {
    /// The member is back after `silence`, which is [`Duration::MAX`] if it had failed.
    pub(super) fn handle_return(&mut self, now: Instant, silence: Duration, is_new_process: bool) {
        if silence <= SILENCE_SHORT {
            return;
        }
        let (is_outage, follows) = (silence > SILENCE_LONG, self.had_outage(now));
        self.flaps = if follows { self.flaps.saturating_add(is_outage.into()) } else { 0 };
        self.returned = Some(now);
        self.recovered = is_outage.then_some(now).or(self.recovered);
        self.paused = (!is_new_process).then_some(now).or(self.paused);
    }

    /// Whether a silence is probably just another pause. A server that flaps gets no such credit.
    pub fn may_be_pausing(&self, now: Instant) -> bool {
        self.paused.is_some_and(|at| now.since(at) < PAUSES_FOR) && !(self.flaps > 0 && self.had_outage(now))
    }

    fn had_outage(&self, now: Instant) -> bool {
        self.recovered.is_some_and(|at| now.since(at) < flap::WINDOW)
    }
}
