//! Chooses the endpoints to probe: witnesses, and the apps of failed members. `suspects` and `observer` add theirs, and
//! `safety::verify` makes the probes.
//!
//! An *endpoint* is an app at a server's public address, and a *probe* is a repeated request to it. Each pass lists all the
//! probes that it wants. A probe whose key and `since` stay the same keeps its results, and another `since` discards them.
//! A probe also names some healthy peers, so that a wrong answer can be compared with theirs.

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
    HEALTHY_PEERS_MAX, PROBE_TIMEOUT, ProbeKey, ProbeStep, Purpose, UNTRIED_EVERY, VERIFY_EVERY, WantedProbe,
};
use crate::time::Instant;

impl Agent {
    /// Updates the list of endpoints to probe, and copies the results into the decisions.
    pub(crate) fn update_probes(&mut self, now: Instant, mut wanted: Vec<WantedProbe>) {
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
            app.sites =
                app.instances.iter().filter_map(|it| endpoint_answer(evidence, &app.name, it)).collect();
        }
    }

    /// Forwards the probes' steps to the driver.
    pub(crate) fn drain_probes(&mut self) {
        while let Some(step) = self.rules.probes.poll_step() {
            match step {
                ProbeStep::Start { id, target } => {
                    let id = self.attempts.start(Owner::Probe(id), false);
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

    /// The probes of one app that the rules verify and quorum need.
    fn endpoints(&self, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let builder = ProbeBuilder { own, app, me: &self.identity.node };
        // With exactly half of the votes, the quorum rule needs to know whether the other half still serves.
        let is_half = self.rules.config.quorum && self.rules.votes.is_half();
        let is_other_half =
            |node: &str| is_half && self.rules.votes.missing.iter().any(|name| **name == *node);
        let is_unknown = self.delivery.jobs_of(&app.name).any(|(_, job)| job.record().published.is_none());
        let sets = [own.published(&self.delivery), app.overall.desired.clone()];
        let may_be_published = |it: &Instance| is_unknown || sets.iter().flatten().any(|set| it.is_in(set));
        // Probe an instance whose own checks cannot tell whether it serves, if it may be in DNS or is `recalled`, which
        // means that the site needs it back. Also probe the missing half of the voters.
        let probed = app.instances.iter().filter(|it| {
            (it.may_still_serve() && (own.memory.recalled.contains(&it.node) || may_be_published(it)))
                || (is_other_half(&it.node) && it.withdrawn_by.is_none())
        });
        let mut wanted: Vec<WantedProbe> =
            probed.filter_map(|it| builder.endpoint(it, Purpose::Failed)).collect();
        wanted.extend(app.instances.iter().filter_map(|instance| builder.old_address(instance)));
        if !is_half {
            return wanted;
        }

        // A `join` entry that was never reached is probed at its host. If its name does not resolve, the result stays open.
        for entry in self.membership.join_entries() {
            let node = target_text(entry.target);
            if self.member_at(&entry).is_none() && is_other_half(&node) {
                let mut hosts = entry.addrs.iter().map(|addr| addr.ip().to_canonical());
                let key = ProbeKey::node(&app.name, &node.into(), Purpose::Failed);
                wanted.extend(builder.probe(key, self.rules.started, &mut hosts));
            }
        }
        wanted
    }

    /// The probes that no safety rule needs, but that alerts and verdicts do.
    ///
    /// The event `node-failed` does not wait for a probe, so the node that would report it probes the suspects beforehand.
    /// And every node probes a backup whose picored has failed, for as long as the backup answers.
    fn alarm_probes(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let instances = app.instances.iter().filter(|instance| self.needs_alarm_probe(now, app, instance));
        let mut open = Vec::from_iter(instances.take(WATCHES_MAX));
        let members = || Vec::from_iter(self.membership.members());
        if !open.is_empty() && !self.delivery.would_report_failure(&self.world(now, &members())) {
            open.retain(|instance| is_failed_backup(app, instance));
        }
        let builder = ProbeBuilder { own, app, me: &self.identity.node };
        let probes = open.into_iter().filter_map(|it| builder.endpoint(it, Purpose::Alarm));
        probes.map(|probe| WantedProbe { since: self.rules.started, ..probe }).collect()
    }

    fn needs_alarm_probe(&self, now: Instant, app: &AppDecision, instance: &Instance) -> bool {
        if instance.member == State::Suspect {
            return instance.may_be_up();
        }
        if !instance.may_still_serve() {
            return false;
        }

        let has_just_failed = now.since(instance.since) < VERIFY_EVERY;
        has_just_failed || (is_failed_backup(app, instance) && self.has_answered_alarm_probe(app, instance))
    }

    fn has_answered_alarm_probe(&self, app: &AppDecision, instance: &Instance) -> bool {
        let key = ProbeKey::node(&app.name, &instance.node, Purpose::Alarm);
        self.rules.probes.last(&key).is_some_and(|last| last.answered)
    }

    fn witnesses(&self) -> Vec<WantedProbe> {
        let config = &self.rules.config;
        let lacks_majority = config.quorum && !self.rules.votes.has_majority();
        let every = if lacks_majority { WITNESS_EVERY } else { WITNESS_EVERY_IDLE };
        // Changing `since` probes the witnesses again as soon as the majority is lost.
        let since = self.rules.quorum.lost_since().unwrap_or(self.rules.started);
        self.rules.witness_probes(ProbeKey::Witness, since, every)
    }
}

/// Builds the probes of one app.
#[derive(Clone, Copy)]
pub struct ProbeBuilder<'a> {
    pub own: &'a OwnApp,
    pub app: &'a AppDecision,
    /// This node.
    pub me: &'a str,
}

impl ProbeBuilder<'_> {
    /// The probe of an instance's public endpoint, if it has one.
    pub fn endpoint(self, instance: &Instance, purpose: Purpose) -> Option<WantedProbe> {
        let key = ProbeKey::node(&self.app.name, &instance.node, purpose);
        let probe = self.probe(key, instance.since, &mut own_addrs(self.app, instance))?;
        // An untried instance is on a running node that cannot start its checks, so only this probe tests it.
        let is_untried = instance.untried.is_some() && instance.member.is_running();
        let is_under_load = purpose == Purpose::Failed && self.own.memory.is_overloaded;
        let every = if is_untried || is_under_load { UNTRIED_EVERY } else { probe.every };
        (!probe.targets.is_empty()).then_some(WantedProbe { every, ..probe })
    }

    /// The probe of an address that a failed member seems to have left.
    fn old_address(self, instance: &Instance) -> Option<WantedProbe> {
        let old = *instance.old_address.as_deref()?;
        let key = ProbeKey::node(&self.app.name, &instance.node, Purpose::OldAddress);
        self.probe(key, instance.since, &mut core::iter::once(old))
    }

    pub fn probe(
        self,
        key: ProbeKey,
        since: Instant,
        addrs: &mut dyn Iterator<Item = IpAddr>,
    ) -> Option<WantedProbe> {
        let Self { own, app, me } = self;
        let verify = own.policy.verify.as_ref()?;
        let targets: Vec<_> = addrs.map(|addr| verify.port_at(addr)).collect();
        // A suspected or observed server counts as good, but must not be compared with itself.
        let peers =
            healthy_addrs(app, me).map(|addr| verify.port_at(addr)).filter(|peer| !targets.contains(peer));
        let healthy_peers = Vec::from_iter(peers.take(HEALTHY_PEERS_MAX)).into();
        let request = Some(verify.clone());
        Some(WantedProbe { key, since, targets: targets.into(), healthy_peers, request, every: VERIFY_EVERY })
    }
}

/// Whether the instance is an undesired backup whose picored has failed.
fn is_failed_backup(app: &AppDecision, instance: &Instance) -> bool {
    app.has_backups && instance.member == State::Dead && !app.overall.desires(&instance.node)
}

/// Returns the instance's addresses except those of running members, which would answer in its place.
fn own_addrs<'a>(decision: &'a AppDecision, instance: &'a Instance) -> impl Iterator<Item = IpAddr> {
    instance.addrs.iter().copied().filter(move |addr| {
        let mut others = decision.instances.iter().filter(|other| other.node != instance.node);
        !others.any(|other| other.member.is_running() && other.addrs.contains(addr))
    })
}

/// Returns one address of each healthy server. This node comes last, because it may answer local requests differently.
fn healthy_addrs(decision: &AppDecision, me: &str) -> impl Iterator<Item = IpAddr> {
    let healthy = decision.instances.iter().filter(|instance| instance.is_good());
    let peers = healthy.clone().filter(move |instance| *instance.node != *me);
    let local = healthy.filter(move |instance| *instance.node == *me);
    peers.chain(local).filter_map(|instance| instance.addrs.first()).copied()
}

/// The state of the verify rule's probe of a failed member, if the rule probes it.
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

/// Whether the endpoint of a failed member has answered, if it was probed.
fn endpoint_answer(evidence: Evidence<'_>, app: &str, instance: &Instance) -> Option<(Rc<str>, bool)> {
    if !instance.may_still_serve() {
        return None;
    }
    let last = evidence
        .last_probe(app, instance)
        .or_else(|| evidence.rules.probes.last(&ProbeKey::node(app, &instance.node, Purpose::Alarm)))?;
    Some((instance.node.clone(), last.answered))
}
