//! Tracks whether this server may have been away during a release, for example because it has just booted. It is a part
//! of the rule that keeps an old copy of the site out of DNS. An absence counts until the server has seen the others'
//! current tags, and has had [`LEARNING_TIME`] to hear what happened meanwhile.

use super::{CopyFacts, CopyState, LEARNING_TIME, OwnCopy, Version};
use crate::time::Instant;

/// A time in which this server may have missed a change. It counts until the server has heard what happened meanwhile.
#[derive(Clone, Copy)]
pub(super) struct Absence {
    /// The server was certainly away. If this is false, the cause may have been only a restart of picored or a lost packet,
    /// and a version that the server already knew of does not count as missed.
    is_certain: bool,
    /// The server has since compared its release with those in the other servers' current tags.
    is_informed: bool,
    /// The earliest time at which the absence stops counting.
    until: Instant,
}

impl OwnCopy {
    /// Records a certain absence: the server has booted, was suspended, or is cut off.
    pub fn handle_absence(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: true, is_informed: false, until: now + LEARNING_TIME });
    }

    /// Records a possible absence, because a new process cannot know how long picored was stopped.
    pub fn handle_start(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: false, is_informed: false, until: now });
    }

    /// Records a possible absence, because this server had to deny (*refute*) that it is suspect or failed. An absence
    /// that still counts is only extended.
    pub fn handle_refutation(&mut self, now: Instant) {
        let until = now + LEARNING_TIME;
        let known = self.absence(now).unwrap_or(Absence { is_certain: false, is_informed: true, until });
        self.absence = Some(Absence { until, ..known });
    }

    /// Records that this server has just compared its release with the current tags of the other servers.
    pub fn handle_informed(&mut self) {
        if let Some(absence) = &mut self.absence {
            absence.is_informed = true;
        }
    }

    /// Ends the absence if the only server with a newer version is the one that has the turn. The release has then just
    /// begun, so this server has not missed it. That applies only if this server's copy was current until now.
    pub(super) fn end_absence_if_release_has_just_begun(&mut self, own: Version, facts: &CopyFacts<'_>) {
        let was_current = self.state == CopyState::Current;
        if was_current && facts.peers.iter().all(|peer| peer.has_turn || !own.is_behind(peer.version)) {
            self.absence = None;
        }
    }

    /// Whether this server has lately been away. It also counts as away while its checks fail, or while the runner
    /// keeps it out of DNS after its return.
    pub(super) fn was_away(&self, now: Instant, facts: &CopyFacts<'_>) -> bool {
        if facts.has_failed || facts.is_held_out {
            return true;
        }
        // An uncertain absence counts only if the server's copy was as new as the others' before it.
        self.absence(now).is_some_and(|absence| absence.is_certain || self.state == CopyState::Current)
    }

    /// The absence that still counts at `now`.
    fn absence(&self, now: Instant) -> Option<Absence> {
        self.absence.filter(|absence| !absence.is_informed || now < absence.until)
    }
}
