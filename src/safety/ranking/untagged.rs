//! Keeps a published server in DNS although it announces no state for the app. That happens for two reasons:
//!
//! - It has *dropped* the app: its configuration file no longer has it, perhaps only because a new file is being rolled
//!   out.
//! - Its tags are too long for gossip and are fetched separately, and these *long tags* have not arrived yet.
//!
//! `facts.rs` calls this while it builds the list of servers.

use core::net::IpAddr;
use core::time::Duration;

use super::instance::Instance;
use super::{Memory, Ranking};
use crate::check::AppState;
use crate::membership::{Knowledge, Member, State};
use crate::safety::addresses::Address;

/// How long a new configuration file may take to reach all servers.
pub const ROLLOUT_TIME: Duration = Duration::from_mins(10);

impl Ranking<'_> {
    /// The servers that announce the app, and those that have dropped it but stay for now.
    pub(super) fn announced_servers(&self, memory: &mut Memory) -> Vec<Instance> {
        let mut announced =
            Instance::all_with(self.name, self.membership.members(), &|member| self.dropped(member));
        self.time_drop(&announced, memory);
        // Those that have dropped the app go once the timer has ended, or with `picored sync --force`.
        if self.is_forced || memory.drop_is_intended_at.is_some_and(|at| at <= self.now) {
            announced.retain(|server| !server.has_dropped());
        }
        announced
    }

    /// Case `rollout`: returns an instance for `member` if it has dropped the app but is still published. It then stays
    /// in DNS while it answers.
    ///
    /// The reason is that a new configuration file reaches the servers one at a time. Suppose that it no longer has a
    /// site, or has it under another name. Without this rule, the servers would leave DNS one by one, and the last with
    /// the old file would get all visitors.
    fn dropped(&self, member: &Member) -> Option<Instance> {
        if member.state == State::Left || !(self.lacks_app)(member, self.name) {
            return None;
        }
        // `shared_set` is what the app's first shared job has published.
        Some(Instance::dropped_by(member, published_for(&member.name, self.shared_set?)?))
    }

    /// Case `rollout-ends`: starts or stops the timer after which the servers that have dropped the app leave DNS. The
    /// drop counts as intended once the timer has run for [`ROLLOUT_TIME`].
    ///
    /// It runs only under two conditions. The configuration has no `nodes` setting, so each server may have a file of
    /// its own. And the servers that still serve the app are more than twice as many as those that have dropped it.
    fn time_drop(&self, servers: &[Instance], memory: &mut Memory) {
        let dropped = servers.iter().filter(|server| server.has_dropped()).count();
        let serving =
            servers.iter().filter(|server| server.may_be_up() && server.member.is_running()).count();

        if !self.config.has_nodes && dropped > 0 && 2 * dropped < serving {
            memory.drop_is_intended_at.get_or_insert(self.now + ROLLOUT_TIME);
        } else {
            memory.drop_is_intended_at = None;
        }
    }

    /// Whether `server` is published, but its long tags do not arrive. It is then probed like a server that cannot start
    /// its checks.
    pub(super) fn needs_probe_for_tags(&self, server: &Instance) -> bool {
        self.policy.verify.is_some()
            && self.assumed_addresses(server).is_some()
            && self.membership.member(&server.node).is_some_and(Member::has_overdue_tags)
    }

    /// Case `missing-tags`: the addresses to assume for a server whose long tags have not arrived, so that its state is
    /// unknown. They are those under which it is published. Returns `None` for any other server.
    pub(super) fn assumed_addresses(&self, server: &Instance) -> Option<Vec<IpAddr>> {
        if server.app != AppState::Unknown
            || self.membership.member(&server.node)?.knowledge() != Knowledge::Partial
        {
            return None;
        }
        published_for(&server.node, self.published.as_deref()?)
    }
}

/// The addresses that `set` has for `node`, or `None` if there are none.
fn published_for(node: &str, set: &[Address]) -> Option<Vec<IpAddr>> {
    let addrs =
        Vec::from_iter(set.iter().filter(|address| *address.node == *node).map(|address| address.addr));
    if addrs.is_empty() { None } else { Some(addrs) }
}
