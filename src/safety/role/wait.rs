//! How long a primary waits, after a boot, for an *unheard* standby, one from which no gossip has arrived since. It
//! takes no writes meanwhile.
//!
//! A dead standby and a broken route look the same, and the standby may have been promoted. Both servers can still reach
//! DNS. So the primary publishes itself once, as a *trial*, and then watches where the site's DNS name points. A promoted
//! standby would publish itself again, and so *take the name back*. If that does not happen, the primary takes writes.

use core::time::Duration;

use super::RoleFacts;
use crate::safety::ranking::position::Stage;
use crate::time::Instant;

/// The wait before the first trial. After an outage at a hosting provider, the routes between the servers return within
/// this time, so no trial is needed.
const FIRST_TRIAL_AFTER: Duration = Duration::from_secs(100);
/// The time between two trials. A promoted standby that has taken the name back pauses before it does so again
/// (`WATCH_REST` in `delivery/job/dns_watch.rs`). This time is longer than that pause, so that the standby reacts to
/// each trial.
const TRIALS_APART: Duration = Duration::from_mins(15);
/// The wait ends once the name has not pointed to an unheard server for this long. A promoted standby notices within
/// 30 s that it has lost the name, and its DNS provider may take another minute.
const UNCONTESTED_FOR: Duration = Duration::from_secs(90);

/// The state of the primary's wait.
pub struct StandbyWait {
    /// When the next trial is due. It is `None` until the first update.
    trial_at: Option<Instant>,
    /// A trial has published this server.
    has_tried: bool,
    /// What the last lookup has shown.
    last_answer: Option<NameStatus>,
    /// When an unheard server last had the name, or may have had it.
    taken_at: Option<Instant>,
}

/// What a DNS lookup shows about the site's name.
#[derive(Clone, Copy, PartialEq)]
pub enum NameStatus {
    /// The name points to a server that this one cannot hear, and not to this one.
    Taken,
    /// The name points to this server, or only to servers that it hears.
    Free,
    /// The answer does not show the servers, as behind Cloudflare's proxy.
    Hidden,
}

impl StandbyWait {
    /// A wait that has not begun.
    pub const NONE: Self = Self { trial_at: None, has_tried: false, last_answer: None, taken_at: None };

    /// Records what a DNS lookup of the site's name has shown.
    pub fn handle_look_up(&mut self, now: Instant, status: NameStatus) {
        self.last_answer = Some(status);

        let may_be_taken = match status {
            NameStatus::Taken => true,
            NameStatus::Free => false,
            // Before the first trial, a hidden name may point to any server. Afterwards it is assumed to point here.
            NameStatus::Hidden => !self.has_tried,
        };
        if may_be_taken {
            self.taken_at = Some(now);
        }
    }

    /// Returns the primary's stage, or `None` once the wait is over. Call it after each lookup.
    pub fn update(&mut self, facts: &RoleFacts<'_>) -> Option<Stage> {
        let now = facts.now;
        let trial_at = self.trial_at.get_or_insert(now + FIRST_TRIAL_AFTER);
        // A run that began after the trial became due has made that trial.
        let has_published = facts.published_at.is_some_and(|at| at >= *trial_at);
        if has_published {
            *trial_at = now + TRIALS_APART;
            self.has_tried = true;
        }

        let is_uncontested = self.taken_at.is_none_or(|at| now.since(at) >= UNCONTESTED_FOR);
        // A primary that may act and has a majority need not wait for `UNCONTESTED_FOR`. `Hidden` proves less than
        // `Free`, so it ends the wait only if the safety rules, such as the quorum, let this node act.
        let is_over = match self.last_answer {
            None | Some(NameStatus::Taken) => false,
            Some(NameStatus::Free) => is_uncontested || (facts.may_act && facts.has_majority),
            Some(NameStatus::Hidden) => facts.may_act && (is_uncontested || facts.has_majority),
        };
        if is_over {
            return None;
        }
        Some(if *trial_at <= now { Stage::Trial } else { Stage::Unheard })
    }
}
