//! Step 2 of the ranking: this server judges itself, and announces `up` or `down`. It is *in*, and so wants to be
//! published, while it is well, or while it is *impaired* (slow, flaky or an old copy) but the site needs it. Because the
//! server itself decides this, it does not matter which node runs the handler, or which version that node has.
//!
//! `local.rs` derives the app's state from its checks, with `tolerance.rs` and `hold.rs`. This file says whether the site
//! wants an impaired server now, and `damping.rs` lets it enter at once and leave late. `report.rs` explains the result in
//! further tags.

mod damping;
mod hold;
mod local;
mod report;
mod tolerance;

use core::time::Duration;

use super::ranking::OutageSigns;
use super::ranking::site::{Need, SiteState, Strained};
use crate::check::{self, AppState, Findings, Trend};
use crate::time::{Instant, earliest};
use damping::Demand;
use hold::Hold;

pub use damping::Damping;
pub use hold::Held;
pub use local::LocalState;

/// What this server remembers in order to decide whether it announces one app as `up`.
#[derive(Default)]
pub struct Standing {
    /// What the last pass has found about the site.
    pub situation: Situation,
    pub local: LocalState,
    /// Keeps this server in although it fails checks.
    pub despite_failures: Damping,
    /// Keeps this server in although it has an old copy of the site.
    pub despite_copy: Damping,
    /// When this server was last in DNS, or the site last needed it.
    used_at: Instant,
    /// Set while the servers that `publish_max` admits are under strain, and for `calm_time` afterwards (5 minutes by
    /// default). During that time, the load may only be moving to the next server.
    loaded_until: Option<Instant>,
}

/// What the last pass has found about the site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    /// How much the site needs this server.
    pub need: Need,
    /// Whether other servers are beginning to fail, or to recover.
    pub outage: OutageSigns,
    /// The safety rules for the whole node, such as the quorum, let it act. If they do not, it may be cut off while the
    /// other servers are well.
    pub may_act: bool,
    /// The published set is known, and has no address of this server.
    pub is_unpublished: bool,
    /// The desired set has an address of this server.
    pub is_desired: bool,
}

/// What this server has found about itself.
#[derive(Clone, Copy)]
pub struct OwnFacts<'a> {
    /// The settings of the app's checks.
    pub config: &'a check::Config,
    /// What the checks have found, as [`LocalState`] has judged it.
    pub checks: Findings,
    pub held: Option<Held>,
    /// The app's state, as its checks or the operator have set it.
    pub state: AppState,
    /// This server serves the app, and the operator has not set its state.
    pub follows_checks: bool,
    /// This server has missed a release of the site.
    pub has_old_copy: bool,
}

impl Standing {
    /// Applies the latest checks and the latest `situation`.
    pub fn review(&mut self, now: Instant, app: &check::App, has_old_copy: bool) {
        self.handle_checks(now, app);
        self.update(now, self.facts(app, has_old_copy));

        if self.ends_hold(self.local.held()) {
            self.local.hold.end(now);
            self.handle_checks(now, app);
        }
        if self.despite_failures.is_in() {
            // The server is kept in, so its failures must not lengthen a later hold.
            self.local.hold.forget_flaps();
        }
    }

    /// Brings the local state up to date.
    pub fn handle_checks(&mut self, now: Instant, app: &check::App) {
        self.local.update(now, app, self.situation.need.other_answers, self.despite_failures.is_in());
    }

    /// Overrides the state, optionally until a deadline. `None` ends the override.
    pub fn force(&mut self, now: Instant, app: &check::App, to: Option<AppState>, until: Option<Instant>) {
        self.local.force(to, until);
        self.handle_checks(now, app);
    }

    /// Forgets the flaps, because the command of a turn may have repaired the app. `is_tested` says that the checks have
    /// passed since that command, which also ends a hold.
    pub fn handle_repair(&mut self, now: Instant, app: &check::App, is_tested: bool) {
        self.local.hold.forget_flaps();
        if is_tested {
            self.local.hold.end(now);
        }
        self.handle_checks(now, app);
    }

    /// Forgets the state so far, because a reload has replaced all checks.
    pub fn handle_new_checks(&mut self) {
        self.local.hold = Hold::default();
    }

    /// Whether the checks should run more often, because another server begins to fail or to recover.
    pub fn hurries(&self) -> bool {
        self.situation.outage.hurries(self.local.findings().state) || self.local.awaits_repair()
    }

    pub fn facts<'a>(&self, app: &'a check::App, has_old_copy: bool) -> OwnFacts<'a> {
        let state = self.local.state();
        OwnFacts {
            config: app.config(),
            checks: self.local.findings(),
            held: self.local.held(),
            state,
            follows_checks: app.has_instance() && !self.local.is_forced() && state != AppState::Maint,
            has_old_copy,
        }
    }

    /// Decides whether this server is in despite its failures, and despite its old copy.
    pub(in crate::safety) fn update(&mut self, now: Instant, facts: OwnFacts<'_>) {
        let need = self.situation.need;
        if !self.is_out_of_dns() || need.is_high() {
            self.used_at = now;
        }

        let calm_time = facts.config.calm_time();
        self.remember_load(now, calm_time);

        // Strain on any server is the sign of load, provided that the setting `overload` is `keep`. A server that was
        // needed because of load stays in for a while after the need has ended. One that was needed for another reason
        // does not.
        let is_load =
            facts.config.keeps_overloaded && (need.strained != Strained::None || facts.checks.is_strained);
        self.despite_failures.update(now, self.demand_despite_failures(now, facts), is_load, calm_time);
        self.despite_copy.update(now, self.demand_despite_old_copy(facts), is_load, calm_time);
    }

    /// Updates `loaded_until`.
    fn remember_load(&mut self, now: Instant, calm_time: Duration) {
        if self.loaded_until.is_some_and(|until| until <= now) {
            self.loaded_until = None;
        }
        let need = self.situation.need;
        if need.has_loaded_places {
            self.loaded_until = Some(now + calm_time);
        }
        if need.has_loaded_places || need.strained == Strained::Most {
            // A server that is needed again soon after it has left stays in for longer the next time. While the load
            // lasts, any new need counts as soon.
            self.despite_failures.prolong_relapse_time(now, calm_time);
        }
    }

    /// The state that this server announces in the tag `a.APP`.
    pub fn state(&self, facts: OwnFacts<'_>) -> AppState {
        if !facts.follows_checks {
            facts.state
        } else if self.is_out_for_copy(facts) {
            AppState::Down
        } else if self.despite_failures.is_in() {
            AppState::Up
        } else {
            facts.state
        }
    }

    /// Whether to end the app's hold early. After a recovery, the app normally counts as down until `hold_up` has
    /// passed, or longer if it flaps. That ends if the site cannot wait, or the server is in DNS anyway.
    pub(in crate::safety) fn ends_hold(&self, held: Option<Held>) -> bool {
        let Situation { need, outage, may_act, is_desired, .. } = self.situation;

        let is_needed = match held {
            None => return false,
            // Case `return-together`: a server that is in DNS anyway does not wait, unless the whole site is down.
            Some(_) if is_desired && need.site != SiteState::Down => true,
            // Case `hold-app-last`: the wait ends while visitors lose requests for lack of servers. But a server that
            // is still in DNS goes on waiting if others may recover too. If it came up first, the others would be
            // removed, and it would get all visitors.
            Some(Held::ForHoldUp) => need.is_urgent() && (self.is_out_of_dns() || !outage.may_recover),
            // Case `hold-app-flaps`: the extra wait for flaps ends if the site needs the server.
            Some(Held::ForFlaps) => need.is_high(),
        };
        self.despite_failures.is_in() || (is_needed && may_act)
    }

    /// Whether this server is neither published nor about to be.
    fn is_out_of_dns(&self) -> bool {
        self.situation.is_unpublished && !self.situation.is_desired
    }

    /// Whether the app passes its checks, or is in despite its failures.
    pub fn can_serve(&self, checks: Findings) -> bool {
        checks.state == AppState::Up || self.despite_failures.is_in()
    }

    /// Whether this server announces `down` because it has an old copy, and the site does not need it.
    pub fn is_out_for_copy(&self, facts: OwnFacts<'_>) -> bool {
        facts.has_old_copy && !self.despite_copy.is_in()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([
            self.despite_failures.next_deadline(),
            self.despite_copy.next_deadline(),
            self.loaded_until,
            self.local.next_deadline(),
        ])
    }
}

/// Says whether the site wants this server in DNS although it fails checks, or has an old copy of the site.
/// `Standing::update` asks in each pass. For example, a slow server is needed if it is the last one, but not beside two
/// healthy ones.
///
/// A spare gets no visitors, so its checks see no load. Two settings
/// matter here: `keeps_overloaded` is `"overload": "keep"`, and `removes_flaky` is `"flaky": "remove"`. `calm_time` is how
/// long the checks must pass until their failures are forgotten.
///
/// The answer is a [`Demand`]. `Needed` brings the server in, `Unneeded` lets it leave after a delay, and `Indifferent`
/// changes nothing. With `Void` and `Trial`, its checks alone decide.
impl Standing {
    /// Whether the site wants this server although it fails checks. The first case that applies decides.
    fn demand_despite_failures(&self, now: Instant, facts: OwnFacts<'_>) -> Demand {
        let OwnFacts { config, checks, .. } = facts;

        // Case `no-success`: a server without a right answer for 60 s is broken, however much the site needs it.
        if !checks.still_answers {
            return Demand::Void;
        }
        // Case `idle-backup`: if a spare fails after it has had no visitors for `calm_time`, load is not the cause.
        if checks.state == AppState::Down && now.since(self.used_at) > config.calm_time() {
            return Demand::Void;
        }
        // No check has recently failed at an open port.
        if !checks.has_trouble {
            return self.demand_without_failures();
        }
        if self.has_load_moved_on(facts) {
            return Demand::Needed;
        }
        // Case `passing-stays`: a server that passes between its failures stays in or out, until those failures are
        // forgotten.
        if checks.state != AppState::Down {
            return Demand::Indifferent;
        }

        let is_needed = self.would_crowd_others(facts) || is_worth_its_failures(facts, self.situation.need);
        if is_needed { Demand::Needed } else { Demand::Unneeded }
    }

    /// The demand for a server that has no recent failure on record.
    fn demand_without_failures(&self) -> Demand {
        // `loaded_until` is set while the published servers are under strain, and for `calm_time` afterwards.
        let is_site_loaded = self.loaded_until.is_some();
        if !is_site_loaded {
            return Demand::Void;
        }
        // Case `untested-backup`: a spare passes its checks, but without visitors. That does not show that it could
        // bear the overload.
        if self.is_out_of_dns() {
            return Demand::Unneeded;
        }
        // Case `backup-trial`: the server passes its checks and now gets visitors in an overload, so it is on trial. If
        // it fails soon and is needed again, that is a *relapse*, after which it is kept in for longer.
        Demand::Trial
    }

    /// Case `load-follows`: this spare was under strain, and passes now that it is out of DNS, while the server that
    /// replaced it is under strain. So load was the cause, and it is needed again.
    fn has_load_moved_on(&self, OwnFacts { config, checks, .. }: OwnFacts<'_>) -> bool {
        // `has_loaded_places`: a published server is under strain, and no published server is fully well.
        let has_passed_strain_on =
            checks.is_strained && checks.trend == Trend::Passes && self.situation.need.has_loaded_places;
        // It is out of DNS, and is not already being kept in despite its failures.
        let is_out = self.is_out_of_dns() && !self.despite_failures.is_in();

        config.keeps_overloaded && has_passed_strain_on && is_out
    }

    /// Case `no-room`: a published server under strain stays if most servers are strained or busy (`is_crowded`),
    /// because they have no room for its visitors.
    fn would_crowd_others(&self, OwnFacts { config, checks, .. }: OwnFacts<'_>) -> bool {
        config.keeps_overloaded
            && checks.is_strained
            && self.situation.need.is_crowded
            && !self.is_out_of_dns()
    }

    /// Case `rank-old`: whether the site wants this server although it has an old copy. It does if too few others are
    /// well, or if most are under strain and visitors already lose requests (`is_proven`). To enter, the server must
    /// also work, and its node must be allowed to act.
    fn demand_despite_old_copy(&self, facts: OwnFacts<'_>) -> Demand {
        if !facts.has_old_copy {
            return Demand::Void;
        }

        let may_enter = self.despite_copy.is_in() || (self.situation.may_act && self.can_serve(facts.checks));
        if may_enter && self.situation.need.is_proven() { Demand::Needed } else { Demand::Unneeded }
    }
}

/// Whether the site is better off with this server than without it, although it fails some requests. `need.is_short` says
/// that too few other servers are well.
fn is_worth_its_failures(OwnFacts { config, checks, .. }: OwnFacts<'_>, need: Need) -> bool {
    if !config.keeps_overloaded {
        return need.is_short && checks.is_flaky && config.removes_flaky;
    }
    // Case `rank-impaired`: the server is wanted if most servers are under strain. If it is only that too few others
    // are well, it must be known to be flaky or slow. A server that has just had two outages in a row may simply be
    // broken.
    need.strained == Strained::Most || (need.is_short && (checks.is_flaky || checks.is_slow))
}
