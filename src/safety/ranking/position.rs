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
        /// The server can do all that its role allows.
        #[default]
        Ready = "ok",
        /// The server has no saved role, its configuration names it as the primary, and it has met no other server yet.
        New = "new",
        /// The primary has booted, and has not heard from every standby since. One of them may have been promoted
        /// meanwhile.
        Unheard = "unheard",
        /// Like `Unheard`, but the primary publishes itself in DNS once as a test. If a promoted standby is alive, it
        /// will publish itself again, and the primary will see that.
        Trial = "trial",
        /// A standby has data that this primary lacks.
        Behind = "behind",
        /// The primary refuses writes, because a standby is making its last copy.
        Frozen = "frozen",
        /// The standby is making its last copy before it becomes the primary.
        Promoting = "promoting",
        /// A standby before its first copy, or a primary that has lost its saved role.
        NoData = "no-data",
        /// A standby that has not yet proved that it is read-only. The proof is that its web server refuses a test
        /// write.
        Unproven = "unproven",
        /// A standby runs the operator's `role_command` before it serves.
        Restarting = "restarting",
    }
}

impl Stage {
    /// Why the server must get no visitors, or `None` if it may get some. The text follows the server's name.
    pub fn bar(self) -> Option<&'static str> {
        match self {
            Self::Behind => Some("has older data than a standby"),
            Self::NoData => Some("has no copy of the data yet"),
            Self::Unproven => Some("has not proved that it refuses writes"),
            Self::Restarting => Some("is restarting its application"),
            Self::Ready | Self::New | Self::Unheard | Self::Trial | Self::Frozen | Self::Promoting => None,
        }
    }

    pub fn lacks_data(self) -> bool {
        matches!(self, Self::Behind | Self::NoData)
    }
}

/// Which data a server has, and its stage. This is the tag `w.r.APP`, whose value has the fields in this order,
/// separated by spaces.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Position<'a> {
    /// The term of the primary that the data is from, or 0.
    pub term: u64,
    /// How new the data is within that term. The primary counts this number up.
    pub serial: u64,
    /// When a standby's last complete copy began, in Unix time, or 0.
    pub copied_at: u64,
    pub stage: Stage,
    /// Set by a primary whose configuration has changed to name another server as the primary: that server's name.
    /// Otherwise it is empty.
    pub successor: &'a str,
}

impl<'a> Position<'a> {
    pub fn read(member: &'a Member, app: &str) -> Self {
        Self::parse(member.tags().get(Name::Position(app)).unwrap_or_default())
    }

    /// Reads the value of the tag. A missing or malformed field gets its default.
    pub fn parse(value: &'a str) -> Self {
        let mut words = value.splitn(5, ' ');
        let mut number = || words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
        let (term, serial, copied_at) = (number(), number(), number());
        let stage = words.next().and_then(Stage::parse).unwrap_or_default();
        Self { term, serial, copied_at, stage, successor: words.next().unwrap_or_default() }
    }

    /// The tag that announces this position.
    pub fn entry(self, app: &str) -> Entry {
        let Self { term, serial, copied_at, stage, successor } = self;
        Name::Position(app).with(format!("{term} {serial} {copied_at} {stage} {successor}").trim_end())
    }
}

/// `w.p.APP`: the term of a server that takes itself for the primary.
pub fn term_of(member: &Member, app: &str) -> Option<u64> {
    member.tags().get(Name::Writer(app))?.parse().ok()
}

/// The highest term that any member announces, either as its own term as primary, or as the term that its data is from.
/// Failed members count too.
pub fn highest_term(membership: &Membership, app: &str) -> u64 {
    let of = |member| term_of(member, app).unwrap_or(0).max(Position::read(member, app).term);
    membership.members().map(of).max().unwrap_or(0)
}

/// The primary: the member whose own term is the highest term. Of two, the one whose name sorts last wins. A failed
/// member remains the primary, because only the operator promotes a standby.
pub fn writer<'a>(membership: &'a Membership, app: &str) -> Option<&'a Member> {
    let highest = highest_term(membership, app);
    membership
        .members()
        .filter(|member| term_of(member, app) == Some(highest))
        .max_by_key(|member| &member.name)
}
