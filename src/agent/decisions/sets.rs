//! The middle of a pass: asks the ranking which addresses of one app should be published.
//!
//! It also adds what delivery and the reports need besides, such as the servers to which this one could send its visitors, and
//! returns all of it as an [`AppDecision`].

use std::rc::Rc;

use super::Inputs;
use crate::agent::OwnApp;
use crate::agent::addresses::admission;
use crate::agent::probes::evidence::Evidence;
use crate::agent::setup::fingerprint;
use crate::check::AppState;
use crate::delivery::inputs::tag::jobs_of;
use crate::delivery::{self, AppDecision, Delivery, Place, Record};
use crate::membership::{Knowledge, Member};
use crate::safety::fence;
use crate::safety::ranking::tags::HeldOut;
use crate::safety::ranking::{Job, Ranked, Ranking, Scope};
use crate::tags::Name;
use crate::time::Instant;

impl Inputs<'_> {
    /// Decides for the app `own`. This also updates what the ranking remembers about the app's servers.
    pub fn decide(&self, own: &mut OwnApp) -> AppDecision {
        let now = self.evidence.now;
        let jobs = self.delivery.jobs_of(own.name());
        let jobs = Vec::from_iter(jobs.map(|(config, job)| job_input(now, config, job)));

        // The ranking borrows all of `own`, so its memory is taken out meanwhile.
        let mut memory = core::mem::take(&mut own.memory);
        let ranked = ranking(self.evidence, self.delivery, own).decide(&jobs, &mut memory);
        own.memory = memory;

        let mut decision = AppDecision {
            name: own.name().into(),
            has_jobs: !jobs.is_empty(),
            published: own.published(self.delivery),
            awaits_checks: own.awaits_checks(),
            // A member whose configuration file lacks this app, although it should have it.
            other_file: self.member_with_other_file(own),

            // What a handler needs to make this server refuse visitors.
            substitutes: self.fence(own, &ranked).substitutes().into(),
            serving_ports: serving_ports(own).into(),

            // The result of the ranking.
            holds: self.servers_held_out(own, &ranked).into(),
            instances: ranked.servers,
            site: ranked.site,
            need: ranked.need,
            overall: ranked.overall,
            // The decisions of those jobs that differ from `overall`, the decision for the whole app.
            differing: ranked.differing.into(),
            primary: own.memory.primary.clone(),

            // Explanations of the local instance's state.
            why: self.local_summary(own),
            cause: self.identity.cause(own, self.overrides).map(Into::into),

            // The app's settings.
            has_spares: own.policy.publish_limit.is_some(),
            spares: None,
            has_read_only_standby: own.policy.has_read_only_standby(),
            writes_until: own.data_copy.writes_until,
            has_copy_ages: !own.policy.copied().is_empty(),

            // The results of probing the apps of failed members. `update_probes` fills these in later in the pass.
            verified: Vec::new(),
            endpoint_answers: Vec::new(),
        };

        // Only a shared job tells every node which servers are in DNS.
        if let Some(limit) = &own.policy.publish_limit
            && own.shared_record(self.delivery).is_some()
        {
            decision.count_spares(limit.publish_max);
        }
        decision
    }

    /// The input of the *fence* rule, which finds the healthy, published servers that could take this one's visitors.
    fn fence<'a>(&'a self, own: &'a OwnApp, ranked: &'a Ranked) -> fence::App<'a> {
        fence::App {
            me: &self.identity.node,
            may_act: self.evidence.rules.may_act.is_ok(),
            answers_wrongly: own.findings().answers_wrongly,
            instances: &ranked.servers,
            published: own.shared_record(self.delivery).map_or(&[], Record::addresses),
        }
    }

    /// This node's name and a summary of its checks. `None` if it does not serve the app.
    fn local_summary(&self, own: &OwnApp) -> Option<(Rc<str>, Box<str>)> {
        if !own.checks.has_instance() {
            return None;
        }
        Some((self.identity.node.clone(), self.identity.summary(self.evidence.now, own).into()))
    }

    /// The servers that have recovered but must stay out of DNS for a while, each with the reason.
    fn servers_held_out(&self, own: &OwnApp, ranked: &Ranked) -> Vec<(Rc<str>, HeldOut)> {
        let published = own.shared_record(self.delivery).map(Record::addresses);
        let mut announced = None; // The holds in the runners' tags, read on first use.
        let mut held_out = Vec::new();

        for server in ranked.servers.iter().filter(|server| server.is_good()) {
            let node = &server.node;
            // `held` lists the addresses that this node's own ranking holds, each with the reason.
            let own_hold = ranked.overall.held.iter().find(|(address, _)| address.node == *node);
            let is_unpublished = published.is_some_and(|set| !server.is_in(set));

            if let Some((_, reason)) = own_hold {
                // `by` returns `None` unless the reason is one for keeping a recovered server out.
                if let Some(hold) = HeldOut::by(reason) {
                    held_out.push((node.clone(), hold));
                }
            } else if is_unpublished && ranked.overall.desires(node) {
                // This node would publish the server, but the runner has not. The runner may know of more outages, and
                // then announces a hold in its tags.
                let announced = announced.get_or_insert_with(|| HeldOut::announced(self.evidence.membership));
                if let Some((_, hold)) = announced.iter().find(|(name, _)| **name == **node) {
                    held_out.push((node.clone(), *hold));
                }
            }
        }
        held_out
    }
}

/// The ports that must stay open for this app when another app makes the server refuse visitors. An app that is down and
/// gives wrong answers needs none.
fn serving_ports(own: &OwnApp) -> Vec<u16> {
    let is_broken = own.findings().answers_wrongly && own.state() == AppState::Down;
    if is_broken { Vec::new() } else { fence::ports(own.checks.config(), &own.policy) }
}

// Collects what the ranking reads: the rules in `safety/ranking/` that choose an app's addresses for DNS. [`Ranking`]
// explains each field. The pass and the command `why` both call this.

/// The ranking's input for the app `own`, apart from its jobs.
pub fn ranking<'a>(evidence: Evidence<'a>, delivery: &'a Delivery, own: &'a OwnApp) -> Ranking<'a> {
    let Evidence { now, me, membership, rules } = evidence;
    // What the app's shared job has published, if it has such a job.
    let shared = own.shared_record(delivery);
    let removes = own.policy.outside.is_some_and(|outside| outside.removes);

    Ranking {
        now,
        me,
        started: rules.started,
        name: own.name(),
        policy: &own.policy,
        config: &rules.config,
        membership,
        voters: &rules.voters,
        may_act: &rules.may_act,
        may_withdraw: rules.may_withdraw,
        is_repairing: rules.repairs_from.is_some(),
        has_majority: rules.votes.has_majority(),
        // Set while `picored sync --force` is in effect for one of the jobs.
        is_forced: delivery.jobs_of(own.name()).any(|(_, job)| job.is_forced(now)),
        published: own.published(delivery),
        shared_set: shared.map(Record::addresses),
        doubtful: shared.map(|record| &record.doubtful[..]).unwrap_or_default(),
        // The addresses that may be in DNS now.
        incumbents: shared.and_then(Record::possibly_published),
        // The desired set of the last pass in which this node could act.
        last: own.last_desired.clone(),
        unreachable: own.observer.unreachable(membership, me, own.name()),
        has_one_observer: own.observer.is_one_observer_enough(),
        newcomers: admission::newcomers(membership).collect(),
        broken_addresses: if removes { own.observer.broken_addresses() } else { &[] },
        probed: Box::new(move |instance| evidence.probed(own, instance)),
        lacks_app,
    }
}

/// What the ranking needs to know about one of the app's jobs.
pub(super) fn job_input<'a>(now: Instant, config: &'a delivery::Config, job: &delivery::Job) -> Job<'a> {
    Job {
        handler: &config.name,
        // `place` is the handler's setting `where`.
        scope: match config.place {
            Place::One | Place::OnePerSide => Scope::Shared,
            Place::All => Scope::Local,
            Place::SelfOnly => Scope::OwnAddresses,
        },
        published: job.record().published.clone(),
        possibly_published: job.record().possibly_published(),
        // These two are set while `picored sync` and `picored sync --force` are in effect.
        is_manual: job.is_manual(now),
        is_forced: job.is_forced(now),
    }
}

/// Finds the members whose configuration file lacks an app. That happens while a new file is installed on one server
/// after the other.
impl Inputs<'_> {
    /// Finds a running member whose configuration lacks the app although it should have it. There are two signs that it
    /// should. One is the setting `nodes`, which means that all servers are to have the same file. The other is that
    /// the member writes the app's DNS names with a handler of another name.
    pub(super) fn member_with_other_file(&self, own: &OwnApp) -> Option<Rc<str>> {
        let app = own.name();
        // Only an app with a shared job is affected.
        own.shared_record(self.delivery)?;

        for member in self.evidence.membership.members() {
            if !member.state.is_running() || member.name == self.identity.node || !lacks_app(member, app) {
                continue;
            }
            let mut jobs = self.delivery.jobs_of(app);
            if self.evidence.rules.config.has_nodes
                || jobs.any(|(config, _)| fingerprint::has_names_of(member, config))
            {
                return Some(member.name.clone());
            }
        }
        None
    }
}

/// Whether the member is a picored that has neither the app nor a handler for it. A member that has only the handler,
/// as with `"apps"` in `nodes`, knows the app and just does not serve it.
pub(super) fn lacks_app(member: &Member, app: &str) -> bool {
    // Only picored announces a version. If a member's tags are known only in part, a missing tag proves nothing.
    !member.tags().has(Name::App(app))
        && member.tags().has(Name::Version)
        && member.knowledge() != Knowledge::Partial
        && jobs_of(member).all(|(_, other)| other != app)
}
