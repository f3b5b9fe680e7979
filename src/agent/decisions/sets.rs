//! The middle of a pass: collects the facts about an app's servers, judges the site, and decides what to publish.

use super::Inputs;
use crate::agent::OwnApp;
use crate::agent::inputs::evidence::Evidence;
use crate::agent::outputs::hints::announced_holds;
use crate::check::AppState;
use crate::delivery::{self, AppDecision, Delivery, Place, Record};
use crate::membership::{Knowledge, State};
use crate::safety::addresses::has_instance;
use crate::safety::publish::{self, Histories, Scope};
use crate::safety::site::{Need, Site, SiteState};
use crate::safety::{Decision, Reason, Verify, copies, fence};
use crate::time::{Instant, earliest};
use crate::view::{self, Instance, Probe, Verdict};

/// An app's servers with all that is known of them, and what follows for the site.
struct Judged {
    instances: Vec<Instance>,
    /// For this server.
    need: Need,
    /// For reports.
    site: SiteState,
}

impl Inputs<'_> {
    pub fn decide(&self, own: &mut OwnApp) -> AppDecision {
        let instances = self.collect(own);
        let judged = self.judge(own, instances);

        let mut histories = core::mem::take(&mut own.removals);
        let decision = self.choose(own, judged, &mut histories);
        own.removals = histories;
        decision
    }

    /// Adds what this node has found to what the servers announce. After that, each has its verdict.
    fn collect(&self, own: &mut OwnApp) -> Vec<Instance> {
        let evidence @ Evidence { me, membership, rules, .. } = self.evidence;
        let mut instances = self.instances_in_rollout(own);

        self.assume_addresses(own, &mut instances);
        publish::mark_own_return(&own.policy, me, rules.started, &mut instances);
        own.observer.mark_unreachable(membership, me, own.name(), &mut instances);
        copies::mark_behind(membership, own.name(), &mut instances);
        evidence.drop_old_addresses(own, &mut instances);
        evidence.mark_silent(own, &mut instances);
        for instance in instances.iter_mut().filter(|instance| instance.may_still_serve()) {
            instance.probe = self.probe_of(own, instance);
        }

        let failed = instances.iter().filter(|instance| instance.member == State::Dead);
        let seen = failed.filter(|it| it.verdict() == Verdict::Unchecked || own.unchecked.contains(&it.node));
        own.unchecked = seen.map(|instance| instance.node.clone()).collect();
        instances
    }

    fn probe_of(&self, own: &OwnApp, instance: &Instance) -> Probe {
        let published = own.published(self.delivery);
        if !published.map_or(instance.app == AppState::Up, |set| has_instance(&set, instance)) {
            return Probe::Failed;
        }

        let down_at = instance.since + self.evidence.rules.config.node_down_after;
        match self.evidence.probe_result(own, instance) {
            Probe::Failed if instance.member == State::Dead && self.evidence.now < down_at => Probe::Pending,
            probe => probe,
        }
    }

    fn judge(&self, own: &OwnApp, mut instances: Vec<Instance>) -> Judged {
        let published = own.published(self.delivery).unwrap_or_default();
        let is_published = |instance: &Instance| has_instance(&published, instance);
        let mut unvisited = view::unset(own.name(), &instances, self.evidence.membership, is_published);
        let is_well = |server: &&Instance| server.verdict() == Verdict::Well && is_published(server);
        if let Some(backup) = &own.policy.backup
            && instances.iter().filter(is_well).count() >= backup.publish_max
        {
            unvisited
                .extend(instances.iter().filter(|server| server.is_overloaded() && !is_published(server)));
        }
        let site = Site::new(&instances, &unvisited);

        let need = match instances.iter().find(|instance| instance.node == self.identity.node) {
            Some(local) => site.need_for(local, &own.policy),
            None => Need { site: site.state(), ..Need::default() },
        };

        let state = site.undamped_state(&|server| published.is_empty() || is_published(server));

        // An open port is too little to add a server: it may be a stranger's by now.
        let asks_for_page = matches!(own.policy.verify.as_deref(), Some(Verify::Http { .. }));
        let may_return = |server: &Instance| {
            let is_candidate = asks_for_page && own.unchecked.contains(&server.node) && !is_published(server);
            is_candidate
                && (need.site == SiteState::Overloaded || site.need_for(server, &own.policy).is_short)
        };
        for index in Vec::from_iter((0..instances.len()).filter(|&index| may_return(&instances[index]))) {
            instances[index].may_return = true;
        }
        Judged { instances, need, site: state }
    }

    fn choose(
        &self,
        own: &OwnApp,
        Judged { mut instances, need, site }: Judged,
        histories: &mut Histories,
    ) -> AppDecision {
        let evidence @ Evidence { now, .. } = self.evidence;
        let name = &own.app.config().name;
        let jobs: Vec<_> =
            self.delivery.jobs_of(name).map(|(config, job)| job_input(now, config, job)).collect();
        let app = app_input(evidence, self.delivery, own, &instances);
        let mut differing = app.decide_jobs(&jobs, histories);
        let mut overall = app.overall(&differing);
        differing.retain(|(_, decision)| *decision != overall);
        differing.shrink_to_fit();
        drop(app);
        overall.until = earliest([overall.until, own.drop_is_intended_at.filter(|at| *at > now)]);

        self.note_holds(own, &overall, &mut instances);

        // If this node is cut off, the others may well serve.
        let is_cut_off =
            matches!(evidence.rules.may_act, Err(Reason::WitnessSilent { .. } | Reason::CannotSend { .. }));
        let doubted = |state| if is_cut_off && state == SiteState::Down { SiteState::Unknown } else { state };

        let answers_wrongly = own.app.answers_wrongly();
        let fence = fence::App {
            me: &self.identity.node,
            may_act: self.evidence.rules.may_act.is_ok(),
            answers_wrongly,
            instances: &instances,
            published: own.shared_record(self.delivery).map_or(&[], Record::addresses),
        };
        let is_broken = answers_wrongly && own.state() == AppState::Down;
        AppDecision {
            site: doubted(site),
            need: Need { site: doubted(need.site), ..need },
            substitutes: fence.substitutes(),
            serving_ports: if is_broken { Vec::new() } else { fence::ports(own.app.config(), &own.policy) },
            name: name.clone(),
            awaits_checks: own.awaits_checks(),
            other_file: self.member_with_other_file(own),
            has_jobs: !jobs.is_empty(),
            overall,
            published: own.published(self.delivery),
            differing,
            instances,
            why: own.app.has_instance().then(|| (self.identity.node.clone(), own.summary(now).into())),
            verified: Vec::new(),
            cause: self.identity.cause(own, self.overrides).map(Into::into),
            sites: Vec::new(),
            has_backups: own.policy.backup.is_some(),
        }
    }

    /// Notes why a server that has returned is not published yet, by this node's rules or else by the runner's.
    fn note_holds(&self, own: &OwnApp, decision: &Decision, instances: &mut [Instance]) {
        let published = own.shared_record(self.delivery).map(Record::addresses);
        let mut announced = None;

        for instance in instances.iter_mut().filter(|instance| instance.is_good()) {
            instance.hold = match decision.held.iter().find(|(address, _)| address.node == instance.node) {
                Some((_, Reason::JustBack { .. })) => Some(Verdict::Recovered),
                Some((_, Reason::Flaps { .. })) => Some(Verdict::Flapping),
                None if published.is_some_and(|set| !has_instance(set, instance))
                    && decision.desires(&instance.node) =>
                {
                    let holds = announced.get_or_insert_with(|| announced_holds(self.evidence.membership));
                    holds.iter().find(|(node, _)| **node == *instance.node).map(|(_, verdict)| *verdict)
                }
                _ => None,
            };
        }
    }

    /// While a member's long tags are missing, so is its `p.APP`. Its published addresses must stay its own.
    fn assume_addresses(&self, own: &OwnApp, instances: &mut [Instance]) {
        for instance in instances.iter_mut().filter(|it| it.app == AppState::Unknown) {
            if self
                .evidence
                .membership
                .member(&instance.node)
                .is_some_and(|it| it.knowledge() == Knowledge::Partial)
            {
                let published = own.published(self.delivery).unwrap_or_default();
                let addrs: Vec<_> =
                    published.iter().filter(|it| it.node == instance.node).map(|it| it.addr).collect();
                if !addrs.is_empty() {
                    instance.addrs = addrs;
                }
            }
        }
    }
}

pub fn app_input<'a>(
    evidence: Evidence<'a>,
    delivery: &Delivery,
    own: &'a OwnApp,
    instances: &'a [Instance],
) -> publish::App<'a> {
    let Evidence { now, me, membership, rules } = evidence;
    publish::App {
        now,
        me,
        name: own.name(),
        policy: &own.policy,
        config: &rules.config,
        instances,
        membership,
        voters: &rules.voters,
        may_withdraw: rules.may_withdraw,
        has_majority: rules.votes.has_majority(),
        incumbents: own.shared_record(delivery).and_then(Record::possibly_published),
        last: own.last_desired.clone(),
        probe: Box::new(move |instance| evidence.probe_result(own, instance)),
    }
}

fn job_input<'a>(now: Instant, config: &'a delivery::Config, job: &delivery::Job) -> publish::Job<'a> {
    publish::Job {
        handler: &config.name,
        scope: match config.place {
            Place::One | Place::OnePerSide => Scope::Shared,
            Place::All => Scope::Local,
            Place::SelfOnly => Scope::OwnAddresses,
        },
        published: job.record().published.clone(),
        possibly_published: job.record().possibly_published(),
        is_manual: job.is_manual(now),
        is_forced: job.is_forced(now),
    }
}
