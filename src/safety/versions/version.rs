//! Which release of a site a server has, as its tags announce it, and how two servers compare. There are two sources: the
//! release number that `scripts/deploy` sets, and a hash of the file or page that the app's `version` setting names. A
//! server is behind another if either of them says so.

use core::fmt;

use crate::membership::{Member, State};
use crate::tags::Name;

/// What is known about one server's release of a site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The release number from `scripts/deploy --run`, or 0 if the server has had none.
    pub release: u64,
    /// It is `None` if the server has read no content, for example because the app has no `version` setting.
    pub content: Option<Content>,
}

/// The hash of what the app's `version` setting has read, with a number that orders the changes. The highest number is the
/// latest change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    pub(super) number: u32,
    pub(super) hash: u32,
}

/// Another server of the app.
pub struct Peer {
    pub version: Version,
    pub has_turn: bool,
}

impl Version {
    /// The version of `app` that `member` announces. A member that has left counts as having none.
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
    pub(super) fn conflicts_with(self, other: Self) -> bool {
        self.content
            .zip(other.content)
            .is_some_and(|(own, other)| own.hash != other.hash && own.number == other.number)
    }
}

/// The latest release and the latest content among `peers`.
pub fn newest(peers: &[Peer]) -> Version {
    peers.iter().map(|peer| peer.version).fold(Version::default(), Version::newest)
}

/// The release number that `member` announces, or 0 if it announces none or has left.
pub fn release_of(member: &Member) -> u64 {
    if member.state == State::Left {
        return 0;
    }
    member.tags().get(Name::Release).and_then(|number| number.parse().ok()).unwrap_or(0)
}

impl Content {
    /// Reads the form `NUMBER:HASH`, in which the hash is hexadecimal.
    pub(super) fn parse(value: &str) -> Option<Self> {
        let (number, hash) = value.split_once(':')?;
        Some(Self { number: number.parse().ok()?, hash: u32::from_str_radix(hash, 16).ok()? })
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:08x}", self.number, self.hash)
    }
}
