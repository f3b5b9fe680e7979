//! Chooses the endpoints to probe: witnesses, and the apps of failed members. `suspects` and `observer` add theirs, and
//! `safety::verify` makes the probes.
//!
//! An *endpoint* is an app at a server's public address, and a *probe* is a repeated request to it. Each pass lists all the
//! probes that it wants. A probe whose key and `since` stay the same keeps its results, and another `since` discards them.

mod builder;
pub mod evidence;
pub mod results;
mod suspects;

use super::node_rules::{WITNESS_EVERY, WITNESS_EVERY_IDLE};
use super::{Facts, OwnApp};
use crate::control::target_text;
use crate::delivery::AppDecision;
use crate::limits::WATCHES_MAX;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, VERIFY_EVERY, WantedProbe};
use crate::time::Instant;

pub use builder::ProbeBuilder;

/// Lists the probes that a pass wants.
#[derive(Clone, Copy)]
pub struct ProbePlan<'a> {
    pub facts: &'a Facts,
    pub apps: &'a [OwnApp],
}

impl ProbePlan<'_> {
    /// Adds the probes of the witnesses, and of the apps of failed members.
    pub fn add_regular(&self, now: Instant, wanted: &mut Vec<WantedProbe>) {
        wanted.extend(self.witnesses());
        for (own, app) in self.apps.iter().zip(&self.facts.decisions) {
            wanted.extend(self.endpoints(own, app));
            wanted.extend(self.alarm_probes(now, own, app));
        }
    }

    /// The probes of one app that the safety rules need. They show whether a failed member still serves.
    fn endpoints(&self, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let builder = ProbeBuilder { own, app, me: &self.facts.identity.node };
        // While a job's published set is unknown, any server may be in it.
        let is_unknown =
            self.facts.delivery.jobs_of(&app.name).any(|(_, job)| job.record().published.is_none());
        let sets = [own.published(&self.facts.delivery), app.overall.desired.clone()];
        let mut wanted = Vec::new();

        for instance in &app.instances {
            let may_be_published = is_unknown || sets.iter().flatten().any(|set| instance.is_in(set));
            // A failed member that has left DNS is *recalled* if the site needs it. It is published again if it
            // answers.
            let is_needed_back = own.memory.recalled.contains(&instance.node);
            // `may_still_serve` is true if only a probe can tell the instance's state, as after the failure of its
            // node.
            let is_for_dns = instance.may_still_serve() && (may_be_published || is_needed_back);
            // `withdrawn_by` is set if another node has put the instance into maintenance.
            let is_for_quorum = self.is_in_missing_half(&instance.node) && instance.withdrawn_by.is_none();
            if is_for_dns || is_for_quorum {
                wanted.extend(builder.endpoint(instance, Purpose::Failed));
            }
        }
        // If a failed member sends from a new address, test whether its app still answers at the old one.
        wanted.extend(app.instances.iter().filter_map(|instance| builder.old_address(instance)));
        if self.has_half_of_votes() {
            self.add_unreached_voters(builder, &mut wanted);
        }
        wanted
    }

    /// Probes the hosts of the `join` entries that were never reached, because those have a vote too. If a host name
    /// does not resolve, its probe has no address and never gets a result.
    fn add_unreached_voters(&self, builder: ProbeBuilder<'_>, wanted: &mut Vec<WantedProbe>) {
        for entry in self.facts.membership.join_entries() {
            let node = target_text(entry.target);
            if entry.member.is_none() && self.is_in_missing_half(&node) {
                let mut hosts = entry.addrs.iter().map(|addr| addr.ip().to_canonical());
                let key = ProbeKey::node(&builder.app.name, &node.into(), Purpose::Failed);
                wanted.extend(builder.probe(key, self.facts.rules.started, &mut hosts));
            }
        }
    }

    /// With exactly half of the votes, the quorum rule needs to know whether the other half still serves.
    fn has_half_of_votes(&self) -> bool {
        self.facts.rules.config.quorum && self.facts.rules.votes.is_half()
    }

    /// Whether exactly half of the voters are missing, and `node` is one of them.
    fn is_in_missing_half(&self, node: &str) -> bool {
        self.has_half_of_votes() && self.facts.rules.votes.missing.iter().any(|name| **name == *node)
    }

    /// The probes of the witnesses. They are more frequent while this node has no majority.
    fn witnesses(&self) -> Vec<WantedProbe> {
        let config = &self.facts.rules.config;
        let lacks_majority = config.quorum && !self.facts.rules.votes.has_majority();
        let every = if lacks_majority { WITNESS_EVERY } else { WITNESS_EVERY_IDLE };
        // Changing `since` probes the witnesses again as soon as the majority is lost.
        let since = self.facts.rules.quorum.lost_since().unwrap_or(self.facts.rules.started);
        self.facts.rules.witness_probes(ProbeKey::Witness, since, every)
    }
}

/// The probes that no safety rule needs, but that let an alert say whether a failed server's app still answers.
///
/// There are two cases. The event `node-failed` is sent without waiting for a probe, so the node that would report it
/// probes the suspects beforehand. And every node probes a failed spare for as long as its app answers.
impl ProbePlan<'_> {
    /// The probes of one app's instances that the alerts need.
    fn alarm_probes(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let instances = app.instances.iter().filter(|instance| self.needs_alarm_probe(now, app, instance));
        let mut probed = Vec::from_iter(instances.take(WATCHES_MAX));
        let members = || Vec::from_iter(self.facts.membership.members());
        // A node that would not report a failure probes only the failed spares.
        if !probed.is_empty() && !self.facts.delivery.would_report_failure(&self.facts.world(now, &members()))
        {
            probed.retain(|instance| is_failed_spare(app, instance));
        }
        let builder = ProbeBuilder { own, app, me: &self.facts.identity.node };
        let probes = probed.into_iter().filter_map(|instance| builder.endpoint(instance, Purpose::Alarm));
        // The results count from the start of the process, so that they are kept when a suspect is declared failed.
        probes.map(|probe| WantedProbe { since: self.facts.rules.started, ..probe }).collect()
    }

    /// Whether an alert may have to say if the instance's app answers.
    fn needs_alarm_probe(&self, now: Instant, app: &AppDecision, instance: &Instance) -> bool {
        if instance.member == State::Suspect {
            // A suspect is probed unless its app is already known to be down or in maintenance.
            return instance.may_be_up();
        }
        // Otherwise the instance must be one whose state only a probe can tell, as after the failure of its node.
        if !instance.may_still_serve() {
            return false;
        }

        let has_just_failed = now.since(instance.since) < VERIFY_EVERY;
        has_just_failed || (is_failed_spare(app, instance) && self.has_answered_alarm_probe(app, instance))
    }

    fn has_answered_alarm_probe(&self, app: &AppDecision, instance: &Instance) -> bool {
        let key = ProbeKey::node(&app.name, &instance.node, Purpose::Alarm);
        self.facts.rules.probes.last(&key).is_some_and(|last| last.answered)
    }
}

/// Whether the instance's picored has failed, and the instance is a spare, which is not in the desired set.
fn is_failed_spare(app: &AppDecision, instance: &Instance) -> bool {
    app.has_spares && instance.member == State::Dead && !app.overall.desires(&instance.node)
}
