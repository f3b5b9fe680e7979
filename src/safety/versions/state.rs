//! The results of the copy rule: whether a server's copy, its code and pages of a site, is the same release as the others
//! have. A server announces its result in a tag, from which the other nodes read it here.

use crate::encoding::names::names;
use crate::membership::Member;
use crate::tags::Name;

names! {
    /// How a copy compares with the others. Unless it is current, this is the value of the tag `w.d.APP`.
    #[derive(Default)]
    pub enum VersionState {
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
        /// The server has missed a release, but serves anyway because the site needs it. See [`super::SiteVersion::shown`].
        StandsIn = "stands-in",
    }
}

impl VersionState {
    /// The text of this state's alarm, which follows the server's name. `KeptOut` has none, because the app is then
    /// reported as down, which has an alarm of its own.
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

/// Whether `member` has missed a release of `app`, and therefore reports the app as down.
pub fn is_kept_out(member: &Member, app: &str) -> bool {
    member.tags().get(Name::Copy(app)) == Some(VersionState::KeptOut.as_str())
}

/// Whether `member` says that its copy of `app` is not current.
pub fn differs_in(member: &Member, app: &str) -> bool {
    member.tags().has(Name::Copy(app))
}

/// Whether `member` runs, and says that any of its copies is not current. Only such a copy has the tag.
pub fn differs(member: &Member) -> bool {
    member.state.is_running() && member.tags().each(Name::Copy).next().is_some()
}
