//! The verdicts on a server, and their ranks. A verdict says how the server is, and not whether it is published.

use crate::encoding::names::names;

names! {
    /// How a server is. The variants are ordered from best to worst.
    #[derive(PartialOrd, Ord)]
    pub enum Verdict {
        /// The server passes its checks.
        Well = "well",
        /// The server's picored does not check the app, but the app answers at its public address.
        Unchecked = "unchecked",
        /// The result of a check or a probe is still awaited.
        Pending = "pending",
        /// The server passes its checks again, and waits for `hold_up`.
        Recovered = "recovered",
        /// The server passes its checks again, but waits longer than `hold_up`, because it has failed several times.
        Flapping = "flapping",
        /// The server has missed a release.
        OldCopy = "old-copy",
        /// The server has failed checks during an overload, and still answers.
        Strained = "strained",
        /// The server gives right answers, but after the check's timeout.
        Slow = "slow",
        /// The server fails too large a share of its checks.
        Flaky = "flaky",
        /// The server answers with a 2xx status, but without the text that its check looks for. Reports also give this verdict
        /// to a server whose unexpected status is tolerated.
        Mismatch = "mismatch",
        /// The server is down, but it answers with errors, or had a success a moment ago.
        Failing = "failing",
        /// The app does not answer its checks.
        Down = "down",
        /// The server's observers cannot reach it, or the server has lost its address.
        Unreachable = "unreachable",
        /// Neither the node nor the app answers.
        Dead = "dead",
        /// The operator has set the app down.
        ForcedDown = "forced-down",
        /// The server is in maintenance.
        Maintenance = "maintenance",
        /// The node has left the cluster on purpose.
        Left = "left",
    }
}

/// A group of verdicts that count as equally good. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Well,
    /// There is no result yet.
    Unknown,
    /// The server serves, but is published only while the site needs it.
    Impaired,
    /// The server's page lacks the check's text. It is published only while no server has the text.
    Mismatch,
    /// The server answers with errors. It is published only while no server is up.
    Failing,
    /// The server does not answer, or cannot be reached.
    Dead,
    /// The operator has taken the server out, or it has left.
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
            Self::Mismatch => Rank::Mismatch,
            Self::Failing => Rank::Failing,
            Self::Down | Self::Unreachable | Self::Dead => Rank::Dead,
            Self::ForcedDown | Self::Maintenance | Self::Left => Rank::Excluded,
        }
    }

    /// The verdict as all reports print it, after "the server is".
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
            Self::Mismatch => "missing the expected answer",
            Self::Failing | Self::Down | Self::Dead | Self::ForcedDown => "down",
            Self::Unreachable => "unreachable",
            Self::Maintenance => "in maintenance",
            Self::Left => "gone",
        }
    }

    /// Whether the server gives wrong answers, as opposed to hanging or having a closed port.
    pub fn answers_wrongly(self) -> bool {
        matches!(self, Self::Mismatch | Self::Failing)
    }

    /// Whether the server answers some requests correctly, and fails others or answers them too late.
    pub fn fails_some_requests(self) -> bool {
        matches!(self, Self::Strained | Self::Slow | Self::Flaky)
    }
}
