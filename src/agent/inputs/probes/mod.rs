//! Chooses the endpoints to probe: witnesses, and the apps of failed members. `suspects` and `observer` add theirs, and
//! `safety::verify` makes the probes.
//!
//! An *endpoint* is an app at a server's public address, and a *probe* is a repeated request to it. Each pass lists all the
//! probes that it wants. A probe whose key and `since` stay the same keeps its results, and another `since` discards them.

mod alarms;
mod builder;
mod results;

use crate::agent::decisions::rule_state::{WITNESS_EVERY, WITNESS_EVERY_IDLE};
use crate::agent::inputs::attempts::Owner;
use crate::agent::{Action, Agent, OwnApp};
use crate::control::target_text;
use crate::delivery::AppDecision;
use crate::safety::verify::{PROBE_TIMEOUT, ProbeKey, ProbeStep, Purpose, WantedProbe};
use crate::time::Instant;

pub use builder::ProbeBuilder;

impl Agent {
    /// Updates the list of endpoints to probe, and copies the results into the decisions. `wanted` has the probes that
    /// other steps of the pass have asked for.
    pub(crate) fn update_probes(&mut self, now: Instant, mut wanted: Vec<WantedProbe>) {
        wanted.extend(self.witnesses());
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            wanted.extend(self.endpoints(own, app));
            wanted.extend(self.alarm_probes(now, own, app));
        }
        self.rules.probes.want(now, wanted);
        self.add_probe_results(now);
    }

    /// Has the driver start and abort the probes' requests.
    pub(crate) fn drain_probes(&mut self) {
        while let Some(step) = self.rules.probes.poll_step() {
            match step {
                ProbeStep::Start { id, target } => {
                    let is_child = false; // A probe is a connection.
                    let id = self.attempts.start(Owner::Probe(id), is_child);
                    self.actions.push_back(Action::Attempt { id, target, timeout: PROBE_TIMEOUT });
                }
                ProbeStep::Abort { id } => {
                    let aborted = self.attempts.abort(Owner::Probe(id));
                    if let Some(id) = aborted {
                        self.actions.push_back(Action::AttemptAbort { id });
                    }
                }
            }
        }
    }

    /// The probes of one app that the safety rules need. They show whether a failed member still serves.
    fn endpoints(&self, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let builder = ProbeBuilder { own, app, me: &self.identity.node };
        // While a job's published set is unknown, any server may be in it.
        let is_unknown = self.delivery.jobs_of(&app.name).any(|(_, job)| job.record().published.is_none());
        let sets = [own.published(&self.delivery), app.overall.desired.clone()];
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
        for entry in self.membership.join_entries() {
            let node = target_text(entry.target);
            if entry.member.is_none() && self.is_in_missing_half(&node) {
                let mut hosts = entry.addrs.iter().map(|addr| addr.ip().to_canonical());
                let key = ProbeKey::node(&builder.app.name, &node.into(), Purpose::Failed);
                wanted.extend(builder.probe(key, self.rules.started, &mut hosts));
            }
        }
    }

    /// With exactly half of the votes, the quorum rule needs to know whether the other half still serves.
    fn has_half_of_votes(&self) -> bool {
        self.rules.config.quorum && self.rules.votes.is_half()
    }

    /// Whether exactly half of the voters are missing, and `node` is one of them.
    fn is_in_missing_half(&self, node: &str) -> bool {
        self.has_half_of_votes() && self.rules.votes.missing.iter().any(|name| **name == *node)
    }

    /// The probes of the witnesses. They are more frequent while this node has no majority.
    fn witnesses(&self) -> Vec<WantedProbe> {
        let config = &self.rules.config;
        let lacks_majority = config.quorum && !self.rules.votes.has_majority();
        let every = if lacks_majority { WITNESS_EVERY } else { WITNESS_EVERY_IDLE };
        // Changing `since` probes the witnesses again as soon as the majority is lost.
        let since = self.rules.quorum.lost_since().unwrap_or(self.rules.started);
        self.rules.witness_probes(ProbeKey::Witness, since, every)
    }
}
