//! The one verdict on each server of a site, and its rank.
//!
//! It says how the server is, not whether it is published. `safety/site.rs` finds how far down the ranking the site has
//! to go, and the tag `a.APP` has the result.

use super::{Fault, Instance, Probe};
use crate::check::{AppState, Strain};
use crate::encoding::names::names;
use crate::membership::State;
use crate::tags::{Name, Tags};

names! {
    /// The best comes first.
    #[derive(PartialOrd, Ord)]
    pub enum Verdict {
        Well = "well",
        /// Its picored does not check it, but it answers at its public address.
        Unchecked = "unchecked",
        /// A check or a probe has yet to tell.
        Pending = "pending",
        /// It passes again, and waits for `hold_up`.
        Recovered = "recovered",
        /// It waits longer, because it has failed several times.
        Flapping = "flapping",
        /// It has missed a release.
        OldCopy = "old-copy",
        /// It has failed during an overload, and still answers.
        Strained = "strained",
        Slow = "slow",
        Flaky = "flaky",
        /// It is down, but gives errors, or gave a right answer a moment ago.
        Failing = "failing",
        /// Its app does not answer its checks.
        Down = "down",
        /// By the outside rule.
        Unreachable = "unreachable",
        /// Neither its node nor its app answers.
        Dead = "dead",
        ForcedDown = "forced-down",
        Maintenance = "maintenance",
        Left = "left",
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Well,
    Unknown,
    /// It serves, but is published only while the site needs it.
    Impaired,
    /// It is published only while no server is up.
    Failing,
    Dead,
    /// By the operator.
    Excluded,
}

impl Verdict {
    pub fn rank(self) -> Rank {
        match self {
            Self::Well | Self::Unchecked => Rank::Well,
            Self::Pending => Rank::Unknown,
            Self::Recovered | Self::Flapping | Self::OldCopy | Self::Strained | Self::Slow | Self::Flaky => {
                Rank::Impaired
            }
            Self::Failing => Rank::Failing,
            Self::Down | Self::Unreachable | Self::Dead => Rank::Dead,
            Self::ForcedDown | Self::Maintenance | Self::Left => Rank::Excluded,
        }
    }

    /// Follows "the server is". Every report has these words.
    pub fn words(self) -> &'static str {
        match self {
            Self::Well => "up",
            Self::Unchecked => "serving unchecked",
            Self::Pending => "not checked yet",
            Self::Recovered => "recovering",
            Self::Flapping => "flapping",
            Self::OldCopy => "an old copy",
            Self::Strained => "strained",
            Self::Slow => "too slow",
            Self::Flaky => "unreliable",
            Self::Failing | Self::Down | Self::Dead | Self::ForcedDown => "down",
            Self::Unreachable => "unreachable",
            Self::Maintenance => "in maintenance",
            Self::Left => "gone",
        }
    }

    pub fn fails_some_requests(self) -> bool {
        matches!(self, Self::Strained | Self::Slow | Self::Flaky)
    }

    /// What a server has found about itself, unless `a.APP` says it all. Version 0.5 has only the other two tags.
    pub fn announced(tags: Tags<'_>, app: &str) -> Option<Self> {
        if let Some(word) = tags.get(Name::Finding(app)) {
            return Self::parse(word).filter(|found| (Self::Recovered..=Self::Down).contains(found));
        }
        match (tags.get(Name::Strain(app)).and_then(Strain::parse), tags.get(Name::Copy(app))) {
            (Some(Strain::Flaky), _) => Some(Self::Flaky),
            (Some(Strain::Kept), _) => Some(Self::Strained),
            // With `out`, its checks may fail too.
            (_, Some("stands-in")) => Some(Self::OldCopy),
            _ => None,
        }
    }
}

impl Instance {
    pub fn verdict(&self) -> Verdict {
        if self.member == State::Left {
            return Verdict::Left;
        }
        if self.in_maintenance() {
            return Verdict::Maintenance;
        }

        let is_unchecked = self.member == State::Dead || self.untried;
        match (self.fault, self.probe) {
            (Some(Fault::Silent), _) => Verdict::Dead,
            (Some(Fault::Unreachable), _) => Verdict::Unreachable,
            (None, _) if !is_unchecked => self.by_its_checks(),
            (None, Probe::Answered) => Verdict::Unchecked,
            (None, Probe::Pending) => Verdict::Pending,
            (None, Probe::Failed) if self.member.is_running() => Verdict::Down,
            (None, Probe::Failed) => Verdict::Dead,
        }
    }

    /// The verdict by its latest checks. A server that fails them is not called unreachable.
    pub fn undamped_verdict(&self) -> Verdict {
        match self.verdict() {
            Verdict::Unreachable if !self.member.is_running() => Verdict::Dead,
            Verdict::Unreachable if !self.is_up() => self.by_its_checks(),
            verdict if verdict.fails_some_requests() => self.latest.unwrap_or(verdict),
            verdict => verdict,
        }
    }

    /// Whether it still counts as well, but has announced that its last check has failed.
    pub fn is_beginning_to_fail(&self) -> bool {
        self.verdict() == Verdict::Well && self.latest == Some(Verdict::Pending)
    }

    /// Whether the operator has taken it out, and nothing says that it has stopped serving.
    pub fn may_serve_though_excluded(&self) -> bool {
        self.verdict().rank() == Rank::Excluded && self.latest != Some(Verdict::Failing)
    }

    /// Whether it is down by its own checks, and has not announced that its port is closed.
    pub fn may_only_hang(&self) -> bool {
        self.verdict() == Verdict::Down && self.app == AppState::Down && self.latest != Some(Verdict::Down)
    }

    /// Whether it is meant to be published although it fails some requests.
    pub fn is_overloaded(&self) -> bool {
        self.is_good() && self.verdict().fails_some_requests()
    }

    fn by_its_checks(&self) -> Verdict {
        match self.app {
            AppState::Up if self.forced => Verdict::Well,
            AppState::Down if self.forced => Verdict::ForcedDown,
            AppState::Up => self.finding.unwrap_or(Verdict::Well),
            AppState::Down => self.finding.unwrap_or(Verdict::Down),
            AppState::Unknown | AppState::Maint => Verdict::Pending,
        }
    }
}
