//! Makes the choice for each job of an app, from the set that this job has published. The rules stranger and max_remove
//! may then hold a removal back.
//!
//! The stranger rule keeps servers that this node has never seen alive, and max_remove limits the share of addresses that
//! go within five minutes. A *good* server announces `up`, and no other node has found it silent or unreachable. A
//! *forgotten* one was taken off the member list, as by `picored forget`.

use super::choice::{Chooser, decide, withdrawal};
use super::instance::Instance;
use super::outage::LastOutage;
use super::position::Stage;
use super::{Memory, Ranking};
use crate::membership::State;
use crate::safety::addresses::{self, Address, Addresses, union};
use crate::safety::stranger::{self, AddressOwner};
use crate::safety::{Decision, Reason};
use crate::time::earliest;

/// One handler's job for the app.
pub struct Job<'a> {
    pub handler: &'a str,
    pub scope: Scope,
    /// The addresses that the job's last successful run published.
    pub published: Option<Addresses>,
    /// The addresses in `published`, and those for which it is unknown whether they are published.
    pub possibly_published: Option<Addresses>,
    /// `picored sync` is in effect.
    pub is_manual: bool,
    /// `picored sync --force` is in effect.
    pub is_forced: bool,
}

/// What a job publishes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All addresses, in a place that the nodes share.
    Shared,
    /// All addresses, for this node alone.
    Local,
    /// Only this node's addresses.
    OwnAddresses,
}

impl Ranking<'_> {
    /// Returns each job's decision with the name of its handler.
    pub(super) fn decide_jobs(
        &self,
        servers: &[Instance],
        jobs: &[Job<'_>],
        memory: &mut Memory,
    ) -> Vec<(Box<str>, Decision)> {
        let mut before = core::mem::take(&mut memory.removals);
        let mut decisions = Vec::with_capacity(jobs.len());

        for job in jobs {
            let mut decision = self.choose(servers, memory, Some(job));
            if job.scope == Scope::Shared
                && !job.is_manual
                && let Some(published) = self.without_forgotten(servers, job.possibly_published.clone())
            {
                stranger::check(&published, |address| self.owner(servers, address), &mut decision);
            }
            // `sync --force` skips the rule, which also clears the history. A switch to a backup must not be held up.
            if let Some(percent) = self.config.max_remove
                && !job.is_forced
                && self.policy.backup.is_none()
                && let Some(published) = self.without_forgotten(servers, job.published.clone())
            {
                let published = self.of_all_nodes(job.scope, published, &decision);
                let kept = before.iter().position(|(handler, _)| **handler == *job.handler);
                let mut history = kept.map(|index| before.swap_remove(index).1).unwrap_or_default();
                history.limit(self.now, percent, &published, &mut decision);
                memory.removals.push((job.handler.into(), history));
            }
            decisions.push((job.handler.into(), decision));
        }
        decisions
    }

    /// The decisions of all jobs combined, for `status`, `holds` and the log. If the app has no job, this makes a decision
    /// of its own.
    pub fn overall(
        &self,
        servers: &[Instance],
        memory: &Memory,
        decisions: &[(Box<str>, Decision)],
    ) -> Decision {
        let combined = decisions.iter().map(|(_, decision)| decision.clone()).reduce(combine);
        combined.unwrap_or_else(|| self.choose(servers, memory, None))
    }

    /// The decision for `job`, before the rules stranger and max_remove. Without a job, it is only for reports.
    fn choose(&self, servers: &[Instance], memory: &Memory, job: Option<&Job<'_>>) -> Decision {
        let published = self.without_forgotten(servers, self.assumed_published(servers, job));
        let private = self.private_servers(servers, published.as_deref().unwrap_or_default());
        // Case `barred`: no rule publishes a server with old data, or a standby that may accept writes.
        let is_eligible = |server: &&Instance| !server.is_barred() && !private.contains(server);
        let eligible: Vec<Instance>;
        let instances = if servers.iter().all(|server| is_eligible(&server)) {
            servers
        } else {
            eligible = servers.iter().filter(is_eligible).cloned().collect();
            &eligible
        };

        // This server is a primary that has booted, and has not heard its standbys since. One of them may have been
        // promoted. This server knows only what was published before its boot, and would just publish itself again.
        if servers.iter().any(|server| *server.node == *self.me && server.stage == Stage::Unheard) {
            return Decision { guard: Some(Reason::UnheardStandby), ..Decision::default() };
        }

        // Case `first-results`: nothing is published for the first time until every running server has a result.
        let awaits_checks = published.is_none() && !job.is_some_and(|job| job.is_manual);
        if let Some(instance) = instances.iter().find(|instance| awaits_checks && instance.awaits_check()) {
            let guard = Some(Reason::NoFirstResult { node: instance.node.clone() });
            return Decision { guard, ..Decision::default() };
        }

        let chooser = Chooser {
            now: self.now,
            instances,
            published: published.as_deref(),
            incumbents: self.incumbents.as_deref().unwrap_or_default(),
            policy: self.policy,
            node_down_after: self.config.node_down_after,
            has_majority: self.has_majority,
            recalled: &memory.recalled,
            follows_outage: memory.outage != LastOutage::LongAgo,
        };
        let mut decision = decide(&chooser);
        if decision.desired == published {
            decision.desired.clone_from(&published); // shares the allocation
        }
        if self.may_withdraw
            && let Some(job) = job
        {
            // `withdraw_self` lets a node without quorum remove its own addresses. It starts from the addresses that are
            // certainly published. With those that only may be, two nodes that withdraw at once would keep adding each
            // other again.
            decision.withdrawal =
                withdrawal(&Chooser { published: job.published.as_deref(), ..chooser }, self.me);
        }
        hold_private(&mut decision, &private);
        decision
    }

    /// The set that a decision takes for published: what the job may have published, or without a job the last decision.
    ///
    /// Case `backup-agreement`: with `publish_max`, nodes that each publish only themselves must agree on who is chosen. So
    /// they count every good server as published, which skips `hold_up`. Otherwise the others would make a returned server
    /// wait, while that server, which does not know that it was away, would not.
    fn assumed_published(&self, servers: &[Instance], job: Option<&Job<'_>>) -> Option<Addresses> {
        match job {
            None if self.policy.backup.is_some() => Some(good_addresses(servers).into()),
            None => self.last.clone(),
            // The record shows only this server. The last decision tells which other one keeps its place while it
            // restarts.
            Some(job) if job.scope == Scope::OwnAddresses && self.policy.backup.is_some() => {
                let before =
                    self.last.clone().or(job.possibly_published.clone().filter(|set| !set.is_empty()))?;
                Some(union(&good_addresses(servers), &before).into())
            }
            Some(job) => job.possibly_published.clone(),
        }
    }

    /// The set that all nodes together have published. If a job publishes only its own addresses, this assumes that the
    /// other nodes publish theirs as desired.
    fn of_all_nodes(&self, scope: Scope, published: Addresses, decision: &Decision) -> Addresses {
        let (Scope::OwnAddresses, Some(desired)) = (scope, &decision.desired) else { return published };
        let others: Vec<Address> = desired.iter().filter(|it| *it.node != *self.me).cloned().collect();
        union(&published, &others).into()
    }

    /// What this node knows about the server behind a published address, for the stranger rule.
    fn owner(&self, servers: &[Instance], address: &Address) -> AddressOwner {
        let is_taken_over =
            servers.iter().any(|it| it.member.is_running() && it.addrs.contains(&address.addr));
        match self.membership.member(&address.node) {
            _ if is_taken_over || address.node.is_empty() || self.voters.was_seen_alive(&address.node) => {
                AddressOwner::Known
            }
            Some(member) if member.state != State::Dead => AddressOwner::Known,
            Some(_) => AddressOwner::ReportedFailed,
            None => AddressOwner::Unknown,
        }
    }

    /// Case `min-up-forgotten`: no rule keeps the address of a forgotten node, unless another member has it now.
    fn without_forgotten(&self, servers: &[Instance], set: Option<Addresses>) -> Option<Addresses> {
        let stays = |it: &Address| {
            !self.membership.is_forgotten(self.now, &it.node)
                || servers.iter().any(|other| other.addrs.contains(&it.addr))
        };
        let set = set?;
        Some(if set.iter().all(stays) { set } else { set.iter().filter(|it| stays(it)).cloned().collect() })
    }
}

fn good_addresses(servers: &[Instance]) -> Vec<Address> {
    let good = servers.iter().filter(|server| server.is_good());
    addresses::sorted(good.flat_map(Instance::addresses).collect())
}

/// Explains why healthy instances with a private address are left out.
fn hold_private(decision: &mut Decision, private: &[&Instance]) {
    for instance in private.iter().filter(|instance| instance.is_good()) {
        let reason = Reason::PrivateAddress { node: instance.node.clone() };
        decision.held.extend(instance.addresses().map(|address| (address, reason.clone())));
        decision.guard.get_or_insert(reason);
    }
}

/// Combines the decisions of two jobs. An address is desired if either of them desires it.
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
