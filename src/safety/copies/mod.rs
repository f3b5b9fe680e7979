//! The copy rule: a server has an *old copy* of a site if a release came while it was away. It is then kept out of DNS. A
//! server that merely differs stays in, because a release reaches the servers one after another. *Copy* here means the
//! site's code and pages on one server, and not a standby's data.
//!
//! For example, par1 reboots while the others get release 8, so it is kept out. If par1 is serving when the others get
//! release 8, its copy only *differs*. It then stays in DNS, and raises an alarm if it still differs after 15 minutes.
//!
//! Each server judges only itself, from the `version` in the others' tags. `numbering` orders the versions, `lead` says how
//! far the others are ahead, and `absence` whether this server was away. `state` has the possible results.

mod absence;
mod lead;
mod numbering;
mod state;
mod version;

use core::time::Duration;

use crate::time::Instant;
use absence::Absence;
pub use lead::Lead;
use lead::{EarlierLead, lead};
pub use state::{CopyState, differs, is_kept_out};
pub use version::{Content, Peer, Version, newest, release_of};

/// The time that a returning server gets to learn of a newer version. The runner does not publish an outdated server before
/// this time is over.
pub const LEARNING_TIME: Duration = Duration::from_secs(15);
/// How long a copy may differ before it raises an alarm. The time starts again whenever a server has the turn.
const DIFFERENCE_MAX: Duration = Duration::from_mins(15);

/// This server's copy of one app.
#[derive(Default)]
pub struct OwnCopy {
    /// The result of the last review.
    pub state: CopyState,
    /// The hash of the file or page that the app's `version` setting names, as this server last read it, with its
    /// number.
    pub content: Option<Content>,
    /// This process has read the content itself, and not just restored it from the state file.
    has_read: bool,
    /// The *lead*, which is how far the others were ahead, as this server last saw it while it served. It is `None`
    /// while the copy is current.
    pub known_lead: Option<Lead>,
    /// The lead before `known_lead`. It is kept because a server may hear of a release before it hears that it was away.
    earlier_lead: Option<Box<EarlierLead>>,
    /// The last time in which this server may have missed a release.
    absence: Option<Absence>,
    /// When a copy that differs becomes overdue. See [`DIFFERENCE_MAX`].
    alarm_at: Option<Instant>,
}

/// What this server knows when it judges its copy.
pub struct CopyFacts<'a> {
    /// This server's release number from `scripts/deploy`, or 0.
    pub release: u64,
    /// The other servers of the app.
    pub peers: &'a [Peer],
    /// This server cannot read the app's version.
    pub is_unreadable: bool,
    /// The tags of all running members have arrived.
    pub has_all_tags: bool,
    /// The app's checks fail on this server.
    pub has_failed: bool,
    /// The runner keeps this server out of DNS after an absence.
    pub is_held_out: bool,
    /// Some running server has the turn.
    pub is_turn_taken: bool,
}

impl OwnCopy {
    /// Compares this copy with those of the other servers, and updates `state`.
    pub fn review(&mut self, now: Instant, facts: &CopyFacts<'_>) {
        let content = if facts.is_unreadable { None } else { self.content };
        let own = Version { release: facts.release, content };
        self.state = self.next_state(now, own, facts);

        // Remember how far the others are ahead. A server that has missed a release keeps the lead from before that.
        if self.state == CopyState::Current {
            self.known_lead = None;
            self.earlier_lead = None;
        } else if !self.state.has_missed_release() {
            self.remember_lead(now, lead(own, facts.peers).unwrap_or_default());
        }

        // The time until the alarm runs only while no release is under way.
        if self.state == CopyState::Differs && !facts.is_turn_taken {
            self.alarm_at.get_or_insert(now + DIFFERENCE_MAX);
        } else {
            self.alarm_at = None;
        }
    }

    /// Judges the copy, whose version is `own`.
    fn next_state(&mut self, now: Instant, own: Version, facts: &CopyFacts<'_>) -> CopyState {
        let is_behind = own.is_behind(newest(facts.peers));
        if self.state.has_missed_release() && (is_behind || self.may_still_be_behind(facts)) {
            return self.state;
        }
        if is_behind {
            self.end_absence_if_release_has_just_begun(own, facts);
            if self.has_missed_change(now, own, facts) {
                return CopyState::KeptOut;
            }
        }

        // No release was missed. The copy is current, or else it differs, and becomes an alarm if that lasts too long.
        // Two contents *conflict* if they differ and nothing shows which is newer.
        let has_conflict = facts.peers.iter().any(|peer| own.conflicts_with(peer.version));
        if !is_behind && !has_conflict && !facts.is_unreadable {
            CopyState::Current
        } else if !self.is_overdue(now) {
            CopyState::Differs
        } else if facts.is_unreadable {
            CopyState::Unreadable
        } else {
            CopyState::Overdue
        }
    }

    /// Whether it is still uncertain that this server has caught up. If it cannot read its content, the last one that
    /// it could read counts. If the tags of a member are missing, that member may be ahead.
    fn may_still_be_behind(&self, facts: &CopyFacts<'_>) -> bool {
        let last_known = Version { release: facts.release, content: self.content };
        last_known.is_behind(newest(facts.peers)) || !facts.has_all_tags
    }

    /// Whether this server was away, and the others have moved further ahead than it knew.
    fn has_missed_change(&self, now: Instant, own: Version, facts: &CopyFacts<'_>) -> bool {
        // A returning server learns from the runner's tag that it was away (`is_held_out`). It may hear of a release a
        // moment before that tag arrives. It has still missed that release, so the lead from before that news is used.
        let known =
            if facts.is_held_out { self.lead_before(now).or(self.known_lead) } else { self.known_lead };
        // An old state file has no lead, so `known` may be `None` although the copy differed before.
        let can_compare = self.state == CopyState::Current || known.is_some();

        self.was_away(now, facts) && can_compare && lead(own, facts.peers) > known
    }

    /// Whether the copy has differed, or been unreadable, for [`DIFFERENCE_MAX`].
    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.state, CopyState::Overdue | CopyState::Unreadable)
            || self.alarm_at.is_some_and(|at| at <= now)
    }

    /// Stops the alarm's timer. Call it in place of a review while the copy's version has not been read.
    pub fn pause(&mut self) {
        self.alarm_at = None;
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.alarm_at
    }

    /// The state for tags and reports. `is_in` is true if this server stays in DNS despite its old copy, because the
    /// site needs it.
    pub fn shown(&self, is_in: bool) -> CopyState {
        match self.state {
            state if !state.has_missed_release() => state,
            _ if is_in => CopyState::StandsIn,
            _ => CopyState::KeptOut,
        }
    }

    /// The state and the content as text for the state file, or `None` if there is nothing to save.
    pub fn saved(&self, is_in: bool) -> Option<String> {
        match self.content {
            Some(content) => Some(format!("{} {content}", self.shown(is_in))),
            None if self.state == CopyState::Current => None,
            None => Some(self.shown(is_in).to_string()),
        }
    }

    /// Reads the text that [`OwnCopy::saved`] has written.
    pub fn restore(saved: &str) -> Self {
        let (state, content) = saved.split_once(' ').unwrap_or((saved, ""));
        Self {
            state: CopyState::parse(state).unwrap_or_default(),
            content: Content::parse(content),
            ..Self::default()
        }
    }
}
