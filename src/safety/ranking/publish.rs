//! Makes the decision for each job of an app. `job_choice.rs` chooses the addresses, and two rules may then hold a removal
//! back. The stranger rule keeps servers that this node has never seen alive. max_remove limits the share of addresses
//! that go within five minutes.

use super::instance::Instance;
use super::{Memory, Ranking};
use crate::membership::State;
use crate::safety::Decision;
use crate::safety::addresses::{Address, Addresses, union};
use crate::safety::stranger::{self, AddressOwner};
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
            // `publish_max` (`policy.backup`), because the switch from one server to the next must not be delayed. The
            // addresses of forgotten members do not count.
            if let Some(percent) = self.config.max_remove
                && !job.is_forced
                && self.policy.backup.is_none()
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

    /// Applies the stranger rule. `picored sync` overrides it.
    fn keep_strangers(&self, servers: &[Instance], job: &Job<'_>, decision: &mut Decision) {
        if job.scope != Scope::Shared || job.is_manual {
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
        backups: first.backups,
        backup_nodes: first.backup_nodes,
        until,
        withdrawal: None,
    }
}
