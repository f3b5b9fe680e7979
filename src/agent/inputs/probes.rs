//! Chooses the endpoints to probe: witnesses, and the apps of failed members. `suspects` and `observer` add theirs, and
//! `safety::verify` makes the probes.

use core::net::IpAddr;
use std::rc::Rc;

use crate::agent::Action;
use crate::agent::decisions::rule_state::{WITNESS_EVERY, WITNESS_EVERY_IDLE};
use crate::agent::inputs::attempts::Owner;
use crate::agent::inputs::evidence::Evidence;
use crate::agent::{Agent, OwnApp};
use crate::control::target_text;
use crate::delivery::{AppDecision, Verified};
use crate::limits::WATCHES_MAX;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::verify::{
    HEALTHY_PEERS_MAX, Key, PROBE_TIMEOUT, Purpose, Step, UNTRIED_EVERY, VERIFY_EVERY, Wanted,
};
use crate::time::Instant;

impl Agent {
    /// Updates the list of endpoints to probe, and copies the results into the decisions.
    pub(crate) fn update_probes(&mut self, now: Instant, mut wanted: Vec<Wanted>) {
        wanted.extend(self.witnesses());
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            wanted.extend(self.endpoints(own, app));
            wanted.extend(self.alarm_probes(now, own, app));
        }
        self.rules.probes.want(now, wanted);
        let evidence =
            Evidence { now, me: &self.identity.node, membership: &self.membership, rules: &self.rules };
        for app in &mut self.decisions {
            app.verified = app.instances.iter().filter_map(|it| verified(evidence, &app.name, it)).collect();
            app.sites = app.instances.iter().filter_map(|it| site(evidence, &app.name, it)).collect();
        }
    }

    /// Forwards the probes' steps to the driver.
    pub(crate) fn drain_probes(&mut self) {
        while let Some(step) = self.rules.probes.poll_step() {
            match step {
                Step::Start { id, target } => {
                    let id = self.attempts.start(Owner::Probe(id), false);
                    self.actions.push_back(Action::Attempt { id, target, timeout: PROBE_TIMEOUT });
                }
                Step::Abort { id } => {
                    let aborted = self.attempts.abort(Owner::Probe(id));
                    self.actions.extend(aborted.map(|id| Action::AttemptAbort { id }));
                }
            }
        }
    }

    fn endpoints(&self, own: &OwnApp, app: &AppDecision) -> Vec<Wanted> {
        let prober = Prober { own, app, me: &self.identity.node };
        // With exactly half of the votes, the quorum rule needs to know whether the other half still serves.
        let is_half = self.rules.config.quorum && self.rules.votes.is_half();
        let is_other_half =
            |node: &str| is_half && self.rules.votes.missing.iter().any(|name| **name == *node);
        let is_unknown = self.delivery.jobs_of(&app.name).any(|(_, job)| job.record().published.is_none());
        let sets = [own.published(&self.delivery), app.overall.desired.clone()];
        let may_be_published = |it: &Instance| is_unknown || sets.iter().flatten().any(|set| it.is_in(set));
        let probed = app.instances.iter().filter(|it| {
            (it.may_still_serve() && (own.memory.recalled.contains(&it.node) || may_be_published(it)))
                || (is_other_half(&it.node) && it.withdrawn_by.is_none())
        });
        let mut wanted: Vec<Wanted> = probed.filter_map(|it| prober.endpoint(it, Purpose::Failed)).collect();
        wanted.extend(app.instances.iter().filter_map(|instance| prober.old_address(instance)));
        // A `join` entry that was never reached is probed at its host. If its name does not resolve, the result stays open.
        for entry in self.membership.join_entries().filter(|_| is_half) {
            let node = target_text(entry.target);
            if self.member_at(&entry).is_none() && is_other_half(&node) {
                let mut hosts = entry.addrs.iter().map(|addr| addr.ip().to_canonical());
                let key = Key::node(&app.name, &node.into(), Purpose::Failed);
                wanted.extend(prober.probe(key, self.rules.started, &mut hosts));
            }
        }
        wanted
    }

    /// `node-failed` does not wait for a probe, so the node that would report it probes the suspects beforehand.
    ///
    /// No rule asks about a backup without its picored. For its verdict, every node probes it for as long as it answers.
    fn alarm_probes(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<Wanted> {
        let is_backup =
            |it: &Instance| app.has_backups && it.member == State::Dead && !app.overall.desires(&it.node);
        let has_answered = |it: &Instance| {
            self.rules
                .probes
                .last(&Key::node(&app.name, &it.node, Purpose::Alarm))
                .is_some_and(|last| last.answered)
        };
        let is_open = |it: &&Instance| match it.member {
            State::Suspect => it.may_be_up(),
            _ => {
                it.may_still_serve()
                    && (now.since(it.since) < VERIFY_EVERY || (is_backup(it) && has_answered(it)))
            }
        };

        let mut open = Vec::from_iter(app.instances.iter().filter(is_open).take(WATCHES_MAX));
        let members = || Vec::from_iter(self.membership.members());
        if !open.is_empty() && !self.delivery.would_report_failure(&self.world(now, &members())) {
            open.retain(|it| is_backup(it));
        }
        let prober = Prober { own, app, me: &self.identity.node };
        let probes = open.into_iter().filter_map(|it| prober.endpoint(it, Purpose::Alarm));
        probes.map(|probe| Wanted { since: self.rules.started, ..probe }).collect()
    }

    fn witnesses(&self) -> Vec<Wanted> {
        let config = &self.rules.config;
        let every = match config.quorum && !self.rules.votes.has_majority() {
            true => WITNESS_EVERY,
            false => WITNESS_EVERY_IDLE,
        };
        // Changing `since` probes the witnesses again as soon as the majority is lost.
        let since = self.rules.quorum.lost_since().unwrap_or(self.rules.started);
        self.rules.witness_probes(Key::Witness, since, every)
    }
}

/// Builds the probes of one app.
#[derive(Clone, Copy)]
pub struct Prober<'a> {
    pub own: &'a OwnApp,
    pub app: &'a AppDecision,
    /// This node.
    pub me: &'a str,
}

impl Prober<'_> {
    /// The probe of an instance's public endpoint, if it has one.
    pub fn endpoint(self, instance: &Instance, purpose: Purpose) -> Option<Wanted> {
        let key = Key::node(&self.app.name, &instance.node, purpose);
        let probe = self.probe(key, instance.since, &mut own_addrs(self.app, instance))?;
        let is_untried = instance.untried.is_some() && instance.member.is_running();
        let is_under_load = purpose == Purpose::Failed && self.own.memory.is_overloaded;
        let every = if is_untried || is_under_load { UNTRIED_EVERY } else { probe.every };
        (!probe.targets.is_empty()).then_some(Wanted { every, ..probe })
    }

    fn old_address(self, instance: &Instance) -> Option<Wanted> {
        let old = *instance.old_address.as_deref()?;
        let key = Key::node(&self.app.name, &instance.node, Purpose::OldAddress);
        self.probe(key, instance.since, &mut core::iter::once(old))
    }

    pub fn probe(self, key: Key, since: Instant, addrs: &mut dyn Iterator<Item = IpAddr>) -> Option<Wanted> {
        let Self { own, app, me } = self;
        let verify = own.policy.verify.as_ref()?;
        let targets: Vec<_> = addrs.map(|addr| verify.port_at(addr)).collect();
        // A suspected or observed server counts as good, but must not be compared with itself.
        let peers =
            healthy_addrs(app, me).map(|addr| verify.port_at(addr)).filter(|peer| !targets.contains(peer));
        let healthy_peers = Vec::from_iter(peers.take(HEALTHY_PEERS_MAX)).into();
        let request = Some(verify.clone());
        Some(Wanted { key, since, targets: targets.into(), healthy_peers, request, every: VERIFY_EVERY })
    }
}

/// Returns the instance's addresses except those of running members, which would answer in its place.
fn own_addrs<'a>(decision: &'a AppDecision, i: &'a Instance) -> impl Iterator<Item = IpAddr> {
    let running = |addr| {
        decision.instances.iter().any(|o| o.member.is_running() && o.node != i.node && o.addrs.contains(addr))
    };
    i.addrs.iter().filter(move |addr| !running(addr)).copied()
}

/// Returns one address of each healthy server. This node comes last, because it may answer local requests differently.
fn healthy_addrs(decision: &AppDecision, me: &str) -> impl Iterator<Item = IpAddr> {
    let up = move |is_own: bool| {
        decision.instances.iter().filter(move |i| i.is_good() && (*i.node == *me) == is_own)
    };
    up(false).chain(up(true)).filter_map(|i| i.addrs.first()).copied()
}

fn verified(evidence: Evidence<'_>, app: &str, instance: &Instance) -> Option<Verified> {
    let key = instance.may_still_serve().then(|| Key::node(app, &instance.node, Purpose::Failed))?;
    let (probes, last) = (&evidence.rules.probes, evidence.last_probe(app, instance));
    probes.is_wanted(&key).then(|| Verified {
        node: instance.node.clone(),
        last: last.map(|last| (last.began, last.ended)),
        answered: last.is_some_and(|last| last.answered),
        unsendable_at: probes.unsendable_at(&key),
    })
}

/// Whether the endpoint of a failed member has answered, if it was probed.
fn site(evidence: Evidence<'_>, app: &str, instance: &Instance) -> Option<(Rc<str>, bool)> {
    let before = || evidence.rules.probes.last(&Key::node(app, &instance.node, Purpose::Alarm));
    let last = instance.may_still_serve().then(|| evidence.last_probe(app, instance).or_else(before))??;
    Some((instance.node.clone(), last.answered))
}
