//! How long a primary waits, after a boot, for a standby that it cannot hear.
//!
//! A dead standby and a broken route look the same, and the standby may have been promoted. Only DNS reaches both. So the
//! primary publishes itself once, and takes writes if nobody has taken the name back.

use core::time::Duration;

use super::Facts;
use crate::safety::ranking::position::Stage;
use crate::time::Instant;

/// After a provider's outage, the routes return within this time.
const FIRST_TRIAL_AFTER: Duration = Duration::from_secs(100);
/// It is longer than `LOOKOUT_REST` in `delivery/job/resync.rs`, so that a promoted standby answers each trial.
const TRIALS_APART: Duration = Duration::from_secs(15 * 60);
/// A primary that has lost its name notices that within 30 s, and its provider may take a minute.
const UNCONTESTED_FOR: Duration = Duration::from_secs(90);

#[derive(Default)]
pub struct Wait {
    /// `None` until the first update.
    trial_at: Option<Instant>,
    has_tried: bool,
    last_answer: Option<Answer>,
    /// When an unheard server last had the name, or may have had it.
    taken_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq)]
enum Answer {
    Taken,
    Free,
    /// As behind Cloudflare's proxy.
    Hidden,
}

impl Wait {
    pub fn handle_look_up(&mut self, now: Instant, is_taken: Option<bool>) {
        self.last_answer = Some(match is_taken {
            Some(true) => Answer::Taken,
            Some(false) => Answer::Free,
            None => Answer::Hidden,
        });
        if is_taken.unwrap_or(!self.has_tried) {
            self.taken_at = Some(now);
        }
    }

    /// Returns `None` once the wait is over. Each look-up is followed by an update.
    pub fn update(&mut self, facts: &Facts<'_>) -> Option<Stage> {
        let now = facts.now;
        let trial_at = self.trial_at.get_or_insert(now + FIRST_TRIAL_AFTER);
        let has_published = facts.published_at.is_some_and(|at| at >= *trial_at);
        if has_published {
            *trial_at = now + TRIALS_APART;
            self.has_tried = true;
        }

        let is_uncontested = self.taken_at.is_none_or(|at| now.since(at) >= UNCONTESTED_FOR);
        let is_over = match self.last_answer {
            None | Some(Answer::Taken) => false,
            Some(Answer::Free) => is_uncontested || (facts.may_act && facts.has_majority),
            Some(Answer::Hidden) => facts.may_act && (is_uncontested || facts.has_majority),
        };
        match is_over {
            true => None,
            false if *trial_at <= now => Some(Stage::Trial),
            false => Some(Stage::Unheard),
        }
    }
}
