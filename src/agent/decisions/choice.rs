//! Updates this server's own state after an app's decision.
//!
//! What this server announces depends on the rest of the site: a failing app may stay in if the others cannot do without
//! it. So the decision is fed back to the app as its `Situation`. If that changes the app's tags, the decision must be made
//! again.

use crate::agent::OwnApp;
use crate::agent::inputs::evidence::Evidence;
use crate::agent::inputs::failures;
use crate::delivery::AppDecision;
use crate::safety::ranking::OutageSigns;
use crate::safety::ranking::standing::Situation;

/// Updates `own` from the decision `app`. Returns whether a fact has changed, so that the decision is out of date.
pub fn apply(evidence: Evidence<'_>, own: &mut OwnApp, app: &AppDecision) -> bool {
    let Evidence { now, me, rules, .. } = evidence;
    let may_act = rules.may_act.is_ok();
    let mut has_changed = failures::update_last_failure(evidence, own, app);

    if may_act && app.overall.desired.is_some() {
        // Without a handler, a new set now counts as published.
        has_changed |= !app.has_jobs && own.last_desired != app.overall.desired;
        // An equal set is taken too, so that the older copy is freed.
        own.last_desired.clone_from(&app.overall.desired);
    }

    let is_unpublished =
        app.published.as_ref().zip(app.instance(me)).is_some_and(|(set, local)| !local.is_in(set));
    own.left_dns_at = if is_unpublished { own.left_dns_at.or(Some(now)) } else { None };

    let situation = Situation {
        need: app.need,
        outage: OutageSigns::of(&app.instances, me),
        may_act,
        is_unpublished,
        is_desired: app.overall.desires(me),
    };
    has_changed |= own.review(now, situation);
    has_changed
}
