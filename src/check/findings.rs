//! What an app's checks have found, and the words for it. Nothing here depends on the other servers.
//!
//! Four flags describe an app that neither simply passes nor simply fails. `is_strained` is a special case of
//! `has_trouble`. `is_slow` and `is_flaky` are both special cases of `is_strained`, and can be set together.
//!
//! - `has_trouble`: some failure is on record. One is enough, and the app may be fine again, or broken.
//! - `is_strained`: the failures recur or the answers are late, and the app still gives right answers.
//! - `is_slow`: one of the recorded failures was a right answer that came too late.
//! - `is_flaky`: the failures are so frequent that the app may be taken out for them.
//!
//! `is_overdue`, `was_busy` and `is_busy` are separate: they only compare the time of a run with the usual one.

use super::AppState;
use super::attempt::Unexpected;
use crate::encoding::names::names;

/// The combined results of an app's checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The checks' combined state. A flaky app counts as down if the setting `flaky` says so.
    pub state: AppState,
    /// Every check that is not up has recently got a correct response. `is_strained`, `is_slow` and `is_flaky` are only
    /// set if this is.
    pub still_answers: bool,
    /// The app has failed repeatedly, or has answered late.
    pub is_strained: bool,
    /// The app has recently answered correctly, but after the timeout.
    pub is_slow: bool,
    /// The app fails too large a share of its checks.
    pub is_flaky: bool,
    /// A check has recently failed although its port was open.
    pub has_trouble: bool,
    /// The app is down, and every check that is not up last failed because of the response's status or body.
    pub gives_errors: bool,
    /// A check has failed `fall` times in a row, the last time because of the response's status or body.
    pub answers_wrongly: bool,
    /// How the app's usual answer differs from the expected one. That answer passes.
    pub unexpected: Option<Unexpected>,
    /// The latest run of a check has got that usual answer.
    pub is_last_unexpected: bool,
    /// A check that is not up has last found its port closed.
    pub is_closed: bool,
    /// The latest run of a check has failed. This includes the time just after a start, in which failures do not count.
    pub has_just_failed: bool,
    /// A run has not timed out yet, but has been unanswered for so long that the app may hang.
    pub is_overdue: bool,
    /// The last success of a check took much longer than usual, as it does under load.
    pub was_busy: bool,
    /// `was_busy` has been set within about the last minute. The other nodes are told only this, which changes less often.
    pub is_busy: bool,
    pub trend: Trend,
}

/// Whether an app with recent trouble passes or fails right now. The app has the worst trend of its checks.
///
/// The trend appears in reports, and the ranking reads it for a server under strain. The trend does not change the
/// instance's verdict, because a change of DNS needs more proof than the last few results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trend {
    Passes,
    /// Passes and failures alternate, so the last few results prove nothing.
    #[default]
    Mixed,
    Fails,
}

names! {
    /// The kind of strain that an instance is under, as the tag `w.s.APP` and the replies' field `strain` give it.
    pub enum Strain {
        /// The app is under strain, but is neither `Flaky` nor `Kept`.
        Suspected = "suspected",
        /// The app is out of DNS because it fails too large a share of its checks.
        Flaky = "flaky",
        /// The app has failed its checks, but still answers and is kept in DNS, as during an overload.
        Kept = "kept",
    }
}
