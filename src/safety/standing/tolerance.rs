//! Whether this server serves although its usual answer is not the one that its checks expect. It does while no other server
//! has a better one. So an update that makes all servers answer 403 to the checks changes nothing, and failover keeps working.

use crate::check::Config;
use crate::safety::ranking::site::OtherAnswers;
use crate::time::Instant;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Tolerance {
    /// An unexpected answer counts as a failure.
    #[default]
    None,
    /// The server stays up until it is known how the others answer.
    Waiting,
    /// No other server has a better answer.
    Shared,
    /// Another server's answer has become better. Until then, this one may show that it was repaired too, or the
    /// other that it has changed too.
    Ending(Instant),
}

impl Tolerance {
    /// The tolerance of an answer that is unexpected now. `is_up` says that the server has announced `up` so far.
    pub(super) fn next(self, now: Instant, others: OtherAnswers, is_up: bool, config: &Config) -> Self {
        match (others, self) {
            (OtherAnswers::NoBetter, _) | (OtherAnswers::Undecided, Self::Shared) => Self::Shared,
            (OtherAnswers::Better, Self::Shared) => Self::Ending(now + config.time_to_fall()),
            (OtherAnswers::Better, Self::Ending(until)) if now < until => {
                Self::Ending(until.min(now + config.time_to_fall()))
            }
            (_, Self::Ending(until)) if now < until => self,
            (OtherAnswers::BetterButLate, Self::Ending(_)) => Self::None,
            (OtherAnswers::BetterButLate, _) if is_up => Self::Ending(now + config.silence_max()),
            (OtherAnswers::Undecided, _) if is_up => Self::Waiting,
            _ => Self::None,
        }
    }

    pub(super) fn deadline(self) -> Option<Instant> {
        if let Self::Ending(until) = self { Some(until) } else { None }
    }
}
