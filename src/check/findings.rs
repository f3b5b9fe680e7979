//! What an app's checks have found, and the words for it. Nothing here depends on the other servers.
//!
//! Four flags describe an app that does not simply pass or fail. Each is narrower than the one before, except that the last
//! two are independent of each other:
//!
//! - `has_trouble`: some failure is on record. One is enough, and the app may be fine again, or broken.
//! - `is_strained`: the failures recur or the answers are late, and the app still gives right answers.
//! - `is_slow`: one of the recorded failures was a right answer that came too late.
//! - `is_flaky`: the failures are so frequent that the app may be taken out for them.
//!
//! `is_busy` is separate: it only compares the time of a passed check with the usual one.

use super::AppState;
use crate::encoding::names::names;

/// The combined results of an app's checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The state that results from `rise`, `fall`, `flaky` and `hold_up`. Overrides do not affect it.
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
    /// A page lacks the text that its check expects. This is set when the check goes down for that reason. It is also set
    /// when the check passes without the text, which it may while no server has it. A pass with the text clears it.
    pub lacks_text: bool,
    /// A check that is not up has last found its port closed.
    pub is_closed: bool,
    /// The latest run of a check has failed, even within `grace`.
    pub has_just_failed: bool,
    /// The last success of a check took much longer than usual, as it does under load.
    pub is_busy: bool,
    pub trend: Trend,
}

/// Whether an app with recent trouble passes or fails right now. `Mixed` means that its results alternate, so that the last
/// few prove nothing. The app has the worst trend of its checks.
///
/// Reports show the trend, and the ranking reads it for a server under strain. It does not change the verdict for DNS,
/// which waits for more proof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trend {
    Passes,
    #[default]
    Mixed,
    Fails,
}

/// Why an app still counts as down although its checks pass again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// `hold_up` has not passed yet.
    ForHoldUp,
    /// `hold_up` has passed, but the hold is longer because the app has flapped.
    ForFlaps,
}

names! {
    /// The value of the tag `w.s.APP` and of the field `strain`. The rules only ask whether an app has one.
    pub enum Strain {
        /// The app is under strain, and neither of the other two applies.
        Suspected = "suspected",
        /// The app is out of DNS because it fails too large a share of its checks.
        Flaky = "flaky",
        /// The app stays in DNS although it has failed.
        Kept = "kept",
    }
}
