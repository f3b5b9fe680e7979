//! The middle of a pass: asks the ranking which addresses of one app should be published.
//!
//! The *ranking* (`safety/ranking/`) is the set of rules that gives each instance its verdict and computes the desired set.
//! `ranking_input.rs` collects what it reads. This file adds what delivery and the reports need besides, such as the
//! servers to which this one could send its visitors, and returns all of it as an [`AppDecision`].

use std::rc::Rc;

use super::Inputs;
use super::ranking_input::{job_input, ranking};
use crate::agent::OwnApp;
use crate::check::AppState;
use crate::delivery::{AppDecision, Record};
use crate::safety::fence;
use crate::safety::ranking::Ranked;
use crate::safety::ranking::tags::HeldOut;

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
            has_backups: own.policy.backup.is_some(),
            spares: None,
            has_read_only_standby: own.policy.has_read_only_standby(),
            writes_until: own.data_copy.writes_until,
            has_copy_ages: !own.policy.copied().is_empty(),

            // The results of probing the apps of failed members. `update_probes` fills these in later in the pass.
            verified: Vec::new(),
            endpoint_answers: Vec::new(),
        };

        // Only a shared job tells every node which servers are in DNS.
        if let Some(backup) = &own.policy.backup
            && own.shared_record(self.delivery).is_some()
        {
            decision.count_spares(backup.publish_max);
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
