//! The copy rule: a server has an *old copy* of a site if a release came while it was away. It is then kept out of DNS. A
//! server that merely differs stays in, because a release reaches the servers one after another. *Copy* here means the
//! site's code and pages on one server, and not a standby's data.
//!
//! For example, par1 reboots while the others get release 8, so it is kept out. Had it seen them get release 8 while it
//! served, it would only differ, and raise an alarm after 15 minutes.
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
const DIFFERENCE_MAX: Duration = Duration::from_secs(15 * 60);

/// This server's copy of one app.
#[derive(Default)]
pub struct OwnCopy {
    pub state: CopyState,
    /// The last content that this server could read.
    pub content: Option<Content>,
    /// This process has read the content.
    has_read: bool,
    /// How far the others were ahead when this server last served.
    pub known_lead: Option<Lead>,
    /// The lead before `known_lead`. It is kept because a server may hear of a release before it hears that it was away.
    earlier_lead: Option<EarlierLead>,
    absence: Option<Absence>,
    /// When a copy that differs becomes overdue. See [`DIFFERENCE_MAX`].
    alarm_at: Option<Instant>,
}

/// What this server knows when it judges its copy.
pub struct CopyFacts<'a> {
    pub release: u64,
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

        if self.state == CopyState::Current {
            self.known_lead = None;
            self.earlier_lead = None;
        } else if !self.state.has_missed_release() {
            self.remember_lead(now, lead(own, facts.peers).unwrap_or_default());
        }

        if self.state == CopyState::Differs && !facts.is_turn_taken {
            self.alarm_at.get_or_insert(now + DIFFERENCE_MAX);
        } else {
            self.alarm_at = None;
        }
    }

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

    /// A server stays kept out until it has certainly caught up. Unreadable content or missing tags prove nothing.
    fn may_still_be_behind(&self, facts: &CopyFacts<'_>) -> bool {
        let last_known = Version { release: facts.release, content: self.content };
        last_known.is_behind(newest(facts.peers)) || !facts.has_all_tags
    }

    /// Whether this server was away, and the others have moved further ahead than it knew.
    fn has_missed_change(&self, now: Instant, own: Version, facts: &CopyFacts<'_>) -> bool {
        // A server that is held out may hear of a release just before it hears that it was away. That release must not
        // count as known, so the lead from before it is used.
        let known =
            if facts.is_held_out { self.lead_before(now).or(self.known_lead) } else { self.known_lead };
        // The state file of version 0.5 has no lead, so `known` may be `None` although the copy differed before.
        let can_compare = self.state == CopyState::Current || known.is_some();

        self.was_away(now, facts) && can_compare && lead(own, facts.peers) > known
    }

    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.state, CopyState::Overdue | CopyState::Unreadable)
            || self.alarm_at.is_some_and(|at| at <= now)
    }

    /// Stops the alarm's timer. The copy cannot be judged until its version has been read.
    pub fn pause(&mut self) {
        self.alarm_at = None;
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.alarm_at
    }

    /// The state for tags and reports. `is_in` is true if the site needs this server despite its old copy.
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
