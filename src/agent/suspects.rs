//! Gathers the evidence for the deadtime rule (`safety::deadtime`), and marks the instances that it finds silent.

use core::time::Duration;
use std::rc::Rc;

use crate::agent::probes::endpoint;
use crate::agent::{Agent, OwnApp};
use crate::delivery::{AppDecision, Config, Job};
use crate::limits::WATCHES_MAX;
use crate::membership::{Member, Watch};
use crate::safety::addresses::has_instance;
use crate::safety::deadtime::{Deadtime, PROBES};
use crate::safety::decide::Probe;
use crate::safety::verify::{Key, Purpose, Wanted};
use crate::time::Instant;
use crate::view::{Fault, Instance};

impl Agent {
    /// Marks the silent instances, from the evidence that earlier passes have asked for.
    pub(super) fn mark_silent(&self, now: Instant, own: &OwnApp, instances: &mut [Instance]) {
        for instance in instances {
            let Some(watch) = self.watch_of(now, instance) else { continue };
            let endpoint = self.suspect_probe(&own.app.config().name, watch);
            if self.deadtime(now).is_silent(watch, endpoint) {
                instance.fault = Some(Fault::Silent);
            }
        }
    }

    /// Pings the suspects that this node would remove. Returns the probes of their endpoints.
    pub(super) fn watch_suspects(&mut self, now: Instant) -> Vec<Wanted> {
        let apps = self.apps.iter().zip(&self.decisions).filter(|(own, _)| own.policy.verify.is_some());
        let suspects = apps.flat_map(|(_, app)| self.suspects(now, app));
        let mut nodes: Vec<Rc<str>> = suspects.map(|instance| instance.node.clone()).collect();
        nodes.sort();
        nodes.dedup();
        nodes.truncate(WATCHES_MAX);
        self.membership.watch(now, &nodes);

        let mut wanted = Vec::new();
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            for instance in nodes.iter().filter_map(|node| app.instance(node)) {
                let Some(watch) = self.watch_of(now, instance).filter(|watch| !watch.answered) else {
                    continue;
                };
                if self.suspect_probe(&app.name, watch) == Probe::Answered {
                    self.membership.end_watch(&instance.node);
                    continue;
                }
                let begun = (0..PROBES).filter(|&nth| now.since(watch.since).as_secs() >= nth.into());
                wanted.extend(begun.filter_map(|nth| {
                    let probe = endpoint(own, app, &self.identity.node, instance, Purpose::Suspect(nth))?;
                    Some(Wanted { since: watch.since, every: Duration::from_secs(PROBES.into()), ..probe })
                }));
            }
        }
        wanted
    }

    /// The instances that the rule applies to, and that one of this node's jobs would have to remove.
    fn suspects<'a>(&'a self, now: Instant, app: &'a AppDecision) -> impl Iterator<Item = &'a Instance> {
        let would_remove = move |instance: &Instance, config: &Config, job: &Job| {
            let members: Vec<&Member> = self.membership.members().collect();
            job.record().possibly_published().is_some_and(|set| has_instance(&set, instance))
                && job.would_remove(config, &self.world(now, &members))
        };
        let suspects = app.instances.iter().filter(move |instance| self.deadtime_applies(now, instance));
        suspects.filter(move |it| {
            self.delivery.jobs_of(&app.name).any(|(config, job)| would_remove(it, config, job))
        })
    }

    fn deadtime_applies(&self, now: Instant, instance: &Instance) -> bool {
        self.deadtime(now).applies(instance, self.membership.watch_of(&instance.node).is_some())
    }

    fn deadtime(&self, now: Instant) -> Deadtime<'_> {
        let rules = &self.rules;
        Deadtime { now, config: &rules.config, voters: &rules.voters, votes: &rules.votes }
    }

    fn watch_of(&self, now: Instant, instance: &Instance) -> Option<&Watch> {
        self.membership.watch_of(&instance.node).filter(|_| self.deadtime_applies(now, instance))
    }

    /// Combines the overlapping probes of one app of a suspect.
    fn suspect_probe(&self, app: &str, watch: &Watch) -> Probe {
        let last = |nth| self.rules.probes.last(&Key::node(app, &watch.node, Purpose::Suspect(nth)));
        let results = (0..PROBES).filter_map(last).filter(|last| last.began >= watch.since);
        match results.map(|last| last.answered).max() {
            None => Probe::Pending,
            Some(true) => Probe::Answered,
            Some(false) => Probe::Failed,
        }
    }
}
