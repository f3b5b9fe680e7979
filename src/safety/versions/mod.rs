//! The copy rule: a server has an *old copy* of a site if a release came while it was away. It is then kept out of DNS. A
//! server that merely differs stays in, because a release reaches the servers one after another. *Copy* here means the
//! site's code and pages on one server, and not a standby's data.
//!
//! For example, par1 reboots while the others get release 8, so it is kept out. If par1 is serving when the others get
//! release 8, its copy only *differs*. It then stays in DNS, and raises an alarm if it still differs after 15 minutes.
//!
//! Each server judges only itself, from the `version` in the others' tags. Without that setting, it compares its
//! [`HomePage`] with theirs. `state` has the possible results.

mod state;
mod version;

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::encoding::packed::packed;
use crate::time::Instant;

pub use state::{VersionState, differs, differs_in, is_kept_out};
pub use version::{Content, Peer, Version, newest, release_of};

/// The time that a returning server gets to learn of a newer version. The runner does not publish an outdated server before
/// this time is over.
pub const LEARNING_TIME: Duration = Duration::from_secs(15);
/// How long a copy may differ before it raises an alarm. The time starts again whenever a server has the turn.
const DIFFERENCE_MAX: Duration = Duration::from_mins(15);

/// This server's copy of one app.
#[derive(Default)]
pub struct SiteVersion {
    /// The result of the last review.
    pub state: VersionState,
    /// The hash of the file or page that the app's `version` setting names, as this server last read it, with its
    /// number.
    pub content: Option<Content>,
    pub home_page: HomePage,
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

/// How this server's home page compares with that of the other servers.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum HomePage {
    /// The server has started or was away, and has not compared it since.
    #[default]
    Unverified,
    Current,
    /// Theirs changed while this server was away, and it still shows the former one.
    Former,
}

/// What this server knows when it judges its copy.
pub struct VersionFacts<'a> {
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

impl SiteVersion {
    /// Compares this copy with those of the other servers, and updates `state`.
    pub fn review(&mut self, now: Instant, facts: &VersionFacts<'_>) {
        let content = if facts.is_unreadable { None } else { self.content };
        let own = Version { release: facts.release, content };
        self.state = self.next_state(now, own, facts);

        // Remember how far the others are ahead. A server that has missed a release keeps the lead from before that.
        if self.state == VersionState::Current {
            self.known_lead = None;
            self.earlier_lead = None;
        } else if !self.state.has_missed_release() {
            self.remember_lead(now, lead(own, facts.peers).unwrap_or_default());
        }

        // The time until the alarm runs only while no release is under way.
        if self.state == VersionState::Differs && !facts.is_turn_taken {
            self.alarm_at.get_or_insert(now + DIFFERENCE_MAX);
        } else {
            self.alarm_at = None;
        }
    }

    /// Judges the copy, whose version is `own`.
    fn next_state(&mut self, now: Instant, own: Version, facts: &VersionFacts<'_>) -> VersionState {
        let is_behind = own.is_behind(newest(facts.peers));
        if self.state.has_missed_release() && (is_behind || self.may_still_be_behind(facts)) {
            return self.state;
        }
        if self.home_page == HomePage::Former {
            return VersionState::KeptOut;
        }
        if is_behind {
            self.end_absence_if_release_has_just_begun(own, facts);
            if self.has_missed_change(now, own, facts) {
                return VersionState::KeptOut;
            }
        }

        // No release was missed. The copy is current, or else it differs, and becomes an alarm if that lasts too long.
        // Two contents *conflict* if they differ and nothing shows which is newer.
        let has_conflict = facts.peers.iter().any(|peer| own.conflicts_with(peer.version));
        if !is_behind && !has_conflict && !facts.is_unreadable {
            VersionState::Current
        } else if !self.is_overdue(now) {
            VersionState::Differs
        } else if facts.is_unreadable {
            VersionState::Unreadable
        } else {
            VersionState::Overdue
        }
    }

    /// Whether it is still uncertain that this server has caught up. If it cannot read its content, the last one that
    /// it could read counts. If the tags of a member are missing, that member may be ahead.
    fn may_still_be_behind(&self, facts: &VersionFacts<'_>) -> bool {
        let last_known = Version { release: facts.release, content: self.content };
        let only_page_can_tell = newest(facts.peers) == Version::default();
        last_known.is_behind(newest(facts.peers))
            || !facts.has_all_tags
            || (only_page_can_tell && self.home_page == HomePage::Unverified)
    }

    /// Whether this server was away, and the others have moved further ahead than it knew.
    fn has_missed_change(&self, now: Instant, own: Version, facts: &VersionFacts<'_>) -> bool {
        // A returning server learns from the runner's tag that it was away (`is_held_out`). It may hear of a release a
        // moment before that tag arrives. It has still missed that release, so the lead from before that news is used.
        let known =
            if facts.is_held_out { self.lead_before(now).or(self.known_lead) } else { self.known_lead };
        // An old state file has no lead, so `known` may be `None` although the copy differed before.
        let can_compare = self.state == VersionState::Current || known.is_some();

        self.was_away(now, facts) && can_compare && lead(own, facts.peers) > known
    }

    /// Whether the copy has differed, or been unreadable, for [`DIFFERENCE_MAX`].
    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.state, VersionState::Overdue | VersionState::Unreadable)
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
    pub fn shown(&self, is_in: bool) -> VersionState {
        match self.state {
            state if !state.has_missed_release() => state,
            _ if is_in => VersionState::StandsIn,
            _ => VersionState::KeptOut,
        }
    }

    /// The state and the content as text for the state file, or `None` if there is nothing to save.
    pub fn saved(&self, is_in: bool) -> Option<String> {
        match self.content {
            Some(content) => Some(format!("{} {content}", self.shown(is_in))),
            None if self.state == VersionState::Current => None,
            None => Some(self.shown(is_in).to_string()),
        }
    }

    /// Reads the text that [`SiteVersion::saved`] has written.
    pub fn restore(saved: &str) -> Self {
        let (state, content) = saved.split_once(' ').unwrap_or((saved, ""));
        Self {
            state: VersionState::parse(state).unwrap_or_default(),
            content: Content::parse(content),
            ..Self::default()
        }
    }
}

/// A time in which this server may have missed a change. It counts until the server has heard what happened meanwhile.
#[derive(Clone, Copy)]
struct Absence {
    /// The server was certainly away. If this is false, the cause may have been only a restart of picored or a lost packet,
    /// and a version that the server already knew of does not count as missed.
    is_certain: bool,
    /// The server has since compared its release with those in the other servers' current tags.
    is_informed: bool,
    /// The earliest time at which the absence stops counting.
    until: Instant,
}

/// Tracks whether this server may have been away during a release, for example because it has just booted. It is a part
/// of the rule that keeps an old copy of the site out of DNS. An absence counts until the server has seen the others'
/// current tags, and has had [`LEARNING_TIME`] to hear what happened meanwhile.
impl SiteVersion {
    /// Records a certain absence: the server has booted, was suspended, or is cut off.
    pub fn handle_absence(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: true, is_informed: false, until: now + LEARNING_TIME });
        self.doubt_home_page();
    }

    /// Records that this server may have missed a change of the home page.
    pub fn doubt_home_page(&mut self) {
        if self.home_page == HomePage::Current {
            self.home_page = HomePage::Unverified;
        }
    }

    /// Records a possible absence, because a new process cannot know how long picored was stopped.
    pub fn handle_start(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: false, is_informed: false, until: now });
    }

    /// Records a possible absence, because this server had to deny (refute) that it is suspect or failed. An absence that
    /// still counts is only extended.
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
    fn end_absence_if_release_has_just_begun(&mut self, own: Version, facts: &VersionFacts<'_>) {
        let was_current = self.state == VersionState::Current;
        if was_current && facts.peers.iter().all(|peer| peer.has_turn || !own.is_behind(peer.version)) {
            self.absence = None;
        }
    }

    /// Whether this server has lately been away. It also counts as away while its checks fail, or while the runner
    /// keeps it out of DNS after its return.
    fn was_away(&self, now: Instant, facts: &VersionFacts<'_>) -> bool {
        if facts.has_failed || facts.is_held_out {
            return true;
        }
        // An uncertain absence counts only if the server's copy was as new as the others' before it.
        self.absence(now).is_some_and(|absence| absence.is_certain || self.state == VersionState::Current)
    }

    /// The absence that still counts at `now`.
    fn absence(&self, now: Instant) -> Option<Absence> {
        self.absence.filter(|absence| !absence.is_informed || now < absence.until)
    }
}

/// How far the other servers are ahead of this one. Two leads are compared field by field, in this order.
///
/// The state file stores a lead as an array of three numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u64, u32, usize)", into = "(u64, u32, usize)")]
pub struct Lead {
    /// The newest release among the servers that are ahead.
    pub release: u64,
    /// The number of the newest [`super::Content`] among those servers, or 0 if they announce none. It rises with each
    /// change of the site's files or pages.
    pub content_number: u32,
    pub servers_ahead: usize,
}

/// A [`Lead`] that this server knew until it heard of a greater one.
#[derive(Clone, Copy)]
struct EarlierLead {
    lead: Lead,
    replaced_at: Instant,
}

/// How far `peers` are ahead of `own`. Returns `None` unless some server is certainly ahead.
fn lead(own: Version, peers: &[Peer]) -> Option<Lead> {
    let ahead = Vec::from_iter(peers.iter().map(|peer| peer.version).filter(|&other| own.is_behind(other)));
    let newest = ahead.iter().copied().reduce(Version::newest)?;
    let content_number = newest.content.map_or(0, |content| content.number);

    // An odd content number (`% STEP != 0`) stands for a change that was made while that server's picored did not run.
    // If only one server is ahead, and only by such a change, it may have been restored from a spare. Its content may
    // then really be older.
    let may_be_spare = ahead.len() == 1 && content_number % STEP != 0 && newest.release <= own.release;
    if may_be_spare {
        return None;
    }
    Some(Lead { release: newest.release, content_number, servers_ahead: ahead.len() })
}

/// The lead says how far the other servers are ahead of this one: their newest version, and how many are ahead. A server
/// remembers the lead that it saw while it was serving. It has missed a release if it was away, and the lead is now
/// greater.
impl SiteVersion {
    /// Remembers `lead` if it is greater than the known one. The lead that it replaces is kept for a short time too,
    /// see [`SiteVersion::lead_before`].
    fn remember_lead(&mut self, now: Instant, lead: Lead) {
        if Some(lead) > self.known_lead {
            // If the lead grows several times in quick succession, keep the one from before the first of those changes.
            let earlier = self.lead_before(now).or(self.known_lead).unwrap_or_default();
            self.earlier_lead = Some(Box::new(EarlierLead { lead: earlier, replaced_at: now }));
            self.known_lead = Some(lead);
        }
    }

    /// The lead that this server knew before, if it has heard of a greater one within [`LEARNING_TIME`]. A server may
    /// hear of a release just before it hears that it was away. This lead lets it still count that release as missed.
    fn lead_before(&self, now: Instant) -> Option<Lead> {
        let earlier = self.earlier_lead.as_deref()?;
        if now.since(earlier.replaced_at) < LEARNING_TIME { Some(earlier.lead) } else { None }
    }
}

packed! {
    struct Lead { release, content_number, servers_ahead }
}

impl From<(u64, u32, usize)> for Lead {
    fn from((release, content_number, servers_ahead): (u64, u32, usize)) -> Self {
        Self { release, content_number, servers_ahead }
    }
}

impl From<Lead> for (u64, u32, usize) {
    fn from(lead: Lead) -> Self {
        (lead.release, lead.content_number, lead.servers_ahead)
    }
}

/// The amount by which a change raises the highest content number. Odd numbers stand for changes that were made while
/// picored did not run.
const STEP: u32 = 2;

/// Numbers the changes of a site's content. A hash does not show which content is newer, and the servers' clocks may
/// differ. So the numbers form a Lamport clock: a change gets a number above all that this server knows, and servers
/// with the same hash take the highest of their numbers. For example, all have number 4. The first to get a release
/// takes 6, and the others take 6 too once they have the same content. Regular changes get even numbers, and [`STEP`]
/// explains the odd ones.
impl SiteVersion {
    /// Stores the content that was just read, which has this `hash`, and gives it a number. A rollback is a change like
    /// any other.
    pub fn handle_content(&mut self, hash: u32, peers: &[Peer]) {
        let mut number = match self.content {
            // The first content that this server has ever read has no number yet.
            None => 0,
            Some(known) if known.hash == hash => known.number,
            // The content has changed since this process last read it.
            Some(_) if self.has_read => self.next_number(peers),
            // The content changed while picored did not run, so any change that the others have seen may be newer. The odd
            // number ranks above this server's old content, and below the next regular change.
            Some(known) => known.number | 1,
        };

        // Take the highest number among the servers that have the same content.
        for same in peers.iter().filter_map(|peer| peer.version.content).filter(|other| other.hash == hash) {
            number = number.max(same.number);
            // No server has a regular number yet, and two servers share this content. It gets the first one, so that it
            // counts as newer than the content of a server that is added later, which has 0.
            if self.next_number(peers) == STEP {
                number = STEP;
            }
        }

        self.content = Some(Content { number, hash });
        self.has_read = true;
    }

    /// Whether the content has a number that orders it among the other servers' contents. It has none on a new server, or
    /// after the state file was lost.
    pub fn is_numbered(&self) -> bool {
        self.content.is_some_and(|content| content.number >= STEP)
    }

    /// Makes this copy the newest, at the operator's request.
    pub fn declare_current(&mut self, peers: &[Peer]) {
        if self.has_read {
            self.content = self.content.map(|content| Content { number: self.next_number(peers), ..content });
        }
        self.state = VersionState::Current;
        self.home_page = HomePage::Current;
        self.alarm_at = None;
    }

    /// The number for a new change: the next even number above all known ones.
    fn next_number(&self, peers: &[Peer]) -> u32 {
        let highest = newest(peers).content.max(self.content).map_or(0, |content| content.number);
        highest.saturating_add(STEP - highest % STEP)
    }
}
