//! Says whether the site wants this server in DNS although it fails checks, or has an old copy of the site.
//! `Standing::update` asks in each pass. For example, a slow server is needed if it is the last one, but not beside two
//! healthy ones.
//!
//! A *backup* is a server that `publish_max` leaves out of DNS. It gets no visitors, so its checks see no load. The flags
//! of `checks` are explained at [`crate::check::Findings`], and those of `need` at [`Need`].

use super::damping::Demand;
use super::site::{Need, Strained};
use super::standing::{OwnFacts, Standing};
use crate::check::{AppState, Trend};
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
        let is_site_loaded = self.loaded_until.is_some();
        if !is_site_loaded {
            return Demand::Void;
        }
        // Case `untested-backup`: in an overload, passes without visitors do not make a backup well.
        if self.is_out_of_dns() {
            return Demand::Spare;
        }
        // Case `backup-trial`: a backup that gets visitors in an overload has a relapse if it fails them.
        Demand::Trial
    }

    /// Case `load-follows`: this backup was under strain, and passes now that it is out of DNS, while the server that
    /// replaced it is under strain. So load was the cause, and it is needed again.
    fn has_load_moved_on(&self, OwnFacts { config, checks, .. }: OwnFacts<'_>) -> bool {
        let has_passed_strain_on =
            checks.is_strained && checks.trend == Trend::Passes && self.situation.need.has_loaded_places;
        let is_out = self.is_out_of_dns() && !self.despite_failures.is_in();

        config.keeps_overloaded && has_passed_strain_on && is_out
    }

    /// Case `no-room`: a strained server does not leave DNS while it would leave its visitors to busy ones.
    fn would_crowd_others(&self, OwnFacts { config, checks, .. }: OwnFacts<'_>) -> bool {
        config.keeps_overloaded
            && checks.is_strained
            && self.situation.need.is_crowded
            && !self.is_out_of_dns()
    }

    /// Case `rank-old`: an old copy is in while the need for it is proven. It enters only if it works and may act.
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
    // Case `rank-impaired`: a last server must be known to be flaky or slow. Two outages in a row are no such proof.
    need.strained == Strained::Most || (need.is_short && (checks.is_flaky || checks.is_slow))
}
