//! Step 2 of the ranking: this server judges itself, and announces `up` or `down`. It is *in*, and so wants to be
//! published, while it is well, or while it is *impaired* (slow, flaky or an old copy) but the site needs it. Because the
//! server itself decides this, it does not matter which node runs the handler, or which version that node has.
//!
//! `demand.rs` says whether the site wants the impaired server now, and `damping.rs` lets the server enter at once and
//! leave late. `own_report.rs` explains the result in further tags.

use core::time::Duration;

pub use super::damping::Damping;
use super::outage::OutageSigns;
use super::site::{Need, SiteState, Strained};
use crate::check::{self, AppState, Findings, Held};
use crate::time::{Instant, earliest};

/// What this server remembers in order to decide whether it announces one app as `up`.
#[derive(Default)]
pub struct Standing {
    /// What the last pass has found about the site.
    pub situation: Situation,
    /// Keeps this server in although it fails checks.
    pub despite_failures: Damping,
    /// Keeps this server in although it has an old copy of the site.
    pub despite_copy: Damping,
    /// When this server was last in DNS, or the site last needed it.
    pub(super) used_at: Instant,
    /// Set while the servers that `publish_max` admits are under strain, and for `calm_time` afterwards (5 minutes by
    /// default). During that time, the load may only be moving to the next server.
    pub(super) loaded_until: Option<Instant>,
}

/// What the last pass has found about the site.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    /// How much the site needs this server.
    pub need: Need,
    /// Whether other servers are beginning to fail, or to recover.
    pub outage: OutageSigns,
    /// A new server stays out of DNS until another one shows the same version of the site, and this one may have it.
    pub is_version_awaited: bool,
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
    /// What the checks have found.
    pub checks: Findings,
    /// The app's state, as its checks or the operator have set it.
    pub state: AppState,
    /// This server serves the app, and the operator has not set its state.
    pub follows_checks: bool,
    /// This server has missed a release of the site.
    pub has_old_copy: bool,
}

impl<'a> OwnFacts<'a> {
    pub fn of(app: &'a check::App, has_old_copy: bool) -> Self {
        Self {
            config: app.config(),
            checks: app.findings(),
            state: app.state(),
            follows_checks: app.has_instance() && !app.is_forced() && app.state() != AppState::Maint,
            has_old_copy,
        }
    }
}

impl Standing {
    /// Applies the latest checks and the latest `situation`, and adjusts the app's checks to the result.
    pub fn review(&mut self, now: Instant, app: &mut check::App, has_old_copy: bool) {
        // While no server's page has the text that the checks look for, they go by the HTTP status alone.
        app.set_ignores_text(now, self.situation.need.ignores_text);
        self.update(now, OwnFacts::of(app, has_old_copy));

        if self.ends_hold(app.findings()) {
            app.end_hold(now);
        }
        if self.despite_failures.is_in() {
            // The server is kept in, so its failures must not lengthen a later hold.
            app.forget_flaps();
        }
        // If the site needs this server or its version, its checks wait longer for a late answer.
        let is_needed = self.despite_failures.is_in() || self.situation.need.is_high();
        app.set_in_demand(now, is_needed || self.situation.is_version_awaited);
        // If another server begins to fail or to recover, the checks run more often.
        app.set_hurried(now, self.situation.outage.hurries(app.findings().state));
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
    pub(in crate::safety) fn ends_hold(&self, checks: Findings) -> bool {
        let Situation { need, outage, may_act, is_desired, .. } = self.situation;

        let is_needed = match checks.held {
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
    pub(super) fn is_out_of_dns(&self) -> bool {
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
        ])
    }
}
