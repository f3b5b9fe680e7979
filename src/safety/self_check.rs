//! The self-check rule: a node that shows signs of being faulty makes no changes until it has a clean probe round.
//!
//! In each *probe round*, once per `probe_interval`, the membership pings one member. A round is *clean* if this node shows
//! no fault from its beginning to its end. The *health score* comes from Lifeguard, an extension of the gossip protocol. It
//! is 0 on a healthy node, and rises when pings go unanswered in a way that points to this node.

use core::time::Duration;

use super::Reason;
use crate::membership::Evidence;
use crate::time::Instant;

/// The health score up to which a node may act (Lifeguard's goes to 7).
pub const SCORE_MAX: u32 = 4;
/// How many probe rounds must end after a fault. The first was already running when the fault showed, so only the
/// second is clean.
const ROUNDS: u64 = 2;

/// The state of the rule.
#[derive(Debug)]
pub struct SelfCheck {
    probe_interval: Duration,
    /// The last fault, while it still keeps this node from acting.
    failure: Option<FailedSelfCheck>,
}

#[derive(Debug)]
struct FailedSelfCheck {
    reason: Reason,
    /// The value of [`Evidence::rounds`] at which the failure is over.
    clean_round: u64,
    /// When the failure expires at the latest, because there may be no member to probe.
    until: Instant,
}

impl FailedSelfCheck {
    fn is_over(&self, now: Instant, evidence: &Evidence) -> bool {
        // The peers' deaths explain a bad score.
        let is_explained = evidence.others == 0 && matches!(self.reason, Reason::Unhealthy { .. });
        evidence.rounds >= self.clean_round || self.until <= now || is_explained
    }
}

impl SelfCheck {
    pub fn new(probe_interval: Duration) -> Self {
        Self { probe_interval, failure: None }
    }

    /// Ends a failure that is over, and looks for a new fault. `late` is true if the event loop has stalled since the last
    /// call.
    pub fn update(&mut self, now: Instant, evidence: &Evidence, late: bool) {
        if let Some(failure) = &self.failure
            && failure.is_over(now, evidence)
        {
            self.failure = None;
        }

        // The newest fault replaces the previous one.
        if let Some(reason) = Self::find_fault(evidence, late) {
            // The time limit allows for one round more than `ROUNDS`. Each may last `score + 1` probe intervals, because a
            // node with a bad score waits longer for answers.
            let rounds = evidence.score.saturating_add(1).saturating_mul(ROUNDS as u32 + 1);
            let until = now + self.probe_interval.saturating_mul(rounds);
            self.failure = Some(FailedSelfCheck { reason, clean_round: evidence.rounds + ROUNDS, until });
        }
    }

    /// The most important fault that `evidence` shows, if any. `namesake` is another server with this node's name, and
    /// `unreachable_at` is this node's address if the peers cannot reach it there.
    fn find_fault(evidence: &Evidence, late: bool) -> Option<Reason> {
        let Evidence { score, others, unsendable, namesake, unreachable_at, .. } = *evidence;
        // A namesake comes first, because it would also explain why the peers do not reach this node.
        if namesake.is_none()
            && let Some(addr) = unreachable_at
        {
            return Some(Reason::NotReached { addr });
        }

        match namesake {
            Some(addr) => Some(Reason::NameConflict { addr }),
            None if late => Some(Reason::Stalled),
            // The system refuses to send to at least half of the `others`, the other running members.
            None if others > 0 && unsendable * 2 >= others => Some(Reason::CannotSend { unsendable, others }),
            // Without members to probe, the score cannot recover and means nothing.
            None if others > 0 && score > SCORE_MAX => Some(Reason::Unhealthy { score }),
            None => None,
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.failure.as_ref().map(|failure| failure.until)
    }

    pub fn check(&self) -> Result<(), Reason> {
        self.failure.as_ref().map_or(Ok(()), |failure| Err(failure.reason.clone()))
    }
}
