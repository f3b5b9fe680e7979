//! Computes the decision of every job from its record, and logs how the apps' decisions change.

use crate::agent::inputs::own_app::Histories;
use crate::agent::logging::event_text;
use crate::agent::{Agent, OwnApp};
use crate::delivery::{AppDecision, Job, Place, Record};
use crate::membership::State;
use crate::safety::addresses::{self, Address, Addresses, has_instance, union};
use crate::safety::decide::{Facts, decide, withdrawal};
use crate::safety::stranger::{self, AddressOwner};
use crate::safety::{Decision, Reason};
use crate::time::{Instant, earliest};
use crate::view::{self, Instance};

impl Agent {
    pub(crate) fn decide_sets(&mut self, now: Instant) {
        self.decisions.clear();
        for index in 0..self.apps.len() {
            let mut histories = core::mem::take(&mut self.apps[index].removals);
            let app = self.decide_app(now, &self.apps[index], &mut histories);
            self.apps[index].removals = histories;
            self.log_faults(now, index, &app);
            self.log_decision(now, index, &app);
            self.decisions.push(app);
        }
        // Keep members that are still published, however long ago they failed.
        let sets = self.apps.iter().filter_map(|own| own.published(&self.delivery)).collect::<Vec<_>>();
        self.membership
            .set_kept(sets.iter().flat_map(|set| set.iter()).map(|address| address.node.clone()).collect());
    }

    fn decide_app(&self, now: Instant, own: &OwnApp, histories: &mut Histories) -> AppDecision {
        let name = &own.app.config().name;
        let mut instances = view::instances(name, self.membership.members());
        // A primary that is the runner after its own reboot must wait for `hold_up` as well.
        let mine =
            instances.iter_mut().filter(|it| own.policy.backup.is_some() && it.node == self.identity.node);
        mine.for_each(|instance| instance.absences.returned = Some(self.started));
        self.mark_unreachable(own, &mut instances);
        self.mark_silent(now, own, &mut instances);
        let (mut before, mut by_handler) = (core::mem::take(histories), Vec::new());
        for (config, job) in self.delivery.jobs_of(name) {
            let mut decision = self.decide_job(now, own, &instances, Some((config.place, job)));
            if config.place.is_one()
                && !job.is_manual(now)
                && let Some(published) =
                    self.without_forgotten(now, &instances, job.record().possibly_published())
            {
                stranger::check(&published, |address| self.owner(&instances, address), &mut decision);
            }
            // `sync --force` skips the rule, which also clears the history. A switch to a backup must not be held up.
            if let Some(percent) = self.rules.config.max_remove.filter(|_| !job.is_forced(now))
                && own.policy.backup.is_none()
                && let Some(published) =
                    self.without_forgotten(now, &instances, job.record().published.clone())
            {
                let published = self.of_all_nodes(config.place, published, &decision);
                let kept = before.iter().position(|(handler, _)| *handler == config.name);
                let mut history = kept.map(|index| before.swap_remove(index).1).unwrap_or_default();
                history.limit(now, percent, &published, &mut decision);
                histories.push((config.name.clone(), history));
            }
            by_handler.push((config.name.clone(), decision));
        }
        let overall = by_handler.iter().map(|(_, decision)| decision.clone()).reduce(combine);
        AppDecision {
            name: name.clone(),
            awaits_checks: own.awaits_checks().then(|| Reason::NoLocalResult { app: name.clone() }),
            overall: overall.unwrap_or_else(|| self.decide_job(now, own, &instances, None)),
            published: own.published(&self.delivery),
            by_handler,
            instances,
            why: own.app.has_instance().then(|| (self.identity.node.clone(), own.app.summary(now))),
            verified: Vec::new(),
        }
    }

    /// A `where: self` job publishes only its own addresses. Assume that the other nodes publish theirs as desired.
    fn of_all_nodes(&self, place: Place, published: Addresses, decision: &Decision) -> Addresses {
        let (Place::SelfOnly, Some(desired)) = (place, &decision.desired) else { return published };
        let others: Vec<Address> =
            desired.iter().filter(|it| it.node != self.identity.node).cloned().collect();
        union(&published, &others).into()
    }

    /// Without a job, the decision serves `status`, `holds` and the log.
    pub(crate) fn decide_job(
        &self,
        now: Instant,
        own: &OwnApp,
        all: &[Instance],
        job: Option<(Place, &Job)>,
    ) -> Decision {
        let (published, job) = (assumed_published(own, all, job), job.map(|(_, job)| job));
        let published = self.without_forgotten(now, all, published);
        let private = self.private_instances(own, all, published.as_deref());
        let public: Vec<Instance>;
        let instances = if private.is_empty() {
            all
        } else {
            public = all.iter().filter(|instance| !private.contains(instance)).cloned().collect();
            &public
        };
        let awaits_checks = published.is_none() && !job.is_some_and(|job| job.is_manual(now));
        if let Some(instance) = instances.iter().find(|instance| awaits_checks && instance.awaits_check()) {
            return Decision {
                guard: Some(Reason::NoFirstResult { node: instance.node.clone() }),
                ..Decision::default()
            };
        }
        let incumbents = own.shared_record(&self.delivery).and_then(Record::possibly_published);
        let facts = Facts {
            now,
            instances,
            published: published.as_deref(),
            incumbents: incumbents.as_deref().unwrap_or_default(),
            policy: &own.policy,
            node_down_after: self.rules.config.node_down_after,
            probe: &|instance| self.probe_result(now, own, instance),
        };
        let mut decision = decide(&facts);
        if decision.desired == published {
            decision.desired.clone_from(&published); // shares the allocation
        }
        if let Some(job) = job.filter(|_| self.rules.may_withdraw) {
            // Not the doubtful addresses: two nodes that withdraw at once would keep adding each other again.
            let published = job.record().published.as_deref();
            decision.withdrawal = withdrawal(&Facts { published, ..facts }, &self.identity.node);
        }
        hold_private(&mut decision, &private);
        decision
    }

    fn owner(&self, instances: &[Instance], address: &Address) -> AddressOwner {
        let is_taken_over =
            instances.iter().any(|it| it.member.is_running() && it.addrs.contains(&address.addr));
        match self.membership.member(&address.node) {
            _ if is_taken_over
                || address.node.is_empty()
                || self.rules.voters.was_seen_alive(&address.node) =>
            {
                AddressOwner::Known
            }
            Some(member) if member.state != State::Dead => AddressOwner::Known,
            Some(_) => AddressOwner::ReportedFailed,
            None => AddressOwner::Unknown,
        }
    }

    /// No rule keeps the address of a forgotten node, unless another member has it now.
    fn without_forgotten(
        &self,
        now: Instant,
        instances: &[Instance],
        set: Option<Addresses>,
    ) -> Option<Addresses> {
        let stays = |it: &Address| {
            !self.membership.is_forgotten(now, &it.node)
                || instances.iter().any(|other| other.addrs.contains(&it.addr))
        };
        set.map(|set| {
            if set.iter().all(stays) { set } else { set.iter().filter(|it| stays(it)).cloned().collect() }
        })
    }

    /// The instances whose private address must not be published; see [`view::unset`].
    fn private_instances<'a>(
        &self,
        own: &OwnApp,
        all: &'a [Instance],
        published: Option<&[Address]>,
    ) -> Vec<&'a Instance> {
        let unset = view::unset(&own.app.config().name, all, self.membership.members());
        let is_private = |instance: &&Instance| {
            let found = unset.iter().find(|unset| unset.node == instance.node);
            found.is_some_and(|unset| unset.is_sure || !has_instance(published.unwrap_or_default(), instance))
        };
        all.iter().filter(is_private).collect()
    }

    /// Logs once why another node's instance is removed although it is up.
    fn log_faults(&mut self, now: Instant, index: usize, app: &AppDecision) {
        let has_fault = |node: &str| app.instance(node).is_some_and(|instance| instance.fault.is_some());
        self.apps[index]
            .logged_faults
            .retain(|node| has_fault(node) || self.membership.watch_of(node).is_some());
        for instance in app.instances.iter().filter(|instance| instance.fault.is_some()) {
            if instance.node != self.identity.node && !self.apps[index].logged_faults.contains(&instance.node)
            {
                self.apps[index].logged_faults.push(instance.node.clone());
                self.emit(event_text::of_fault(now, &app.name, instance));
            }
        }
    }

    fn log_decision(&mut self, now: Instant, index: usize, app: &AppDecision) {
        let (logged, new) = (&mut self.apps[index].logged, &app.overall);
        let mut events = Vec::new();
        // While this node may not act, its desired set has no effect.
        if self.rules.may_act.is_ok() {
            if core::mem::replace(&mut logged.guard, new.guard.clone()) != new.guard {
                events.push(event_text::of_guard(now, &app.name, new.guard.as_ref()));
            }
            if let Some(desired) = &new.desired
                && logged.desired.replace(desired.clone()) != new.desired
            {
                events.push(event_text::published(now, &app.name, desired));
                self.dirty |= app.by_handler.is_empty(); // it now counts as published
            }
        }
        for held in &new.held {
            if let Reason::StillServes { node } = &held.1
                && logged.held.iter().all(|(_, reason)| *reason != held.1)
            {
                events.push(event_text::still_serves(now, &app.name, node));
                logged.held.push(held.clone());
            }
        }
        logged.held.retain(|held| new.held.contains(held));
        events.into_iter().for_each(|event| self.emit(event));
    }

    /// When the first hold ends.
    pub(crate) fn hold_deadline(&self) -> Option<Instant> {
        let of_jobs =
            self.decisions.iter().flat_map(|app| &app.by_handler).map(|(_, decision)| decision.until);
        earliest(of_jobs.chain(self.decisions.iter().map(|app| app.overall.until)))
    }
}

/// The set that a decision starts from: the job's record, or else the last decision.
///
/// With `publish_max`, nodes that each decide about themselves must agree. They count every good instance as published,
/// because one that has returned does not know it, and would not wait for `hold_up` as the others do.
fn assumed_published(own: &OwnApp, all: &[Instance], job: Option<(Place, &Job)>) -> Option<Addresses> {
    let (recorded, last) = (job.map(|(_, job)| job.record().possibly_published()), &own.logged.desired);
    let good = || addresses::sorted(all.iter().filter(|it| it.is_good()).flat_map(addresses::of).collect());
    match job.map(|(place, _)| place) {
        None if own.policy.backup.is_some() => Some(good().into()),
        // The record shows only this server. The last decision tells which other one keeps its place while it restarts.
        Some(Place::SelfOnly) if own.policy.backup.is_some() => {
            let before = last.clone().or(recorded.flatten().filter(|set| !set.is_empty()))?;
            Some(union(&good(), &before).into())
        }
        _ => recorded.unwrap_or_else(|| last.clone()),
    }
}

/// Explains why healthy instances with a private address are left out.
fn hold_private(decision: &mut Decision, private: &[&Instance]) {
    for instance in private.iter().filter(|instance| instance.is_good()) {
        let reason = Reason::PrivateAddress { node: instance.node.clone() };
        decision.held.extend(addresses::of(instance).map(|address| (address, reason.clone())));
        decision.guard.get_or_insert(reason);
    }
}

/// An address is desired if any handler should publish it.
fn combine(first: Decision, second: Decision) -> Decision {
    let desired = match (&first.desired, &second.desired) {
        (Some(a), Some(b)) if a != b => Some(union(a, b).into()),
        (Some(_), Some(_)) => first.desired,
        (None, Some(_)) => return second,
        (_, None) => return first,
    };
    let (guard, until) = (first.guard.or(second.guard), earliest([first.until, second.until]));
    let held = [first.held, second.held].concat();
    Decision { desired, guard, held, backups: first.backups, until, withdrawal: None }
}
