//! When the next round of the history of uptime is due, and when its file is written.
//!
//! In a round, this node fetches from one peer the parts of the history that differ, and writes the file if there is a
//! reason to. After a change, such as a server that goes down, a few *quick* rounds spread the news. Otherwise rounds are
//! ten minutes apart. The exception is a server that fails only some requests: it keeps producing samples, and the rounds
//! must fetch those.

use core::time::Duration;

use crate::rng::Rng;
use crate::time::Instant;

/// The pause between rounds while nothing changes.
const IDLE_PAUSE: Duration = Duration::from_mins(10);
/// The longest pause after a problem, so that `status` soon shows when it is fixed.
const RETRY_PAUSE: Duration = Duration::from_mins(1);
/// The pause between quick rounds grows with the cluster. All servers together then make about three rounds a second.
const PAUSE_PER_MEMBER: Duration = Duration::from_millis(400);
/// The time after a change at which the file is written again. An earlier write may not show the change: the new state may
/// have lasted less than a second, or a peer that learned of it later may overrule it.
const SETTLE: Duration = Duration::from_secs(5);
/// The shortest time for which a sample stays open.
const SAMPLE_LENGTH_MIN: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct RoundSchedule {
    /// When the next round begins. `None` during a round.
    pub due: Option<Instant>,
    /// The number of rounds since the process started.
    pub rounds_begun: usize,
    /// Set while a server fails some requests, so that the history changes without any event.
    pub expects_samples: bool,
    quick_rounds_left: usize,
    /// When the history last changed.
    changed_at: Instant,
    /// When the next write is due. Until then, a round writes only if the peer has sent rows.
    next_write: Instant,
}

impl RoundSchedule {
    /// Starts quick rounds: enough for one server's news to reach all. In a small cluster that is one for each peer.
    pub(super) fn handle_change(&mut self, now: Instant, members: usize, rng: &mut Rng) {
        self.changed_at = now;
        self.next_write = now;
        // Twice the binary logarithm of the cluster size, but at most one for each peer, and at least one.
        self.quick_rounds_left = (2 * members.next_power_of_two().ilog2() as usize).min(members - 1).max(1);

        match self.due {
            // A round is under way. Its answer may be older than the change, so it does not count.
            None => self.quick_rounds_left += 1,
            Some(due) if due > now + quick_pause_max(members) => self.plan_quick_round(now, members, rng),
            Some(_) => {}
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.due = None;
        self.rounds_begun += 1;
    }

    /// Counts a quick round as done. A round that has failed counts only if its number is even. So failed rounds are
    /// repeated, but a peer that never answers cannot keep the quick rounds going for ever.
    pub(super) fn count_round(&mut self, has_failed: bool) {
        if !has_failed || self.rounds_begun.is_multiple_of(2) {
            self.quick_rounds_left = self.quick_rounds_left.saturating_sub(1);
        }
    }

    pub(super) fn is_write_due(&self, now: Instant) -> bool {
        self.next_write <= now
    }

    /// Notes that a write begins, and sets the time of the next one.
    pub(super) fn handle_write(&mut self, now: Instant, members: usize) {
        self.next_write = if now < self.changed_at + SETTLE {
            self.changed_at + SETTLE
        } else if self.expects_samples {
            // A sample lasts an eighth of the time since the last change (`sample_length`). A round asks only one peer,
            // so pause for only half the length of a sample, which is a sixteenth of that time.
            now + (now.since(self.changed_at) / 16).max(SETTLE).max(quick_pause_max(members)).min(IDLE_PAUSE)
        } else {
            now + IDLE_PAUSE
        };
    }

    /// Notes that a write has had a problem, and makes the next one due soon.
    pub(super) fn handle_problem(&mut self, now: Instant) {
        self.next_write = self.next_write.min(now + RETRY_PAUSE);
    }

    /// Plans the next round: a quick one if any are left, and otherwise one at the time of the next write.
    pub(super) fn plan_round(&mut self, now: Instant, members: usize, rng: &mut Rng) {
        if self.quick_rounds_left > 0 {
            self.plan_quick_round(now, members, rng);
        } else {
            self.due = Some(self.next_write);
        }
    }

    /// Plans a round after a short pause. Its random part keeps the servers from asking each other at the same moment.
    pub(super) fn plan_quick_round(&mut self, now: Instant, members: usize, rng: &mut Rng) {
        let pause = quick_pause_max(members);
        self.due = Some(now + pause - rng.duration_below(pause / 3));
    }

    /// How long a sample stays open. It grows with the time since the last change, so that hours of partial failure
    /// need few spans and writes.
    pub(super) fn sample_length(&self, now: Instant) -> Duration {
        (now.since(self.changed_at) / 8).clamp(SAMPLE_LENGTH_MIN, IDLE_PAUSE)
    }
}

/// The longest pause between two quick rounds: 2 s in a cluster of three.
fn quick_pause_max(members: usize) -> Duration {
    PAUSE_PER_MEMBER * (members as u32 + 2)
}
