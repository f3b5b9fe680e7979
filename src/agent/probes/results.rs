//! Copies the results of the probes of failed members into the decisions, where delivery and the reports read them.

use std::rc::Rc;

use super::evidence::Evidence;
use crate::delivery::{AppDecision, Verified};
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose};

/// Fills in two fields of each decision. `verified` has the probes of the verify rule, which decide whether a
/// failed member stays in DNS. `sites` says for the alerts whether each failed member's app has answered.
pub fn add_probe_results(evidence: Evidence<'_>, decisions: &mut [AppDecision]) {
    for app in decisions {
        app.verified =
            app.instances.iter().filter_map(|server| verified(evidence, &app.name, server)).collect();
        app.endpoint_answers =
            app.instances.iter().filter_map(|server| endpoint_answer(evidence, &app.name, server)).collect();
    }
}

/// The state of the verify rule's probe of a failed member, if the rule probes it. It probes only an instance that
/// `may_still_serve`: one that was neither down nor in maintenance when its checks stopped arriving.
fn verified(evidence: Evidence<'_>, app: &str, instance: &Instance) -> Option<Verified> {
    if !instance.may_still_serve() {
        return None;
    }
    let key = ProbeKey::node(app, &instance.node, Purpose::Failed);
    let (probes, last) = (&evidence.rules.probes, evidence.last_probe(app, instance));
    probes.is_wanted(&key).then(|| Verified {
        node: instance.node.clone(),
        last: last.map(|last| (last.began, last.ended)),
        answered: last.is_some_and(|last| last.answered),
        unsendable_at: probes.unsendable_at(&key),
    })
}

/// A failed member's name, and whether its app has answered at the public address. If the verify rule has no result,
/// that of the probe for the alerts counts. `None` if neither has one.
fn endpoint_answer(evidence: Evidence<'_>, app: &str, instance: &Instance) -> Option<(Rc<str>, bool)> {
    if !instance.may_still_serve() {
        return None;
    }
    let last = evidence
        .last_probe(app, instance)
        .or_else(|| evidence.rules.probes.last(&ProbeKey::node(app, &instance.node, Purpose::Alarm)))?;
    Some((instance.node.clone(), last.answered))
}
