//! The tags by which servers tell each other more than `up` or `down`. This file has their types, and reads and writes
//! them.
//!
//! `a.APP` is the tag with `up` or `down`. It changes slowly on purpose, because DNS follows it. An overloaded server may
//! say `up` although it fails checks. The tags here add why (`finding`), and what the checks say right now (`latest`).

use super::verdict::Verdict;
use crate::check::Strain;
use crate::check::attempt::Unexpected;
use crate::encoding::names::names;
use crate::membership::{Member, Membership};
use crate::safety::Reason;
use crate::tags::{Entry, Name};

/// What a server says about one of its apps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SelfReport {
    /// `w.q.APP`: the server's verdict on itself, which may be any [`Verdict`] in the order from `Recovered` to
    /// `Unreachable`. It is absent if `a.APP` says it all.
    pub(in crate::safety) finding: Option<Verdict>,
    /// `w.s.APP`: the server fails repeatedly or answers late, and still passes some checks.
    pub strain: Option<Strain>,
    /// `w.l.APP`: what the server's latest checks say, if its verdict does not show that.
    pub(in crate::safety) latest: Option<Latest>,
    /// `w.b.APP`: how the server's usual answer differs from the expected one. This stays set through other failures.
    pub unexpected: Option<Unexpected>,
}

names! {
    /// What a server's latest checks say, if its verdict does not show that.
    pub enum Latest {
        /// The server does not count as down, but its last check has failed.
        JustFailed = "pending",
        /// The server counts as well, but a check of the last minute took much longer than usual.
        Busy = "busy",
        /// The server is down, and has had a success within the last 60 s.
        JustDown = "just-down",
        /// The server counts as down, but its last check has passed.
        Passing = "passing",
        /// The server is down, and its port is closed.
        Closed = "down",
        /// The server is down only because its usual answer has an unexpected status.
        Unexpected = "unexpected",
        /// The server is in maintenance or under strain, and fails all checks.
        Failing = "failing",
        /// The server counts as strained, but passes its checks and announces `up`.
        Well = "well",
        /// The server counts as strained, but passes its checks. It does not announce `up` yet.
        Recovered = "recovered",
        /// The server counts as strained, but passes its checks. It has an old copy of the site.
        OldCopy = "old-copy",
    }
}

impl SelfReport {
    pub fn read(member: &Member, app: &str) -> Self {
        let tags = member.tags();
        let strain = tags.get(Name::Strain(app)).and_then(Strain::parse);
        let finding = tags.get(Name::Finding(app)).and_then(Verdict::parse);
        let finding = finding.filter(|found| (Verdict::Recovered..=Verdict::Unreachable).contains(found));

        Self {
            finding,
            // Strain counts only for a member that is known to run, and not just according to the state file.
            strain: if member.state.is_running() && member.heard { strain } else { None },
            latest: tags.get(Name::Latest(app)).and_then(Latest::parse),
            unexpected: tags.get(Name::Unexpected(app)).and_then(Unexpected::parse),
        }
    }

    /// The report of a server that has lost all its addresses. Its checks no longer matter.
    pub fn without_address() -> Self {
        Self { finding: Some(Verdict::Unreachable), ..Self::default() }
    }

    pub fn write(self, app: &str, tags: &mut Vec<Entry>) {
        if let Some(finding) = self.finding {
            tags.push(Name::Finding(app).with(finding.as_str()));
        }
        if let Some(strain) = self.strain {
            tags.push(Name::Strain(app).with(strain.as_str()));
        }
        if let Some(latest) = self.latest {
            tags.push(Name::Latest(app).with(latest.as_str()));
        }
        if let Some(unexpected) = self.unexpected {
            tags.push(Name::Unexpected(app).with(unexpected.as_str()));
        }
    }
}

/// Whether `name` is that of a tag which can change with a single check result.
pub fn follows_single_results(name: Name<'_>) -> bool {
    matches!(name, Name::Latest(_))
}

/// Whether a server says that it has lost its addresses for `app`. `tag` gives the value of one of its tags.
pub fn has_reported_lost_address<'a>(app: &str, tag: impl Fn(Name<'_>) -> Option<&'a str>) -> bool {
    tag(Name::Finding(app)) == Some(Verdict::Unreachable.as_str())
}

/// Whether a member's last tags show strain, even if it has failed since.
pub fn has_reported_strain(member: &Member, app: &str) -> bool {
    member.tags().has(Name::Strain(app))
}

names! {
    /// `w.t.APP`: the server was the only published one when its turn began, and keeps that place.
    pub enum KeptPlace {
        /// The server has left DNS, but its turn's command has not begun. Until it does, the server still serves the
        /// visitors that the standby passes on to it.
        Serves = "serves",
        /// The turn is too short to be worth a change of DNS, so the server stays published.
        Stays = "stays",
        /// The server is published again as soon as it is up.
        Returns = "returns",
    }
}

impl KeptPlace {
    pub(super) fn read(member: &Member, app: &str) -> Option<Self> {
        if !member.state.is_running() {
            return None;
        }
        Self::parse(member.tags().get(Name::Place(app))?)
    }

    pub fn entry(self, app: &str) -> Entry {
        Name::Place(app).with(self.as_str())
    }
}

names! {
    /// `w.o.NODE`: why the runner does not publish the server NODE yet. A node cannot see by itself that the others
    /// could not reach it for a while. It learns that from this tag, and needs it for its reports and to judge whether
    /// it has missed a release.
    pub enum HeldOut {
        /// The server has returned less than `hold_up` ago.
        JustBack = "back",
        /// The server waits longer, because it has had several outages in a row.
        Flaps = "flaps",
    }
}

impl HeldOut {
    /// The value that announces `reason`, or `None` if that reason is not announced.
    pub fn by(reason: &Reason) -> Option<Self> {
        match reason {
            Reason::JustBack { .. } => Some(Self::JustBack),
            Reason::Flaps { .. } => Some(Self::Flaps),
            _ => None,
        }
    }

    pub fn entry(self, node: &str) -> Entry {
        Name::HeldOut(node).with(self.as_str())
    }

    /// The servers that any running member holds out.
    pub fn announced(membership: &Membership) -> Vec<(&str, Self)> {
        let running = membership.members().filter(|member| member.state.is_running());
        let tags = running.flat_map(|member| member.tags().each(Name::HeldOut));
        tags.map(|(node, word)| (node, Self::parse(word).unwrap_or(Self::JustBack))).collect()
    }
}
