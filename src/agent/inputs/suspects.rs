//! Gathers the evidence for the deadtime rule (`safety::deadtime`), and marks the instances that it finds silent.

use core::time::Duration;
use std::rc::Rc;

use crate::agent::decisions::node_rules::WITNESS_EVERY;
use crate::agent::inputs::probes::endpoint;
use crate::agent::{Agent, OwnApp};
use crate::delivery::{AppDecision, Config, Job};
use crate::limits::WATCHES_MAX;
use crate::membership::{Member, Watch};
use crate::safety::addresses::has_instance;
use crate::safety::deadtime::{Deadtime, Endpoint, PROBES};
use crate::safety::decide::Probe;
use crate::safety::quorum::Partner;
use crate::safety::verify::{Key, Purpose, Wanted};
use crate::time::Instant;
use crate::view::{self, Fault, Instance};

impl Agent {
    /// Marks the silent instances, from the evidence that earlier passes have asked for.
    pub(crate) fn mark_silent(&self, now: Instant, own: &OwnApp, instances: &mut [Instance]) {
        for instance in instances {
            if instance.may_be_up() && self.is_silent(now, own, instance) {
                instance.fault = Some(Fault::Silent);
            }
        }
    }

    /// What the rule knows about the only other voter, from all its apps that can be probed.
    pub(crate) fn partner(&self, now: Instant) -> Option<Partner> {
        let (watch, mut is_silent) = (self.partner_watch(now)?, None);
        for own in self.apps.iter().filter(|own| own.policy.verify.is_some()) {
            let instances = view::instances(&own.app.config().name, self.membership.members());
            if let Some(instance) =
                instances.iter().find(|it| it.node == watch.node && it.withdrawn_by.is_none())
            {
                if self.deadtime(now).has_just_served(self.endpoint(own, watch)) {
                    return Some(Partner::Serves);
                }
                is_silent = Some(is_silent != Some(false) && self.is_silent(now, own, instance));
            }
        }
        (is_silent == Some(true)).then_some(Partner::Silent)
    }

    /// Corrects the verify rule's `result` by the more frequent probes of this rule.
    pub(crate) fn with_recent_probes(
        &self,
        now: Instant,
        own: &OwnApp,
        instance: &Instance,
        result: Probe,
    ) -> Probe {
        let watch = self.watch_of(now, instance);
        watch.map_or(result, |watch| self.deadtime(now).correct(result, self.endpoint(own, watch)))
    }

    /// Pings the suspects that this node would remove. Returns the probes of their endpoints, and of the witnesses.
    pub(crate) fn watch_suspects(&mut self, now: Instant) -> Vec<Wanted> {
        let apps = self.apps.iter().zip(&self.decisions).filter(|(own, _)| own.policy.verify.is_some());
        let suspects = apps.flat_map(|(_, app)| self.suspects(now, app));
        let mut nodes: Vec<Rc<str>> = suspects.map(|instance| instance.node.clone()).collect();
        nodes.sort();
        nodes.dedup();
        nodes.truncate(WATCHES_MAX);
        self.membership.watch(now, &nodes);

        let mut wanted = match self.partner_watch(now) {
            Some(watch) => self.witness_probes(Key::PairWitness, watch.since, WITNESS_EVERY),
            None => Vec::new(),
        };
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            for instance in nodes.iter().filter_map(|node| app.instance(node)) {
                let Some(watch) = self.watch_of(now, instance).filter(|watch| !watch.answered) else {
                    continue;
                };
                let begun = (0..PROBES).filter(|&nth| now.since(watch.since).as_secs() >= nth.into());
                wanted.extend(begun.filter_map(|nth| {
                    let probe = endpoint(own, app, &self.identity.node, instance, Purpose::Suspect(nth))?;
                    Some(Wanted { since: watch.since, every: Duration::from_secs(PROBES.into()), ..probe })
                }));
            }
        }
        wanted
    }

    /// The instances that the rule applies to, and that one of this node's jobs would have to remove. A partner is
    /// watched in any case, because its silence gives this node the quorum.
    fn suspects<'a>(&'a self, now: Instant, app: &'a AppDecision) -> impl Iterator<Item = &'a Instance> {
        let would_remove = move |instance: &Instance, config: &Config, job: &Job| {
            let members: Vec<&Member> = self.membership.members().collect();
            job.record().possibly_published().is_some_and(|set| has_instance(&set, instance))
                && job.would_remove(config, &self.world(now, &members))
        };
        let suspects = app.instances.iter().filter(move |instance| self.deadtime_applies(now, instance));
        suspects.filter(move |it| {
            self.deadtime(now).is_partner(&it.node)
                || self.delivery.jobs_of(&app.name).any(|(config, job)| would_remove(it, config, job))
        })
    }

    fn is_silent(&self, now: Instant, own: &OwnApp, instance: &Instance) -> bool {
        self.watch_of(now, instance)
            .is_some_and(|watch| self.deadtime(now).is_silent(watch, self.endpoint(own, watch)))
    }

    fn deadtime_applies(&self, now: Instant, instance: &Instance) -> bool {
        self.deadtime(now).applies(instance, self.membership.watch_of(&instance.node).is_some())
    }

    fn deadtime(&self, now: Instant) -> Deadtime<'_> {
        let rules = &self.rules;
        let witnessed_at = rules.probes.pair_witnessed_at(rules.config.witness_min);
        let (me, config) = (&self.identity.node, &rules.config);
        Deadtime { now, me, config, voters: &rules.voters, votes: &rules.votes, witnessed_at }
    }

    fn watch_of(&self, now: Instant, instance: &Instance) -> Option<&Watch> {
        self.membership.watch_of(&instance.node).filter(|_| self.deadtime_applies(now, instance))
    }

    fn partner_watch(&self, now: Instant) -> Option<&Watch> {
        self.membership.watches().find(|watch| !watch.answered && self.deadtime(now).is_partner(&watch.node))
    }

    /// Combines the overlapping probes of one app of a suspect, and those of the rules verify and outside.
    fn endpoint(&self, own: &OwnApp, watch: &Watch) -> Endpoint {
        let (probes, mut answered_at, mut failed) = (&self.rules.probes, None, None);
        for purpose in (0..PROBES).map(Purpose::Suspect).chain([Purpose::Failed, Purpose::Observed]) {
            let key = Key::node(&own.app.config().name, &watch.node, purpose);
            answered_at = answered_at.max(probes.answered_at(&key));
            failed = failed.max(probes.last(&key).filter(|last| !last.answered).map(|last| last.began));
        }
        Endpoint { answered_at, has_failed: failed >= answered_at.max(Some(watch.since)) }
    }
}
