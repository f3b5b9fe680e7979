//! Decides whether an app that fails only some requests reports itself as up or as down.
//!
//! Each server decides that for itself, from its checks and from what `safety::site` says of the others. So every other
//! rule, and every older version, sees an ordinary `up` or `down`.

use core::time::Duration;

use super::AppState;
use super::score::Level;
use crate::encoding::names::names;
use crate::time::Instant;

names! {
    /// How an app is doing that fails some checks and still answers others. It is the value of the tag `w.s.APP`.
    pub enum Strain {
        /// It has failed repeatedly, or has answered late.
        Suspected = "suspected",
        /// It is down because of its share of failures.
        Flaky = "flaky",
        /// It is up although it has failed, because the other servers would not serve its visitors better.
        Kept = "kept",
    }
}

/// How much the site needs this server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Demand {
    /// Other servers can take its visitors.
    #[default]
    Spare,
    /// Too few others are well.
    Needed,
    /// Most servers are under strain.
    Overload,
}

/// What an app's checks say together.
#[derive(Clone, Copy)]
pub struct Findings {
    /// By `rise` and `fall`.
    pub verdict: AppState,
    pub level: Level,
    /// Each check that is down has had a right answer lately.
    pub still_answers: bool,
    /// No check has a recent failure at an open port.
    pub is_calm: bool,
    /// The longest `score::calm_time`.
    pub calm_time: Duration,
}

#[derive(Default)]
pub struct Judge {
    pub demand: Demand,
    is_kept: bool,
    overloaded_at: Option<Instant>,
    strain: Option<Strain>,
}

impl Judge {
    /// Returns the app's verdict. `is_out` says that it is reported as down so far.
    pub fn update(&mut self, now: Instant, findings: Findings, is_out: bool) -> AppState {
        if self.demand == Demand::Overload {
            self.overloaded_at = Some(now);
        }

        let is_flaky = findings.level == Level::Flaky;
        if findings.is_calm || !findings.still_answers || findings.verdict == AppState::Unknown {
            self.is_kept = false;
        } else if findings.verdict == AppState::Down || is_flaky || is_out {
            let is_best_left = self.demand == Demand::Needed && is_flaky;
            self.is_kept = is_best_left || self.is_overloaded(now, findings);
        }

        self.strain = match findings.level {
            _ if self.is_kept => Some(Strain::Kept),
            _ if !findings.still_answers => None,
            Level::Flaky => Some(Strain::Flaky),
            Level::Suspected => Some(Strain::Suspected),
            Level::Steady => None,
        };

        match self.strain {
            Some(Strain::Kept) => AppState::Up,
            Some(Strain::Flaky) => AppState::Down,
            Some(Strain::Suspected) | None => findings.verdict,
        }
    }

    pub fn strain(&self) -> Option<Strain> {
        self.strain
    }

    /// The others may be well only because this server carries its part. So one that is kept stays for a while longer.
    fn is_overloaded(&self, now: Instant, findings: Findings) -> bool {
        let is_recent =
            self.overloaded_at.is_some_and(|at| now.since(at) < KEPT_CALM_TIMES * findings.calm_time);
        self.demand == Demand::Overload || (self.is_kept && is_recent)
    }
}

/// 15 minutes by default. Each new attempt to do without the server may cost the visitors a minute of overload.
const KEPT_CALM_TIMES: u32 = 3;
