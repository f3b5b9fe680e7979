//! Asks for the evidence that the deadtime rule needs: pings of suspects, and probes of their endpoints.
//!
//! Gossip takes a while to declare a suspect failed. To remove a dead server sooner, the node that would run the handler
//! watches the suspect: it pings it, and requests each of its sites at the public address, the endpoint. No majority can
//! confirm its silence, so the witnesses are probed too, to show that this node's own network works.

use core::time::Duration;
use std::rc::Rc;

use super::{ProbeBuilder, ProbePlan};
use crate::agent::node_rules::WITNESS_EVERY;
use crate::collections::{long_buffer, sorted_set};
use crate::delivery::{AppDecision, Config, Job};
use crate::limits::WATCHES_MAX;
use crate::membership::Member;
use crate::safety::deadtime::PROBES;
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};
use crate::time::Instant;

/// The most probes per second for all sites of one suspect together, while they answer.
const PROBES_PER_SECOND: usize = 16;
/// The number of members up to which every node with a job watches the suspects. In a larger cluster only the runners
/// of shared jobs do, because otherwise each node would ask all others.
const ALL_WATCH_UP_TO: usize = 128;

impl ProbePlan<'_> {
    /// The suspects to ping: those that this node would remove. An app can be probed only if it has the setting `verify`.
    pub fn watched_suspects(&self, now: Instant) -> Vec<Rc<str>> {
        let apps = self.apps.iter().zip(&self.facts.decisions).filter(|(own, _)| own.policy.verify.is_some());
        let suspects = apps.flat_map(|(_, app)| self.suspects(now, app));
        let mut nodes = sorted_set(suspects.map(|instance| instance.node.clone()).collect());
        nodes.truncate(WATCHES_MAX);
        nodes
    }

    /// The probes of the endpoints of the watched `nodes`, and of the witnesses.
    pub fn suspect_probes(&self, now: Instant, nodes: &[Rc<str>]) -> Vec<WantedProbe> {
        let evidence = self.facts.evidence(now);
        // A long list gets a buffer whose memory goes back to the system when it is dropped.
        let mut wanted = if nodes.len() * self.apps.len() > WATCHES_MAX { long_buffer() } else { Vec::new() };
        if let Some(watch) = evidence.partner_watch() {
            wanted.append(&mut self.facts.rules.witness_probes(
                ProbeKey::PairWitness,
                watch.since,
                WITNESS_EVERY,
            ));
        }
        // Probe each app of each suspect that has not answered a ping.
        for (own, app) in self.apps.iter().zip(&self.facts.decisions) {
            let builder = ProbeBuilder { own, app, me: &self.facts.identity.node };
            for instance in nodes.iter().filter_map(|node| app.instance(node)) {
                let Some(watch) = evidence.watch_of(instance).filter(|it| !it.answered) else { continue };
                // Slow down while the sites answer. Otherwise a server on which only picored has failed would get a
                // request for every site each second.
                let endpoint = evidence.endpoint(own, watch);
                let serves = endpoint.answered_at.is_some() && !endpoint.has_failed;
                let slowdown = if serves { self.apps.len().div_ceil(PROBES_PER_SECOND) as u32 } else { 1 };
                let every = Duration::from_secs(PROBES.into()) * slowdown;
                // Each endpoint has `PROBES` overlapping probes, so that one lost packet cannot hide an answer. They
                // begin one second apart, and only those that have begun are listed.
                let begun = (0..PROBES).filter(|&nth| now.since(watch.since).as_secs() >= nth.into());
                let Some(probe) = builder.endpoint(instance, Purpose::Suspect(0)) else { continue };
                wanted.extend(begun.map(|nth| {
                    let key = ProbeKey::node(&app.name, &instance.node, Purpose::Suspect(nth));
                    WantedProbe { key, since: watch.since, every, ..probe.clone() }
                }));
            }
        }
        wanted
    }

    /// The instances that the deadtime rule applies to, and that one of this node's jobs would have to remove. The only
    /// other voter is watched in any case, because its silence gives this node the quorum.
    fn suspects<'a>(&'a self, now: Instant, app: &'a AppDecision) -> impl Iterator<Item = &'a Instance> {
        let evidence = self.facts.evidence(now);
        let suspects = app.instances.iter().filter(move |instance| evidence.deadtime_applies(instance));
        suspects.filter(move |it| {
            evidence.deadtime().is_partner(&it.node)
                || self
                    .facts
                    .delivery
                    .jobs_of(&app.name)
                    .any(|(config, job)| self.would_remove(now, it, config, job))
        })
    }

    /// Whether `job` may have published the instance, and this node would be the one to remove it.
    fn would_remove(&self, now: Instant, instance: &Instance, config: &Config, job: &Job) -> bool {
        let members: Vec<&Member> = self.facts.membership.members().collect();
        job.record().possibly_published().is_some_and(|set| instance.is_in(&set))
            && (config.place.is_one() || members.len() <= ALL_WATCH_UP_TO)
            && job.would_remove(config, &self.facts.world(now, &members))
    }
}
