//! The copy rule: a server has an old copy of a site if a change came while it was away. It is then kept out of DNS. A
//! server that merely differs stays in, because a release reaches the servers one after another.
//!
//! Each server judges only itself, from the versions in the others' tags. A hash does not show which content is newer, and
//! the servers' clocks may differ, so a Lamport clock numbers the changes.
//!
//! The *lead* says how far the others are ahead: their newest version, and how many are ahead. A server remembers the lead
//! that it saw while it was serving. It has missed a change if it was away and the lead is now greater. For example, par1
//! reboots while the others get release 8, so it is kept out. Had it seen them get release 8 while it served, it would only
//! differ, and raise an alarm after 15 minutes.

use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::membership::{Member, State};
use crate::tags::Name;
use crate::time::Instant;

/// The time that a returning server gets to learn of a newer version. The runner does not publish an outdated server before
/// this time is over.
pub const LEARNING_TIME: Duration = Duration::from_secs(15);
/// How long a copy may differ before it raises an alarm. The time starts again whenever a server has the turn.
const DIFFERENCE_MAX: Duration = Duration::from_secs(15 * 60);
/// The amount by which a change raises the highest content number. Odd numbers stand for changes that were made while
/// picored did not run.
const STEP: u32 = 2;

/// What is known about one server's copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The release number from `scripts/deploy --run`, or 0 if the server has had none.
    pub release: u64,
    pub content: Option<Content>,
}

/// The hash of what the app's `version` setting has read, with a number that orders the changes. The highest number is the
/// latest change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    number: u32,
    hash: u32,
}

impl Version {
    pub fn of(member: &Member, app: &str) -> Self {
        if member.state == State::Left {
            return Self::default();
        }
        let content = member.tags().get(Name::Content(app)).and_then(Content::parse);
        Self { release: release_of(member), content }
    }

    /// The later release and the later content of the two. They may come from different servers.
    pub fn newest(self, other: Self) -> Self {
        Self { release: self.release.max(other.release), content: self.content.max(other.content) }
    }

    /// Whether `other` has a later release, or a different content with a higher number.
    pub fn is_behind(self, other: Self) -> bool {
        let contents = self.content.zip(other.content);
        self.release < other.release
            || contents.is_some_and(|(own, other)| own.hash != other.hash && own.number < other.number)
    }

    /// Whether the contents differ but have the same number, so that nothing shows which is newer.
    fn conflicts_with(self, other: Self) -> bool {
        self.content
            .zip(other.content)
            .is_some_and(|(own, other)| own.hash != other.hash && own.number == other.number)
    }
}

/// The release number that `member` announces, or 0 if it announces none or has left.
pub fn release_of(member: &Member) -> u64 {
    if member.state == State::Left {
        return 0;
    }
    member.tags().get(Name::Release).and_then(|number| number.parse().ok()).unwrap_or(0)
}

impl Content {
    fn parse(value: &str) -> Option<Self> {
        let (number, hash) = value.split_once(':')?;
        Some(Self { number: number.parse().ok()?, hash: u32::from_str_radix(hash, 16).ok()? })
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:08x}", self.number, self.hash)
    }
}

names! {
    /// How a copy compares with the others. Unless it is current, this is the value of the tag `w.d.APP`.
    #[derive(Default)]
    pub enum CopyState {
        #[default]
        Current = "current",
        /// The copy differs, but the server has not been away, so a release is probably on its way to it.
        Differs = "differs",
        /// The copy has differed for longer than a release takes.
        Overdue = "overdue",
        /// The server has been unable to read its version for longer than a release takes.
        Unreadable = "unreadable",
        /// The server has missed a release.
        KeptOut = "out",
        /// The server has missed a release, but serves anyway because the site needs it. See [`OwnCopy::shown`].
        StandsIn = "stands-in",
    }
}

impl CopyState {
    /// The text of this state's alarm, which follows the server's name. `KeptOut` has none, because it raises `app-down`.
    pub fn alarm(self) -> Option<&'static str> {
        match self {
            Self::Current | Self::Differs | Self::KeptOut => None,
            Self::Overdue => Some("has a different copy of the site"),
            Self::Unreadable => Some("cannot read the site's version"),
            Self::StandsIn => Some("serves an old copy because no other server can serve"),
        }
    }

    pub fn has_missed_release(self) -> bool {
        matches!(self, Self::KeptOut | Self::StandsIn)
    }
}

/// Whether `member` reports `app` as down until it has caught up.
pub fn is_kept_out(member: &Member, app: &str) -> bool {
    member.tags().get(Name::Copy(app)) == Some(CopyState::KeptOut.as_str())
}

/// Whether `member` says that any of its copies is not like the others.
pub fn differs(member: &Member) -> bool {
    member.state.is_running() && member.tags().each(Name::Copy).next().is_some()
}

/// Another server of the app.
pub struct Peer {
    pub version: Version,
    pub has_turn: bool,
}

pub fn newest(peers: &[Peer]) -> Version {
    peers.iter().map(|peer| peer.version).fold(Version::default(), Version::newest)
}

/// How far `peers` are ahead of `own`. Returns `None` unless some server is certainly ahead.
fn lead(own: Version, peers: &[Peer]) -> Option<Lead> {
    let ahead = Vec::from_iter(peers.iter().map(|peer| peer.version).filter(|&other| own.is_behind(other)));
    let newest = ahead.iter().copied().reduce(Version::newest)?;
    let content_number = newest.content.map_or(0, |content| content.number);

    // A change that only one server has, and that was made while its picored did not run, may be a restored backup.
    let may_be_backup = ahead.len() == 1 && content_number % STEP != 0 && newest.release <= own.release;
    if may_be_backup {
        return None;
    }
    Some(Lead { release: newest.release, content_number, servers_ahead: ahead.len() })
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

/// How far the other servers are ahead of this one. Two leads are compared field by field, in this order.
///
/// The state file stores a lead as an array of three numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u64, u32, usize)", into = "(u64, u32, usize)")]
pub struct Lead {
    /// The newest release among the servers that are ahead.
    pub release: u64,
    /// The number of the newest [`Content`] among those servers, or 0 if they announce none.
    pub content_number: u32,
    pub servers_ahead: usize,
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

/// A [`Lead`] that this server knew until it heard of a greater one.
#[derive(Clone, Copy)]
struct EarlierLead {
    lead: Lead,
    replaced_at: Instant,
}

/// A time in which this server may have missed a change. It counts until the server has heard what happened meanwhile.
#[derive(Clone, Copy)]
struct Absence {
    /// The server was certainly away. If this is false, the cause may have been only a restart of picored or a lost packet,
    /// and a version that the server already knew of does not count as missed.
    is_certain: bool,
    /// The server has since reviewed its copy with the others' current tags.
    is_informed: bool,
    /// The earliest time at which the absence stops counting.
    until: Instant,
}

impl OwnCopy {
    /// Reads the text that [`OwnCopy::saved`] has written.
    pub fn restore(saved: &str) -> Self {
        let (state, content) = saved.split_once(' ').unwrap_or((saved, ""));
        Self {
            state: CopyState::parse(state).unwrap_or_default(),
            content: Content::parse(content),
            ..Self::default()
        }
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

    /// Records a certain absence: the server has booted, was suspended, or is cut off.
    pub fn handle_absence(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: true, is_informed: false, until: now + LEARNING_TIME });
    }

    /// Records a possible absence, because a new process cannot know how long picored was stopped.
    pub fn handle_start(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: false, is_informed: false, until: now });
    }

    /// Records a possible absence, because other nodes have listed this server as suspected or failed.
    pub fn handle_refutation(&mut self, now: Instant) {
        let until = now + LEARNING_TIME;
        let known = self.absence(now).unwrap_or(Absence { is_certain: false, is_informed: true, until });
        self.absence = Some(Absence { until, ..known });
    }

    /// Records that the last review had the current tags of the other servers.
    pub fn handle_informed(&mut self) {
        if let Some(absence) = &mut self.absence {
            absence.is_informed = true;
        }
    }

    /// Numbers the content that was read. A rollback is a change like any other.
    pub fn handle_content(&mut self, hash: u32, peers: &[Peer]) {
        let mut number = match self.content {
            None => 0,
            Some(known) if known.hash == hash => known.number,
            Some(_) if self.has_read => self.next_number(peers),
            // The content changed while picored did not run, so any change that the others have seen may be newer. The odd
            // number ranks above this server's old content, and below the next regular change.
            Some(known) => known.number | 1,
        };

        for same in peers.iter().filter_map(|peer| peer.version.content).filter(|other| other.hash == hash) {
            number = number.max(same.number);
            // The first content that two servers share gets a number, so that it outranks the content of a new server.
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
        self.state = CopyState::Current;
        self.alarm_at = None;
    }

    /// Compares this copy with those of the other servers, and updates `state`.
    pub fn review(&mut self, now: Instant, facts: &CopyFacts<'_>) {
        let content = if facts.is_unreadable { None } else { self.content };
        let own = Version { release: facts.release, content };
        let is_behind = own.is_behind(newest(facts.peers));
        // A server stays kept out until it has certainly caught up. Unreadable content or missing tags prove nothing.
        let last_known = Version { content: self.content, ..own };
        let may_be_behind = last_known.is_behind(newest(facts.peers)) || !facts.has_all_tags;
        let has_conflict = facts.peers.iter().any(|peer| own.conflicts_with(peer.version));

        self.state = match self.state {
            state if state.has_missed_release() && (is_behind || may_be_behind) => state,
            _ if is_behind && self.detect_missed_change(now, own, facts) => CopyState::KeptOut,
            _ if !is_behind && !has_conflict && !facts.is_unreadable => CopyState::Current,
            _ if !self.is_overdue(now) => CopyState::Differs,
            _ if facts.is_unreadable => CopyState::Unreadable,
            _ => CopyState::Overdue,
        };

        if self.state == CopyState::Current {
            self.known_lead = None;
            self.earlier_lead = None;
        } else if !self.state.has_missed_release() {
            self.learn(now, lead(own, facts.peers).unwrap_or_default());
        }

        if self.state == CopyState::Differs && !facts.is_turn_taken {
            self.alarm_at.get_or_insert(now + DIFFERENCE_MAX);
        } else {
            self.alarm_at = None;
        }
    }

    /// Stops the alarm's timer. The copy cannot be judged until its version has been read.
    pub fn pause(&mut self) {
        self.alarm_at = None;
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.alarm_at
    }

    /// Remembers `lead` if it is greater than the known one.
    fn learn(&mut self, now: Instant, lead: Lead) {
        if Some(lead) > self.known_lead {
            let earlier = self.lead_before(now).or(self.known_lead).unwrap_or_default();
            self.earlier_lead = Some(EarlierLead { lead: earlier, replaced_at: now });
            self.known_lead = Some(lead);
        }
    }

    /// The lead that this server knew before, if it has heard of a greater one within [`LEARNING_TIME`].
    fn lead_before(&self, now: Instant) -> Option<Lead> {
        let earlier = self.earlier_lead?;
        if now.since(earlier.replaced_at) < LEARNING_TIME { Some(earlier.lead) } else { None }
    }

    /// Whether this server was away, and the others have moved further ahead than it knew. Also ends an absence in which it
    /// has missed nothing.
    fn detect_missed_change(&mut self, now: Instant, own: Version, facts: &CopyFacts<'_>) -> bool {
        let was_current = self.state == CopyState::Current;

        // If only the server that has the turn is ahead, the release has just begun, and this server has not missed it.
        if was_current && facts.peers.iter().all(|peer| peer.has_turn || !own.is_behind(peer.version)) {
            self.absence = None;
        }
        // Failing checks and a hold by the runner count as being away. An uncertain absence counts only if the copy was
        // current before it.
        let was_away = facts.has_failed
            || facts.is_held_out
            || self.absence(now).is_some_and(|absence| absence.is_certain || was_current);

        // A server that is held out may hear of a release just before it hears that it was away. That release must not
        // count as known, so the lead from before it is used.
        let known =
            if facts.is_held_out { self.lead_before(now).or(self.known_lead) } else { self.known_lead };
        // The state file of version 0.5 has no lead, so `known` may be `None` although the copy differed before.
        was_away && (was_current || known.is_some()) && lead(own, facts.peers) > known
    }

    /// The absence that still counts at `now`.
    fn absence(&self, now: Instant) -> Option<Absence> {
        self.absence.filter(|absence| !absence.is_informed || now < absence.until)
    }

    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.state, CopyState::Overdue | CopyState::Unreadable)
            || self.alarm_at.is_some_and(|at| at <= now)
    }

    /// The number for a new change: the next even number above all known ones.
    fn next_number(&self, peers: &[Peer]) -> u32 {
        let highest = newest(peers).content.max(self.content).map_or(0, |content| content.number);
        highest.saturating_add(STEP - highest % STEP)
    }
}
