//! The copy rule: a server has an old copy of a site if a change came while it was away.
//!
//! Each server judges only itself, from the versions in the others' tags.
//! Contents have no order, and the servers' dates may differ, so a Lamport clock numbers them.

use core::fmt;
use core::time::Duration;

use crate::encoding::names::names;
use crate::membership::{Member, State};
use crate::tags::Name;
use crate::time::Instant;

/// The time that a returning server gets to learn of a newer version. The runner does not add it before.
pub const LEARNING_TIME: Duration = Duration::from_secs(15);
/// How long a release may take outside of turns.
const DIFFERENCE_MAX: Duration = Duration::from_secs(15 * 60);
/// What a change adds to the highest number. The odd numbers are for changes while picored did not run.
const STEP: u32 = 2;

/// What is known about one server's copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// From `scripts/deploy --run`, or 0.
    pub release: u64,
    pub content: Option<Content>,
}

/// What the app's setting `version` has read. The highest number is the latest change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    number: u32,
    hash: u32,
}

impl Version {
    pub fn of(member: &Member, app: &str) -> Self {
        let content = member.tags().get(Name::Content(app)).filter(|_| member.state != State::Left);
        Self { release: release_of(member), content: content.and_then(Content::parse) }
    }

    pub fn newest(self, other: Self) -> Self {
        Self { release: self.release.max(other.release), content: self.content.max(other.content) }
    }

    pub fn is_behind(self, other: Self) -> bool {
        let contents = self.content.zip(other.content);
        self.release < other.release
            || contents.is_some_and(|(own, other)| own.hash != other.hash && own.number < other.number)
    }

    /// The contents differ, and nothing tells which is newer.
    fn conflicts_with(self, other: Self) -> bool {
        self.content
            .zip(other.content)
            .is_some_and(|(own, other)| own.hash != other.hash && own.number == other.number)
    }
}

pub fn release_of(member: &Member) -> u64 {
    let number = member.tags().get(Name::Release).filter(|_| member.state != State::Left);
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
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
        /// The server has stayed up, so a release is probably on its way.
        Differs = "differs",
        /// It has differed for longer than a release takes.
        Overdue = "overdue",
        /// Its version has been unreadable for as long.
        Unreadable = "unreadable",
        /// The server has missed a release.
        KeptOut = "out",
        /// How `KeptOut` is shown while the site needs the server.
        StandsIn = "stands-in",
    }
}

impl CopyState {
    /// Completes a sentence about the server. `KeptOut` has the alarm `app-down` instead.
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

/// `None` if no server is surely ahead. A content that one server alone has found at its start may be an old backup.
fn lead(own: Version, peers: &[Peer]) -> Option<Lead> {
    let ahead = Vec::from_iter(peers.iter().map(|peer| peer.version).filter(|&other| own.is_behind(other)));
    let newest = ahead.iter().copied().reduce(Version::newest)?;
    let number = newest.content.map_or(0, |content| content.number);

    let may_be_backup = ahead.len() == 1 && number % STEP != 0 && newest.release <= own.release;
    (!may_be_backup).then_some((newest.release, number, ahead.len()))
}

/// What this server knows when it judges its copy.
pub struct Facts<'a> {
    pub release: u64,
    pub peers: &'a [Peer],
    pub is_unreadable: bool,
    /// The tags of all running members have arrived.
    pub has_all_tags: bool,
    /// Its checks fail.
    pub has_failed: bool,
    /// The runner holds it out after an absence.
    pub is_held_out: bool,
    /// Some running server has the turn.
    pub is_turn_taken: bool,
}

/// This server's copy of one app.
#[derive(Default)]
pub struct OwnCopy {
    pub state: CopyState,
    /// The last one that could be read.
    pub content: Option<Content>,
    /// This process has read the content.
    has_read: bool,
    /// How far the others were ahead when this server last served.
    pub known_lead: Option<Lead>,
    /// The one before, and when it was replaced. A server may hear of a release before it hears that it was missed.
    earlier_lead: Option<(Lead, Instant)>,
    absence: Option<Absence>,
    alarm_at: Option<Instant>,
}

/// The newest release, the number of the newest content, and how many servers are ahead.
pub type Lead = (u64, u32, usize);

/// It lasts until the server has heard what happened meanwhile.
#[derive(Clone, Copy)]
struct Absence {
    /// Otherwise it may have been only a restart of picored, or a lost packet. Then a version that the server
    /// already knew of does not count as missed.
    is_certain: bool,
    is_informed: bool,
    until: Instant,
}

impl OwnCopy {
    pub fn restore(saved: &str) -> Self {
        let (state, content) = saved.split_once(' ').unwrap_or((saved, ""));
        Self {
            state: CopyState::parse(state).unwrap_or_default(),
            content: Content::parse(content),
            ..Self::default()
        }
    }

    /// `is_in` says that the site needs this server.
    pub fn shown(&self, is_in: bool) -> CopyState {
        match self.state {
            state if !state.has_missed_release() => state,
            _ if is_in => CopyState::StandsIn,
            _ => CopyState::KeptOut,
        }
    }

    pub fn saved(&self, is_in: bool) -> Option<String> {
        match self.content {
            Some(content) => Some(format!("{} {content}", self.shown(is_in))),
            None if self.state == CopyState::Current => None,
            None => Some(self.shown(is_in).to_string()),
        }
    }

    /// The server has booted, was suspended, or is cut off.
    pub fn handle_absence(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: true, is_informed: false, until: now + LEARNING_TIME });
    }

    /// A new process cannot know how long it was away.
    pub fn handle_start(&mut self, now: Instant) {
        self.absence = Some(Absence { is_certain: false, is_informed: false, until: now });
    }

    /// Others have had this server listed as suspected or failed.
    pub fn handle_refutation(&mut self, now: Instant) {
        let until = now + LEARNING_TIME;
        let known = self.absence(now).unwrap_or(Absence { is_certain: false, is_informed: true, until });
        self.absence = Some(Absence { until, ..known });
    }

    /// The last review had the current tags of the others.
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
            // It has changed while picored did not run, so any change that the others have seen may be later.
            Some(known) => known.number | 1,
        };

        for same in peers.iter().filter_map(|peer| peer.version.content).filter(|other| other.hash == hash) {
            number = number.max(same.number);
            // The first content that two servers share goes before that of any later newcomer.
            if self.next_number(peers) == STEP {
                number = STEP;
            }
        }

        self.content = Some(Content { number, hash });
        self.has_read = true;
    }

    /// Whether the content has its place among the others'. It has none on a new server, or after the loss of its state.
    pub fn is_numbered(&self) -> bool {
        self.content.is_some_and(|content| content.number >= STEP)
    }

    /// The operator says that this copy is the newest.
    pub fn declare_current(&mut self, peers: &[Peer]) {
        if self.has_read {
            self.content = self.content.map(|content| Content { number: self.next_number(peers), ..content });
        }
        self.state = CopyState::Current;
        self.alarm_at = None;
    }

    pub fn review(&mut self, now: Instant, facts: &Facts<'_>) {
        let own = Version { release: facts.release, content: self.content.filter(|_| !facts.is_unreadable) };
        let is_behind = own.is_behind(newest(facts.peers));
        let last_known = Version { content: self.content, ..own };
        let may_be_behind = last_known.is_behind(newest(facts.peers)) || !facts.has_all_tags;
        let has_conflict = facts.peers.iter().any(|peer| own.conflicts_with(peer.version));

        self.state = match self.state {
            state if state.has_missed_release() && (is_behind || may_be_behind) => state,
            _ if is_behind && self.was_away(now, own, facts) => CopyState::KeptOut,
            _ if !is_behind && !has_conflict && !facts.is_unreadable => CopyState::Current,
            _ if !self.is_overdue(now) => CopyState::Differs,
            _ if facts.is_unreadable => CopyState::Unreadable,
            _ => CopyState::Overdue,
        };

        if self.state == CopyState::Current {
            (self.known_lead, self.earlier_lead) = (None, None);
        } else if !self.state.has_missed_release() {
            self.learn(now, lead(own, facts.peers).unwrap_or_default());
        }

        if self.state == CopyState::Differs && !facts.is_turn_taken {
            self.alarm_at.get_or_insert(now + DIFFERENCE_MAX);
        } else {
            self.alarm_at = None;
        }
    }

    /// Nothing can be judged until the version has been read.
    pub fn pause(&mut self) {
        self.alarm_at = None;
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.alarm_at
    }

    fn learn(&mut self, now: Instant, lead: Lead) {
        if Some(lead) > self.known_lead {
            let earlier = self.known_lead.replace(lead).unwrap_or_default();
            self.earlier_lead = Some((self.lead_before(now).unwrap_or(earlier), now));
        }
    }

    /// What the server knew before, if it has only just learnt more.
    fn lead_before(&self, now: Instant) -> Option<Lead> {
        self.earlier_lead.filter(|(_, at)| now.since(*at) < LEARNING_TIME).map(|(lead, _)| lead)
    }

    fn was_away(&mut self, now: Instant, own: Version, facts: &Facts<'_>) -> bool {
        let is_news = self.state == CopyState::Current;

        // A release whose first turn is not over has not passed this server by.
        if is_news && facts.peers.iter().all(|peer| peer.has_turn || !own.is_behind(peer.version)) {
            self.absence = None;
        }
        let was_away = facts.has_failed
            || facts.is_held_out
            || self.absence(now).is_some_and(|absence| absence.is_certain || is_news);
        let known = self.lead_before(now).filter(|_| facts.is_held_out).or(self.known_lead);
        // The state file of version 0.5 does not say how much the server knew.
        was_away && (is_news || known.is_some()) && lead(own, facts.peers) > known
    }

    fn absence(&self, now: Instant) -> Option<Absence> {
        self.absence.filter(|absence| !absence.is_informed || now < absence.until)
    }

    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.state, CopyState::Overdue | CopyState::Unreadable)
            || self.alarm_at.is_some_and(|at| at <= now)
    }

    fn next_number(&self, peers: &[Peer]) -> u32 {
        let highest = newest(peers).content.max(self.content).map_or(0, |content| content.number);
        highest.saturating_add(STEP - highest % STEP)
    }
}
