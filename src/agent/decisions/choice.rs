//! Updates this server's own state after an app's decision.
//!
//! What this server announces depends on the rest of the site. For example, it goes on announcing a failing app as up
//! if the other servers are overloaded. So the decision is fed back to the app as its `Situation`. If that changes the
//! app's tags, the decision must be made again.

use super::failures;
use crate::agent::OwnApp;
use crate::agent::probes::evidence::Evidence;
use crate::delivery::AppDecision;
use crate::safety::ranking::OutageSigns;
use crate::safety::standing::Situation;

/// Updates the app's state `own` from its `decision`. Returns whether an input of the decision has changed by that, so
/// that the decision must be made again.
pub fn apply(evidence: Evidence<'_>, own: &mut OwnApp, decision: &AppDecision) -> bool {
    let Evidence { now, me, rules, .. } = evidence;
    let may_act = rules.may_act.is_ok();
    // This updates the number that orders the app's servers by how recently they have failed.
    let mut has_changed = failures::update_last_failure(evidence, own, decision);

    // `overall` is the decision for all of the app's jobs together. Its desired set is `None` while it is unknown.
    if may_act && decision.overall.desired.is_some() {
        // For an app without a handler, `last_desired` serves as the published set, which is an input of the decision.
        has_changed |= !decision.has_jobs && own.last_desired != decision.overall.desired;
        // The sets are shared pointers. Assign the new one even if it is equal, so that the memory of the old one is
        // freed.
        own.last_desired.clone_from(&decision.overall.desired);
    }

    // Remember since when the published set has had no address of this server.
    let is_unpublished =
        decision.published.as_ref().zip(decision.instance(me)).is_some_and(|(set, local)| !local.is_in(set));
    own.left_dns_at = if is_unpublished { own.left_dns_at.or(Some(now)) } else { None };

    let situation = Situation {
        // How much the site needs this server, and what the last checks of the other servers say.
        need: decision.need,
        outage: OutageSigns::of(&decision.instances, me),
        may_act,
        is_unpublished,
        is_desired: decision.overall.desires(me),
    };
    has_changed |= own.review(now, situation);
    has_changed
}
