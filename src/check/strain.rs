//! Decides whether an app that fails only some requests reports itself as up or as down.
//!
//! Each server decides that for itself, from its checks and from what `safety::site` says of the others. So every other
//! rule, and every older version, sees an ordinary `up` or `down`.

use core::time::Duration;

use super::score::Level;
use super::{AppState, Config};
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
pub struct Demand {
    /// Too few other servers are well.
    pub is_needed: bool,
    /// Most servers are under strain.
    pub is_overloaded: bool,
}

impl Demand {
    pub fn is_high(self) -> bool {
        self.is_needed || self.is_overloaded
    }
}

/// What an app's checks say together.
#[derive(Clone, Copy)]
pub struct Findings {
    /// By `rise` and `fall`.
    pub verdict: AppState,
    pub level: Level,
    /// A check has answered late.
    pub is_slow: bool,
    /// Each check that is not up has had a right answer lately.
    pub still_answers: bool,
    /// No check has a recent failure at an open port.
    pub is_calm: bool,
    /// The longest `score::calm_time`.
    pub calm_time: Duration,
}

#[derive(Default)]
pub struct Judge {
    pub demand: Demand,
    /// When the site last needed this server in spite of its failures.
    kept_at: Option<Instant>,
    strain: Option<Strain>,
}

impl Judge {
    /// Returns the app's verdict. `is_out` says that it is reported as down so far.
    pub fn update(&mut self, now: Instant, config: &Config, findings: Findings, is_out: bool) -> AppState {
        let is_flaky = config.removes_flaky && findings.level == Level::Flaky;
        let would_be_out = findings.verdict == AppState::Down || is_flaky || is_out;

        if findings.is_calm || !findings.still_answers {
            self.kept_at = None;
        } else if would_be_out && self.is_better_kept(config, findings) {
            self.kept_at = Some(now);
        } else if would_be_out && !config.keeps_overloaded {
            self.kept_at = None;
        } else if would_be_out {
            // The others may be well only because this server carries its part, so it stays for a while longer.
            self.kept_at = self.kept_at.filter(|&at| now.since(at) < KEPT_CALM_TIMES * findings.calm_time);
        }

        self.strain = if self.kept_at.is_some() {
            Some(Strain::Kept)
        } else if !findings.still_answers || findings.level == Level::Steady {
            None
        } else if is_flaky {
            Some(Strain::Flaky)
        } else {
            Some(Strain::Suspected)
        };

        match self.strain {
            Some(Strain::Kept) => AppState::Up,
            Some(Strain::Flaky) => AppState::Down,
            Some(Strain::Suspected) | None => findings.verdict,
        }
    }

    pub fn keep(&mut self, now: Instant) {
        self.kept_at = Some(now);
    }

    pub fn strain(&self) -> Option<Strain> {
        self.strain
    }

    /// A last server needs proof that it serves some visitors. Two outages in a row are none.
    fn is_better_kept(&self, config: &Config, findings: Findings) -> bool {
        let is_flaky = findings.level == Level::Flaky;
        let is_last = self.demand.is_needed;
        if config.keeps_overloaded {
            self.demand.is_overloaded || (is_last && (is_flaky || findings.is_slow))
        } else {
            is_last && is_flaky && config.removes_flaky
        }
    }
}

/// 15 minutes by default. Each new attempt to do without the server may cost the visitors a minute of overload.
const KEPT_CALM_TIMES: u32 = 3;
