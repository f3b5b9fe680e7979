//! Push/pull: two nodes send each other their whole member list, the *table*, over TCP. This file decides when.
//!
//! Gossip may lose messages, so each node does that regularly with a random member. It also does so when it notices that it
//! has missed something, and to join a cluster.
//!
//! - `cause`: why an exchange was started
//! - `encode`: the table that we send
//! - `merge`: applies the peer's table to ours
//! - `failed`: what we learn from the peer's entries for failed members
//! - `outcome`: reports the result of an exchange that we have started
//! - `long_tags`: the tags that are too long for gossip, and travel only here

mod cause;
mod encode;
mod failed;
mod long_tags;
mod merge;
mod outcome;

use core::net::SocketAddr;
use core::time::Duration;

use super::rate_limit::ask_now;
use super::{Membership, State};
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::{Claim, Ping};
pub(super) use cause::{Exchange, SyncCause};

/// The latest time after the start for the first periodic push/pull. It comes at a random time between a quarter of
/// this and all of it, so after 5 to 20 s.
const FIRST_PUSH_PULL: Duration = Duration::from_secs(20);

/// The number of members from which a table is too large to gossip without need. A smaller one fits into two or three
/// packets.
const LARGE_TABLE: usize = 16;

/// When the next push/pull is due, and when the rate-limited ones last began.
pub(super) struct SyncSchedule {
    /// The time of the next periodic push/pull.
    pub next_at: Instant,
    /// No periodic push/pull has been started yet.
    is_first: bool,
    /// When [`Membership::sync_about_unknown_dead`] last started a push/pull.
    unknown_dead_at: Option<Instant>,
    /// When [`Membership::sync_if_pinged_alone`] last started a push/pull.
    pinged_alone_at: Option<Instant>,
    /// Set while a node that knew no running peer merges a large table. Its alive entries are not gossiped.
    pub is_merging_first_table: bool,
}

impl SyncSchedule {
    pub fn new(now: Instant, interval: Duration, rng: &mut Rng) -> Self {
        let first = FIRST_PUSH_PULL.min(interval);
        let next_at = now + first / 4 + rng.duration_below(first * 3 / 4);
        Self {
            next_at,
            is_first: true,
            unknown_dead_at: None,
            pinged_alone_at: None,
            is_merging_first_table: false,
        }
    }
}

impl Membership {
    /// Starts a push/pull with a random member and schedules the next one.
    pub(super) fn periodic_push_pull(&mut self, now: Instant) {
        let interval = push_pull_scale(self.config.timing.push_pull_interval, self.estimated_members(now));
        // The pause between the first and the second push/pull is random too. That spreads out nodes that started
        // together.
        let pause = if self.sync.is_first { self.rng.duration_below(interval) } else { interval };
        self.sync.is_first = false;
        self.sync.next_at = now + pause;
        let me = &self.config.node;
        let picked = self.table.pick(&mut self.rng, 1, &|m| m.state == State::Alive && m.name != *me);
        if let Some(to) = picked.first().map(|m| m.addr) {
            self.sync_with(now, to);
        }
    }

    /// Starts a push/pull with `peer`, unless one is under way.
    pub fn request_sync(&mut self, now: Instant, peer: SocketAddr) {
        self.begin_input(now);
        self.sync_with(now, peer);
        self.finish_input(now);
    }

    /// Starts a push/pull with a member whose tags may be out of date here.
    pub fn request_table(&mut self, now: Instant, node: &str) {
        self.begin_input(now);
        self.ask_for_table(now, node);
        self.finish_input(now);
    }

    /// Starts a rate-limited push/pull with a member that answers pings, but whose alive message we have missed. That
    /// message may deny a suspicion, or announce a new address after a restart.
    pub(super) fn ask_for_table(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        // `ask_now` is the rate limit. It returns whether enough time has passed, and then records the new request.
        if ask_now(&mut member.asked_at, now) {
            let addr = member.addr;
            self.sync_with(now, addr);
        }
    }

    /// Fetches the sender's table when an unknown member is declared dead. That member was already failing when we joined,
    /// and its address may still be published.
    pub(super) fn sync_about_unknown_dead(&mut self, now: Instant, claim: &Claim<'_>) {
        // `claim` says that `node` is dead according to `from`. A member that leaves says so about itself.
        let has_left_on_purpose = claim.from == claim.node;
        if has_left_on_purpose || self.is_forgotten(now, claim.node) || self.leaving.is_some() {
            return;
        }
        let Some(sender) = self.table.get(claim.from) else { return };
        let is_running_peer = sender.state.is_running() && sender.name != self.config.node;
        if is_running_peer && ask_now(&mut self.sync.unknown_dead_at, now) {
            self.sync_with(now, sender.addr);
        }
    }

    /// Fetches the sender's table when a node that knows no members is pinged. Such a node restarted before its peers
    /// noticed, so they gossip nothing to it, and it may have no join targets. The request goes to the IP address that
    /// the packet came from, and never to one that the ping merely names.
    pub(super) fn sync_if_pinged_alone(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        let is_alone = self.members().len() <= 1;
        if is_alone && *ping.source.node != *self.config.node && ask_now(&mut self.sync.pinged_alone_at, now)
        {
            let port = if ping.source.port == 0 { from.port() } else { ping.source.port };
            self.sync_with(now, SocketAddr::new(from.ip(), port));
        }
    }
}

/// Lengthens the interval in a large cluster: twice as long for 33 to 64 members, three times for 65 to 128, and so on
/// (memberlist's pushPullScale).
fn push_pull_scale(interval: Duration, members: usize) -> Duration {
    const SCALE_FROM: usize = 32;
    interval * (members.max(SCALE_FROM).next_power_of_two().ilog2() - SCALE_FROM.ilog2() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn the_push_pull_interval_matches_memberlist() {
        let tables: Value =
            serde_json::from_str(include_str!("../../../tests/vectors/tables.json")).expect("vector is JSON");
        for row in tables["push_pull_scale"].as_array().expect("a list") {
            let n = row["n"].as_u64().expect("a number") as usize;
            for base in [15, 30, 60] {
                let expected = row[format!("base_{base}s_ns")].as_u64().expect("nanoseconds");
                let scaled = push_pull_scale(Duration::from_secs(base), n);
                assert_eq!(scaled, Duration::from_nanos(expected), "n {n}");
            }
        }
    }
}
