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
use crate::encoding::names::names;

/// The combined results of an app's checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The app's state by its checks. It includes the hold, and the rule that a flaky app counts as down. An operator's
    /// override does not affect it.
    pub state: AppState,
    /// Why the app still counts as down although its checks pass again.
    pub held: Option<Held>,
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
    /// The app is down, and every check that is not up last got a 2xx status with the wrong body.
    pub is_mismatch: bool,
    /// A page lacks the text that its check expects. Either the check has gone down for that reason, or it was allowed
    /// to pass because no server of the site has the text. The flag is cleared when the check finds the text again.
    pub lacks_text: bool,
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

/// Why an app still counts as down although its checks pass again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// The checks have not yet passed for as long as the setting `hold_up` asks.
    ForHoldUp,
    /// The time of `hold_up` is over, but the hold is longer because the app has flapped.
    ForFlaps,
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
