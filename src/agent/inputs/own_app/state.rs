//! The state that this server announces for one of its apps, and the explanation of that state.
//!
//! The checks alone do not decide it. The app's *standing* does (`safety/standing/`), and can differ from them in
//! both directions. An app whose checks pass is out if it is an old copy of the site. An app that fails some checks is
//! *kept* in if the whole site is overloaded, because its visitors would only add to the others' load.

use crate::agent::OwnApp;
use crate::agent::operator::overrides::Overrides;
use crate::check::{AppState, Findings, Strain};
use crate::safety::copies::CopyState;
use crate::safety::ranking::tags::SelfReport;
use crate::safety::standing::{OwnFacts, Situation};
use crate::time::Instant;

impl OwnApp {
    /// Brings the standing up to date with the checks and with the `situation` of the whole site.
    /// Returns whether the tags change.
    pub fn review(&mut self, now: Instant, situation: Situation) -> bool {
        let (state_before, report_before) = (self.state(), self.report());
        self.standing.situation = situation;
        self.standing.review(now, &self.checks, self.site_version.state.has_missed_release());
        self.checks.set_hurried(now, self.standing.hurries());

        // Update the text of the cause. The text of a kept app has its share of failures, which keeps changing. So the
        // old text stays while the app remains kept and its checks have the same trend. Otherwise the tag would change
        // all the time.
        let trend = self.findings().trend; // Whether the checks pass, fail or alternate right now.
        let stays_kept = report_before.strain == Some(Strain::Kept) && self.strain() == Some(Strain::Kept);
        if !stays_kept || trend != self.last_review.trend || self.last_review.cause.is_none() {
            self.last_review.cause = self.standing_text(now).map(Into::into);
        }
        self.last_review.trend = trend;

        if self.last_review.state != self.state() {
            self.last_review.state = self.state();
            self.last_review.since = now;
        }
        self.state() != state_before || self.report() != report_before
    }

    /// The state that this server announces in the tag `a.APP`.
    pub fn state(&self) -> AppState {
        self.standing.state(self.facts())
    }

    /// What the checks have found, as the standing has judged it.
    pub fn findings(&self) -> Findings {
        self.standing.local.findings()
    }

    /// Whether the operator has forced the app up or down.
    pub fn is_forced(&self) -> bool {
        self.standing.local.is_forced()
    }

    /// Overrides the state, optionally until a deadline. `None` ends the override.
    pub fn force(&mut self, now: Instant, to: Option<AppState>, until: Option<Instant>) {
        self.checks.set_in_maintenance(to == Some(AppState::Maint));
        self.standing.force(now, &self.checks, to, until);
    }

    /// Since when the app has had its current [`OwnApp::state`].
    pub fn since(&self) -> Instant {
        self.last_review.since
    }

    /// Whether the local instance has no check result yet.
    pub fn awaits_checks(&self) -> bool {
        self.checks.has_instance() && self.state() == AppState::Unknown
    }

    /// What this server announces about the app apart from its state, such as its strain.
    pub fn report(&self) -> SelfReport {
        self.standing.report(self.facts())
    }

    /// The strain that this server announces for the app, if any.
    pub fn strain(&self) -> Option<Strain> {
        self.report().strain
    }

    /// The strain for the state file, with which the next process goes on.
    pub fn strain_to_save(&self) -> Option<Strain> {
        self.standing.strain_to_save(self.facts())
    }

    /// How this server's version of the site compares with the others'.
    pub fn copy_state(&self) -> CopyState {
        // The argument says whether the server stays in despite an old copy, because the site needs it.
        self.site_version.shown(self.standing.despite_copy.is_in())
    }

    /// Whether the app would be up if no override and no old copy kept it out.
    pub fn can_serve(&self) -> bool {
        self.standing.can_serve(self.findings())
    }

    /// The current explanation of the app's state, for `status` and `why`.
    pub fn summary(&self, now: Instant) -> String {
        self.standing_text(now).unwrap_or_else(|| self.standing.local.summary(now, &self.checks))
    }

    /// Why the local instance is not well. The text stays the same while that lasts.
    pub fn cause<'a>(&'a self, overrides: &'a Overrides) -> Option<&'a str> {
        // An operator's reason for an override comes first, then the standing's, and then the output of a failed check.
        let cause = match overrides.of_own(self.name()) {
            Some(entry) => &*entry.reason,
            None => self.last_review.cause.as_deref().or(self.standing.local.failure())?,
        };
        Some(cause).filter(|cause| !cause.is_empty())
    }

    /// Explains why the app is out as an old copy, or stays in despite failures. Failing checks are the more
    /// urgent cause, so the old copy is not mentioned while they say that the app is down.
    fn standing_text(&self, now: Instant) -> Option<String> {
        let facts = self.facts();
        // `follows_checks` is false if an operator has set the app's state.
        if self.standing.is_out_for_copy(facts)
            && facts.checks.state != AppState::Down
            && facts.follows_checks
        {
            return Some(format!("its copy is behind; {}", self.copy_advice?));
        }
        if self.standing.despite_failures.is_in() { self.checks.trouble_text(now) } else { None }
    }

    /// The input of the standing.
    fn facts(&self) -> OwnFacts<'_> {
        self.standing.facts(&self.checks, self.site_version.state.has_missed_release())
    }
}
