//! Works out what this server tells the others about an app beyond `up` or `down`. The report has three parts:
//!
//! - the *finding*, which is the server's verdict on itself and changes slowly;
//! - the *strain*, which says that it fails repeatedly or answers late, but still gives right answers;
//! - the *latest* results of the checks, if they say something that the finding does not.
//!
//! For example, a slow server that the site needs announces `up`, the finding `slow` and the strain `kept`. Once its checks
//! pass again, it adds `well` as the latest result. `tags.rs` turns the report into tags.

use super::{Held, OwnFacts, Standing};
use crate::check::attempt::Unexpected;
use crate::check::{AppState, Strain, Trend};
use crate::safety::ranking::Verdict;
use crate::safety::ranking::tags::{Latest, SelfReport};

impl Standing {
    /// The tags in which this server says more about the app than `a.APP` does.
    pub fn report(&self, facts: OwnFacts<'_>) -> SelfReport {
        // The server does not serve the app, or the operator has set its state. It then has no finding and no strain.
        if !facts.follows_checks {
            return SelfReport { latest: self.latest(facts, None), ..SelfReport::default() };
        }

        let finding = self.finding(facts);
        SelfReport {
            finding,
            strain: self.strain(facts, finding),
            latest: self.latest(facts, finding),
            unexpected: facts.checks.unexpected,
        }
    }

    /// The strain that the state file keeps for the next process. None is saved if the server passes its checks again
    /// and is to stay in DNS. The next process would take the saved strain for current, and report an overload that is
    /// over.
    pub fn strain_to_save(&self, facts: OwnFacts<'_>) -> Option<Strain> {
        let report = self.report(facts);
        let has_recovered = report.latest == Some(Latest::Well) && self.situation.is_desired;
        if has_recovered { None } else { report.strain }
    }

    /// The value of `w.q.APP`: this server's verdict on itself, or `None` if `a.APP` says it all.
    fn finding(&self, facts: OwnFacts<'_>) -> Option<Verdict> {
        let OwnFacts { config, checks, has_old_copy, .. } = facts;
        // The server announces `up` although it fails checks, because the site needs it.
        let is_kept_in = self.despite_failures.is_in();
        let has_failed = checks.state == AppState::Down || is_kept_in;

        // `removes_flaky` is the setting `"flaky": "remove"`, and `keeps_overloaded` is `"overload": "keep"`.
        if has_failed && checks.is_flaky && config.removes_flaky {
            return Some(Verdict::Flaky);
        }
        if has_failed && checks.is_slow && config.keeps_overloaded {
            return Some(Verdict::Slow);
        }
        if is_kept_in {
            return Some(Verdict::Strained);
        }

        // `held` is set while the checks pass again, but the app still counts as down.
        match facts.held {
            None if self.local.is_rejected && checks.unexpected == Some(Unexpected::Text) => {
                Some(Verdict::Mismatch)
            }
            None if has_failed => finding_of_failed_app(facts),
            _ if has_old_copy => Some(Verdict::OldCopy),
            Some(Held::ForHoldUp) => Some(Verdict::Recovered),
            Some(Held::ForFlaps) => Some(Verdict::Flapping),
            None => None,
        }
    }

    /// The value of `w.s.APP`. See [`SelfReport::strain`].
    fn strain(&self, facts: OwnFacts<'_>, finding: Option<Verdict>) -> Option<Strain> {
        match finding {
            // A server that is out of DNS because of its old copy reports no strain.
            _ if self.is_out_for_copy(facts) => None,
            _ if self.despite_failures.is_in() => Some(Strain::Kept),
            Some(Verdict::Flaky) => Some(Strain::Flaky),
            _ if facts.checks.is_strained => Some(Strain::Suspected),
            _ => None,
        }
    }

    /// The value of `w.l.APP`: what the latest checks say, if the announced state and the finding do not show it.
    fn latest(&self, facts: OwnFacts<'_>, finding: Option<Verdict>) -> Option<Latest> {
        let checks = facts.checks;
        let is_down = checks.state == AppState::Down;

        // This matches the state that the server announces, while `is_down` is what its checks say.
        match self.state(facts) {
            AppState::Maint if is_down && checks.has_just_failed => Some(Latest::Failing),
            AppState::Maint => None,
            _ if !facts.follows_checks => None,
            state if finding.is_some_and(Verdict::fails_some_requests) => trend_of(facts, state),
            AppState::Up | AppState::Unknown if checks.has_just_failed => Some(Latest::JustFailed),
            AppState::Up if checks.is_busy => Some(Latest::Busy),
            AppState::Up | AppState::Unknown => None,
            // It announces `down` although its checks pass: it is an old copy, or waits for `hold_up`.
            AppState::Down if !is_down || facts.held.is_some() => None,
            AppState::Down if checks.is_closed => Some(Latest::Closed),
            AppState::Down if self.local.is_rejected && finding == Some(Verdict::Failing) => {
                Some(Latest::Unexpected)
            }
            // It has given no right answer lately, so `down` says it all.
            AppState::Down if !checks.still_answers => None,
            AppState::Down if checks.has_just_failed => Some(Latest::JustDown),
            AppState::Down => Some(Latest::Passing),
        }
    }
}

/// The finding for an app that is down, and neither slow nor flaky.
fn finding_of_failed_app(OwnFacts { checks, has_old_copy, .. }: OwnFacts<'_>) -> Option<Verdict> {
    // It has recently both answered correctly and failed at an open port.
    let fails_some_checks = checks.still_answers && checks.has_trouble;
    if checks.gives_errors || fails_some_checks {
        return Some(Verdict::Failing);
    }
    // A plain `down` normally needs no finding. But a server with an old copy also announces `down` while its checks
    // pass. This finding tells the peers that they fail too.
    if has_old_copy { Some(Verdict::Down) } else { None }
}

/// The value of `w.l.APP` for a server under strain. It follows the trend of the checks, because single results say nothing
/// and would keep changing the tags.
fn trend_of(facts: OwnFacts<'_>, state: AppState) -> Option<Latest> {
    match facts.checks.trend {
        Trend::Mixed => None,
        Trend::Passes if facts.has_old_copy => Some(Latest::OldCopy),
        Trend::Passes if state == AppState::Up => Some(Latest::Well),
        Trend::Passes => Some(Latest::Recovered),
        Trend::Fails => Some(Latest::Failing),
    }
}
