//! Says whether the site wants this server in DNS although it fails checks, or has an old copy of the site.
//! `Standing::update` asks in each pass. For example, a slow server is needed if it is the last one, but not beside two
//! healthy ones.
//!
//! A *backup* is a server that `publish_max` leaves out of DNS. It gets no visitors, so its checks see no load. Two
//! settings matter here: `keeps_overloaded` is `"overload": "keep"`, and `removes_flaky` is `"flaky": "remove"`.
//! `calm_time` is how long the checks must pass until their failures are forgotten.
//!
//! The answer is a [`Demand`]. `Needed` brings the server in, `Spare` lets it leave after a delay, and `Indifferent`
//! changes nothing. With `Void` and `Trial`, its checks alone decide.

use super::damping::Demand;
use super::{OwnFacts, Standing};
use crate::check::{AppState, Trend};
use crate::safety::ranking::site::{Need, Strained};
use crate::time::Instant;

impl Standing {
    /// Whether the site wants this server although it fails checks. The first case that applies decides.
    pub(super) fn demand_despite_failures(&self, now: Instant, facts: OwnFacts<'_>) -> Demand {
        let OwnFacts { config, checks, .. } = facts;

        // Case `no-success`: a server without a right answer for 60 s is broken, however much the site needs it.
        if !checks.still_answers {
            return Demand::Void;
        }
        // Case `idle-backup`: if a backup fails after it has had no visitors for `calm_time`, load is not the cause.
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
        if is_needed { Demand::Needed } else { Demand::Spare }
    }

    /// The demand for a server that has no recent failure on record.
    fn demand_without_failures(&self) -> Demand {
        // `loaded_until` is set while the published servers are under strain, and for `calm_time` afterwards.
        let is_site_loaded = self.loaded_until.is_some();
        if !is_site_loaded {
            return Demand::Void;
        }
        // Case `untested-backup`: a backup passes its checks, but without visitors. That does not show that it could
        // bear the overload.
        if self.is_out_of_dns() {
            return Demand::Spare;
        }
        // Case `backup-trial`: the server passes its checks and now gets visitors in an overload, so it is on trial. If
        // it fails soon and is needed again, that is a *relapse*, after which it is kept in for longer.
        Demand::Trial
    }

    /// Case `load-follows`: this backup was under strain, and passes now that it is out of DNS, while the server that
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
    pub(super) fn demand_despite_old_copy(&self, facts: OwnFacts<'_>) -> Demand {
        if !facts.has_old_copy {
            return Demand::Void;
        }

        let may_enter = self.despite_copy.is_in() || (self.situation.may_act && self.can_serve(facts.checks));
        if may_enter && self.situation.need.is_proven() { Demand::Needed } else { Demand::Spare }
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
