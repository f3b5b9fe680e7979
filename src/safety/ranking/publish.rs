//! Makes the decision for each job of an app. `choice.rs` chooses the addresses, and two rules may then hold a removal
//! back. The stranger rule keeps servers that this node has never seen alive. max_remove limits the share of addresses
//! that go within five minutes.

use std::borrow::Cow;

use super::choice::{Chooser, decide, withdrawal};
use super::instance::{Fault, Instance};
use super::outage::LastOutage;
use super::position::Stage;
use super::{Memory, Rank, Ranking};
use crate::membership::State;
use crate::safety::addresses::{self, Address, Addresses, union};
use crate::safety::stranger::{self, AddressOwner};
use crate::safety::{Decision, Reason};
use crate::time::earliest;

/// One handler's job for the app.
pub struct Job<'a> {
    /// The handler's name.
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
    /// The addresses of all servers, in a place that the nodes share, such as a DNS zone.
    Shared,
    /// The addresses of all servers, in a place that only this node uses, such as a local file.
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
        // max_remove has a history of the recently published sets for each handler. A history that is not put back
        // below is dropped.
        let mut old_histories = core::mem::take(&mut memory.removals);
        let mut decisions = Vec::with_capacity(jobs.len());

        for job in jobs {
            let mut decision = self.choose(servers, memory, Some(job));
            self.keep_strangers(servers, job, &mut decision);

            // Apply max_remove. `sync --force` skips it, which also clears the history. So does an app with
            // `publish_max`, because the switch from one server to the next must not be delayed. The
            // addresses of forgotten members do not count.
            if let Some(percent) = self.config.max_remove
                && !job.is_forced
                && self.policy.publish_limit.is_none()
                && let Some(published) = self.without_forgotten(servers, job.published.clone())
            {
                let published = self.of_all_nodes(job.scope, published, &decision);
                let kept = old_histories.iter().position(|(handler, _)| **handler == *job.handler);
                let mut history = kept.map(|index| old_histories.swap_remove(index).1).unwrap_or_default();
                history.limit(self.now, percent, &published, &mut decision);
                memory.removals.push((job.handler.into(), history));
            }
            decisions.push((job.handler.into(), decision));
        }
        decisions
    }

    /// The decisions of all jobs combined, for `status`, `holds` and the log. If the app has no job, this makes one
    /// decision just for those reports.
    pub fn overall(
        &self,
        servers: &[Instance],
        memory: &Memory,
        decisions: &[(Box<str>, Decision)],
    ) -> Decision {
        let combined = decisions.iter().map(|(_, decision)| decision.clone()).reduce(combine);
        combined.unwrap_or_else(|| self.choose(servers, memory, None))
    }

    /// Applies the stranger rule. `picored sync` overrides it. A minority does not need it, because it lets DNS show
    /// whether there is another side.
    fn keep_strangers(&self, servers: &[Instance], job: &Job<'_>, decision: &mut Decision) {
        if job.scope != Scope::Shared || job.is_manual || self.is_repairing {
            return;
        }
        if let Some(published) = self.without_forgotten(servers, job.possibly_published.clone()) {
            stranger::check(&published, |address| self.owner(servers, address), decision);
        }
    }

    /// What this node knows about the server behind a published address, for the stranger rule.
    fn owner(&self, servers: &[Instance], address: &Address) -> AddressOwner {
        let is_taken_over =
            servers.iter().any(|server| server.member.is_running() && server.addrs.contains(&address.addr));
        match self.membership.member(&address.node) {
            // An address without a node is a fallback address from the configuration.
            _ if is_taken_over || address.node.is_empty() || self.voters.was_seen_alive(&address.node) => {
                AddressOwner::Known
            }
            Some(member) if member.state != State::Dead => AddressOwner::Known,
            Some(_) => AddressOwner::ReportedFailed,
            None => AddressOwner::Unknown,
        }
    }

    /// The set that all nodes together have published. That is `published`, unless the job publishes only this node's
    /// addresses. Then the other nodes' desired addresses are added, on the assumption that those nodes have published
    /// them.
    fn of_all_nodes(&self, scope: Scope, published: Addresses, decision: &Decision) -> Addresses {
        let (Scope::OwnAddresses, Some(desired)) = (scope, &decision.desired) else { return published };
        let others: Vec<Address> =
            desired.iter().filter(|address| *address.node != *self.me).cloned().collect();
        union(&published, &others).into()
    }
}

/// Combines the decisions of two jobs. An address is desired if either of them desires it. If only one has a desired
/// set, that decision is taken as it is.
fn combine(first: Decision, second: Decision) -> Decision {
    let desired = match (&first.desired, &second.desired) {
        (Some(a), Some(b)) if a != b => Some(union(a, b).into()),
        (Some(_), Some(_)) => first.desired,
        (None, Some(_)) => return second,
        (_, None) => return first,
    };
    let (guard, until) = (first.guard.or(second.guard), earliest([first.until, second.until]));
    let held = [first.held, second.held].concat();
    Decision {
        desired,
        guard,
        held,
        spares: first.spares,
        spare_nodes: first.spare_nodes,
        until,
        withdrawal: None,
    }
}

/// Prepares the choice of addresses for one job, and calls it (`choice.rs`). It finds the set that counts as published,
/// leaves out the servers that must never be published, and makes no choice at all while this node knows too little.
impl Ranking<'_> {
    /// The decision for `job`, before the limits on removals. If `job` is `None`, the decision is
    /// used only for reports.
    pub(super) fn choose(&self, servers: &[Instance], memory: &Memory, job: Option<&Job<'_>>) -> Decision {
        let published = self.without_forgotten(servers, self.assumed_published(servers, job));
        // The servers that have only private addresses, while others have public ones.
        let private = self.private_servers(servers, published.as_deref().unwrap_or_default());
        // Case `barred`: no rule publishes a server with old data, or a standby that may accept writes.
        let is_eligible = |server: &&Instance| !server.is_barred() && !private.contains(server);
        // The list is copied only if it has to change.
        let mut eligible = Cow::Borrowed(servers);
        if !servers.iter().all(|server| is_eligible(&server)) {
            eligible = servers.iter().filter(is_eligible).cloned().collect();
        }
        if let Some(index) = self.last_resort(&eligible) {
            eligible.to_mut()[index].fault = None;
        }
        let instances = &*eligible;

        if let Some(reason) = self.reason_to_wait(servers, instances, published.is_some(), job) {
            return Decision { guard: Some(reason), ..Decision::default() };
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
        self.drop_broken_addresses(instances, &mut decision);
        if decision.desired == published {
            decision.desired.clone_from(&published); // shares the allocation
        }
        if self.may_withdraw
            && let Some(job) = job
        {
            // `withdraw_self` lets a node without quorum remove its own addresses. It subtracts them from the addresses
            // that are certainly published. If it also kept those that only may be published, two nodes that withdraw
            // at once would keep adding each other again.
            decision.withdrawal =
                withdrawal(&Chooser { published: job.published.as_deref(), ..chooser }, self.me);
        }
        hold_private(&mut decision, &private);
        decision
    }

    /// Case `last-unreachable`: a server that only one observer has found unreachable is published again while all others
    /// fail. A wrong finding then costs capacity, but no visitor. Returns the server's index.
    fn last_resort(&self, servers: &[Instance]) -> Option<usize> {
        let fails = |server: &Instance| matches!(server.verdict().rank(), Rank::Failing | Rank::Dead);
        if !self.has_one_observer || !servers.iter().all(fails) {
            return None;
        }
        servers.iter().position(|server| {
            server.fault == Some(Fault::Unreachable) && !self.newcomers.contains(&server.node)
        })
    }

    /// Case `broken-address`: an address that no observer reaches goes, while a server that may serve has another desired
    /// address of that family. `picored app up` overrides that.
    fn drop_broken_addresses(&self, servers: &[Instance], decision: &mut Decision) {
        let Some(desired) = decision.desired.as_ref().filter(|_| !self.broken_addresses.is_empty()) else {
            return;
        };
        let (mut broken, mut working) = (Vec::new(), Vec::new());
        for server in servers {
            for &addr in server.addrs.iter().filter(|&&addr| addresses::contains(desired, addr)) {
                if self.broken_addresses.contains(&addr) && !server.forced {
                    broken.push(addr);
                } else if server.verdict().rank() <= Rank::Impaired {
                    working.push(addr);
                }
            }
        }

        broken.retain(|addr| working.iter().any(|other| other.is_ipv4() == addr.is_ipv4()));
        decision.desired =
            Some(desired.iter().filter(|address| !broken.contains(&address.addr)).cloned().collect());
    }

    /// Why no set can be chosen yet. `eligible` are those of the `servers` that may be published.
    fn reason_to_wait(
        &self,
        servers: &[Instance],
        eligible: &[Instance],
        is_published_known: bool,
        job: Option<&Job<'_>>,
    ) -> Option<Reason> {
        // This server is a primary that has booted, and has not heard its standbys since. One of them may have been
        // promoted. This server knows only what was published before its boot, and would just publish itself again.
        if servers.iter().any(|server| *server.node == *self.me && server.stage == Stage::Unheard) {
            return Some(Reason::UnheardStandby);
        }

        // Case `first-results`: nothing is published for the first time until every running server has a check result.
        // The operator's `picored sync` (`is_manual`) does not wait.
        let awaits_checks = !is_published_known && !job.is_some_and(|job| job.is_manual);
        if !awaits_checks {
            return None;
        }
        let starting = eligible.iter().find(|server| server.awaits_check())?;
        Some(Reason::NoFirstResult { node: starting.node.clone() })
    }

    /// The set that a decision assumes to be published. For a job, it has all addresses that the job may have
    /// published. Without a job, it is the last desired set (`self.last`).
    ///
    /// Case `backup-agreement`: with `publish_max`, nodes that each publish only their own addresses must agree on
    /// which servers are chosen. But a server that returns does not know that it was away. The others would make it
    /// wait for `hold_up`, and it would not wait itself. So all nodes assume that every server that is up and reachable
    /// is published, and then none waits.
    fn assumed_published(&self, servers: &[Instance], job: Option<&Job<'_>>) -> Option<Addresses> {
        match job {
            None if self.policy.publish_limit.is_some() => Some(good_addresses(servers).into()),
            None => self.last.clone(),
            // Such a job knows only whether this server is published. The last desired set adds the other chosen
            // servers, so that one of them keeps its place while its picored restarts.
            Some(job) if job.scope == Scope::OwnAddresses && self.policy.publish_limit.is_some() => {
                let before =
                    self.last.clone().or(job.possibly_published.clone().filter(|set| !set.is_empty()))?;
                Some(union(&good_addresses(servers), &before).into())
            }
            Some(job) => job.possibly_published.clone(),
        }
    }

    /// Case `min-up-forgotten`: returns `set` without the addresses of nodes that were taken off the member list, as by
    /// `picored forget`, so that no rule keeps them. An address stays if another server has it now.
    pub(super) fn without_forgotten(
        &self,
        servers: &[Instance],
        set: Option<Addresses>,
    ) -> Option<Addresses> {
        let stays = |address: &Address| {
            !self.membership.is_forgotten(self.now, &address.node)
                || servers.iter().any(|other| other.addrs.contains(&address.addr))
        };
        let set = set?;
        Some(if set.iter().all(stays) {
            set
        } else {
            set.iter().filter(|address| stays(address)).cloned().collect()
        })
    }
}

/// The addresses of the servers that are up, and that no other node has found silent or unreachable.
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
