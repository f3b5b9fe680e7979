//! The middle of a pass: collects the input of the ranking for one app, and passes its result on.
//!
//! The *ranking* gives each instance its verdict and computes the desired sets. `overall` is the decision for the app as a
//! whole, and `differing` has those of the jobs that need another. The *fence* rule decides whether this server closes its
//! door, and supplies the substitutes and the ports for that.

use std::rc::Rc;

use super::{Inputs, rollout};
use crate::agent::OwnApp;
use crate::agent::inputs::admission;
use crate::agent::inputs::evidence::Evidence;
use crate::check::AppState;
use crate::delivery::{self, AppDecision, Delivery, Place, Record};
use crate::safety::fence;
use crate::safety::ranking::tags::HeldOut;
use crate::safety::ranking::{Job, Ranked, Ranking, Scope};
use crate::time::Instant;

impl Inputs<'_> {
    pub fn decide(&self, own: &mut OwnApp) -> AppDecision {
        let now = self.evidence.now;
        let mut memory = core::mem::take(&mut own.memory);
        let jobs = Vec::from_iter(
            self.delivery.jobs_of(own.name()).map(|(config, job)| job_input(now, config, job)),
        );
        let has_jobs = !jobs.is_empty();
        let ranked = ranking(self.evidence, self.delivery, own).decide(&jobs, &mut memory);
        own.memory = memory;

        let answers_wrongly = own.app.answers_wrongly();
        let fence = fence::App {
            me: &self.identity.node,
            may_act: self.evidence.rules.may_act.is_ok(),
            answers_wrongly,
            instances: &ranked.servers,
            published: own.shared_record(self.delivery).map_or(&[], Record::addresses),
        };
        let is_broken = answers_wrongly && own.state() == AppState::Down;

        AppDecision {
            name: own.name().into(),
            substitutes: fence.substitutes(),
            serving_ports: if is_broken { Vec::new() } else { fence::ports(own.app.config(), &own.policy) },
            holds: self.holds(own, &ranked),
            instances: ranked.servers,
            site: ranked.site,
            need: ranked.need,
            overall: ranked.overall,
            differing: ranked.differing,
            awaits_checks: own.awaits_checks(),
            other_file: self.member_with_other_file(own),
            has_jobs,
            published: own.published(self.delivery),
            why: own
                .app
                .has_instance()
                .then(|| (self.identity.node.clone(), self.identity.summary(now, own).into())),
            // `update_probes` fills in this field and `sites` later in the pass.
            verified: Vec::new(),
            cause: self.identity.cause(own, self.overrides).map(Into::into),
            sites: Vec::new(),
            has_backups: own.policy.backup.is_some(),
            primary: own.memory.primary.clone(),
            has_read_only_standby: own.policy.has_read_only_standby(),
            has_copy_ages: !own.policy.copied().is_empty(),
        }
    }

    /// The reason for each healthy server that is not published yet after its return. It comes from this node's own
    /// rules, or else from the runner's tags.
    fn holds(&self, own: &OwnApp, Ranked { servers, overall, .. }: &Ranked) -> Vec<(Rc<str>, HeldOut)> {
        let published = own.shared_record(self.delivery).map(Record::addresses);
        let mut announced = None;
        let mut holds = Vec::new();

        for server in servers.iter().filter(|server| server.is_good()) {
            let hold = match overall.held.iter().find(|(address, _)| address.node == server.node) {
                Some((_, reason)) => HeldOut::by(reason),
                None if published.is_some_and(|set| !server.is_in(set)) && overall.desires(&server.node) => {
                    let announced =
                        announced.get_or_insert_with(|| HeldOut::announced(self.evidence.membership));
                    announced.iter().find(|(node, _)| **node == *server.node).map(|(_, hold)| *hold)
                }
                None => None,
            };
            if let Some(hold) = hold {
                holds.push((server.node.clone(), hold));
            }
        }
        holds
    }
}

pub fn ranking<'a>(evidence: Evidence<'a>, delivery: &'a Delivery, own: &'a OwnApp) -> Ranking<'a> {
    let Evidence { now, me, membership, rules } = evidence;
    let shared = own.shared_record(delivery);
    let mut unreachable = own.observer.unreachable(membership, me, own.name());
    unreachable.extend(admission::newcomers(membership));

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
        has_majority: rules.votes.has_majority(),
        is_forced: delivery.jobs_of(own.name()).any(|(_, job)| job.is_forced(now)),
        published: own.published(delivery),
        shared_set: shared.map(Record::addresses),
        incumbents: shared.and_then(Record::possibly_published),
        last: own.last_desired.clone(),
        unreachable,
        probed: Box::new(move |instance| evidence.probed(own, instance)),
        lacks_app: rollout::lacks_app,
    }
}

fn job_input<'a>(now: Instant, config: &'a delivery::Config, job: &delivery::Job) -> Job<'a> {
    Job {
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
