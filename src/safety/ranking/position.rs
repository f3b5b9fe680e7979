//! What a primary and its read-only standbys announce about their data. `safety/role/` decides that for this server.
//!
//! A *term* numbers one server's time as the primary. Each promotion begins a higher one.

use crate::encoding::names::names;
use crate::membership::{Member, Membership};
use crate::tags::{Entry, Name};

names! {
    /// What a primary or a read-only standby can do now.
    #[derive(Default)]
    pub enum Stage {
        #[default]
        Ready = "ok",
        /// The server has no state, its configuration names it as the primary, and it has met no other server yet.
        New = "new",
        /// The primary has booted, and has not heard every standby since.
        Unheard = "unheard",
        /// The primary has not heard every standby since its boot, and publishes itself once as a test. A promoted standby
        /// that is alive will take the name back.
        Trial = "trial",
        /// A standby has data that this primary lacks.
        Behind = "behind",
        /// The primary refuses writes, because a standby is making its last copy.
        Frozen = "frozen",
        /// The standby is making its last copy before it becomes the primary.
        Promoting = "promoting",
        /// A standby before its first copy, or a primary that has lost its state.
        NoData = "no-data",
        /// A standby whose web server has not refused a test write.
        Unproven = "unproven",
    }
}

impl Stage {
    /// Why the server must get no visitors, or `None` if it may get some. The text follows the server's name.
    pub fn bar(self) -> Option<&'static str> {
        match self {
            Self::Behind => Some("has older data than a standby"),
            Self::NoData => Some("has no copy of the data yet"),
            Self::Unproven => Some("has not proved that it refuses writes"),
            Self::Ready | Self::New | Self::Unheard | Self::Trial | Self::Frozen | Self::Promoting => None,
        }
    }

    pub fn lacks_data(self) -> bool {
        matches!(self, Self::Behind | Self::NoData)
    }
}

/// `w.r.APP`: which data a server has.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Position<'a> {
    /// The term of the primary that the data is from, or 0.
    pub term: u64,
    /// How far the data goes within that term.
    pub serial: u64,
    /// When a standby's last complete copy began, in Unix time, or 0.
    pub copied_at: u64,
    pub stage: Stage,
    /// The server that the primary's configuration now names as the primary instead, or empty if there is none.
    pub successor: &'a str,
}

impl<'a> Position<'a> {
    pub fn read(member: &'a Member, app: &str) -> Self {
        Self::parse(member.tags().get(Name::Position(app)).unwrap_or_default())
    }

    pub fn parse(value: &'a str) -> Self {
        let mut words = value.splitn(5, ' ');
        let mut number = || words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
        let (term, serial, copied_at) = (number(), number(), number());
        let stage = words.next().and_then(Stage::parse).unwrap_or_default();
        Self { term, serial, copied_at, stage, successor: words.next().unwrap_or_default() }
    }

    pub fn entry(self, app: &str) -> Entry {
        let Self { term, serial, copied_at, stage, successor } = self;
        Name::Position(app).with(format!("{term} {serial} {copied_at} {stage} {successor}").trim_end())
    }
}

/// `w.p.APP`: the term of a server that takes itself for the primary.
pub fn term_of(member: &Member, app: &str) -> Option<u64> {
    member.tags().get(Name::Writer(app))?.parse().ok()
}

/// The highest term that a member has, or has data from. Failed members count too.
pub fn highest_term(membership: &Membership, app: &str) -> u64 {
    let of = |member| term_of(member, app).unwrap_or(0).max(Position::read(member, app).term);
    membership.members().map(of).max().unwrap_or(0)
}

/// The member with the highest term. It may have failed, because only the operator promotes a standby.
pub fn writer<'a>(membership: &'a Membership, app: &str) -> Option<&'a Member> {
    let highest = highest_term(membership, app);
    membership
        .members()
        .filter(|member| term_of(member, app) == Some(highest))
        .max_by_key(|member| &member.name)
}
