//! This node as an observer in the outside rule (`safety::outside`).
//!
//! The rule finds a server whose checks pass but which visitors cannot reach, as behind a wrong firewall. Two observers
//! probe each server. Each keeps an observation of it, and announces the result in its tag `o.APP`. The tags of all
//! observers are the *reports*, from which every node derives the same [`Verdict`]. A pass calls the three functions below
//! in their order. `reachability.rs` tells the operator what the reports say.

use core::mem::take;
use std::rc::Rc;

use super::probes::{address_probe, server_probes};
use super::{Observations, observers};
use crate::agent::addresses::admission::unproven_address;
use crate::agent::probes::ProbeBuilder;
use crate::agent::probes::evidence::Evidence;
use crate::agent::{Facts, OwnApp};
use crate::membership::Membership;
use crate::safety::Reason;
use crate::safety::outside::{self, Observation, Reports, Verdict};
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};
use crate::time::Instant;

/// Counts the probes that have ended. This comes first in a pass, so that the decision sees this node's new findings.
pub fn count(Evidence { membership, rules, .. }: Evidence<'_>, apps: &mut [OwnApp]) {
    // A failed probe proves nothing while this node's own pings get lost. Gossip's health score is then above 0.
    let is_healthy = membership.health_score() == 0;
    for own in apps.iter_mut() {
        let Some(Observations { servers, addresses, .. }) = own.observer.0.as_deref_mut() else {
            continue;
        };
        // Give each observation the result of its last probe.
        let app = &own.checks.config().name;
        for observation in servers.iter_mut().flatten().chain(&mut *addresses) {
            let last = |purpose| rules.probes.last(&ProbeKey::node(app, &observation.node, purpose));
            // If other servers answer this node's probes, a failure is not the fault of this node's network.
            let other_answers = last(Purpose::OtherServers).is_some_and(|probe| probe.answered);
            if let Some(probe) = last(Purpose::Observed) {
                // `hold_up` is the app's setting for how long a server must be back before it is published again.
                observation.update(probe, is_healthy, other_answers, own.policy.hold_up);
            }
        }
        // Note the single addresses to which this machine could not even send a probe.
        for address in addresses {
            let key = ProbeKey::node(app, &address.node, Purpose::Observed);
            if rules.probes.unsendable_at(&key).is_some() {
                address.handle_no_route();
            }
        }
    }
}

/// Reads each app's reports for the rest of the pass, and updates its removed servers and addresses from them.
pub fn read_reports(membership: &Membership, apps: &mut [OwnApp]) {
    for own in apps.iter_mut() {
        let (before, broken_before) = match &mut own.observer.0 {
            Some(known) => (take(&mut known.removed), take(&mut known.broken_addresses)),
            None => Default::default(),
        };
        let Some(outside) = own.policy.outside else { continue };
        let reports = Reports::read(own.name(), &own.policy, membership.members());
        let broken = reports.broken_addresses(own.name(), membership.members(), &broken_before);

        let known = own.observer.0.get_or_insert_default();
        known.broken_addresses = broken.into();
        // With `"outside": "warn"`, the rule removes no server.
        if outside.removes {
            let is_removed = |node: &&Rc<str>| match reports.verdict(node) {
                Verdict::Remove => true,
                Verdict::Reachable => false,
                // Without a clear verdict, a server stays as it was.
                Verdict::Undecided | Verdict::Warn => before.contains(node),
            };
            known.removed =
                membership.members().map(|member| &member.name).filter(is_removed).cloned().collect();
        }
        known.reports = reports;
    }
}

/// Chooses the servers that this node observes. Returns their probes.
pub fn observe(now: Instant, facts: &Facts, apps: &mut [OwnApp]) -> Vec<WantedProbe> {
    // A node that may not act may be cut off, so its failed probes must remove nobody. A brief pause for a suspicion
    // does not count, nor a minority that reaches a witness. It still observes a server that has moved, which is out
    // anyway and may have no other observer.
    let is_connected = matches!(facts.rules.may_act, Ok(()) | Err(Reason::Suspecting { .. }))
        || facts.rules.repairs_from.is_some();
    let unproven = |server: &Instance| facts.membership.member(&server.node).and_then(unproven_address);
    let (me, mut wanted) = (&*facts.identity.node, Vec::new());
    for (own, app) in apps.iter_mut().zip(&facts.decisions) {
        // Take the old observations out. Only those of the servers that are still assigned to this node are put back.
        let mut before = Vec::new();
        if let Some(known) = &mut own.observer.0 {
            before = known.servers.take().unwrap_or_default();
            before.append(&mut known.addresses);
        }
        let may_observe =
            |server: &Instance| is_connected || (*server.node != *me && unproven(server).is_some());
        if own.policy.outside.is_none() || !(is_connected || app.instances.iter().any(may_observe)) {
            continue;
        }

        // Each server that is assigned to this node gets an observation and its probes.
        let observers = observers(&facts.membership, me, &app.name);
        let Some(Observations { reports, .. }) = own.observer.0.as_deref() else { continue };
        let (mut observations, mut addresses) = (Vec::new(), Vec::new());
        let builder = ProbeBuilder { own, app, me };
        for instance in
            outside::assigned(me, &observers, &app.instances).into_iter().filter(|it| may_observe(it))
        {
            let observation = continue_or_begin(&mut before, instance.node.clone(), now);
            wanted.extend(server_probes(builder, reports, instance, &observation).into_iter().flatten());
            observations.push(observation);
            // A server with several addresses also gets an observation and a probe for each of them. So does an
            // address to which a server has moved.
            let unproven = unproven(instance);
            for &addr in
                instance.addrs.iter().filter(|&&addr| instance.addrs.len() > 1 || unproven == Some(addr))
            {
                let mut observation = continue_or_begin(&mut before, outside::subject(addr), now);
                observation.is_proof = unproven == Some(addr);
                wanted.extend(address_probe(builder, reports, addr, &observation));
                addresses.push(observation);
            }
        }
        let known = own.observer.0.get_or_insert_default();
        (known.servers, known.addresses) = (Some(observations), addresses);
    }
    wanted
}

/// Takes the observation of `subject` out of `earlier`, or begins a new one.
fn continue_or_begin(earlier: &mut Vec<Observation>, subject: Rc<str>, now: Instant) -> Observation {
    match earlier.iter().position(|observation| observation.node == subject) {
        Some(index) => earlier.remove(index),
        None => Observation::new(subject, now),
    }
}
