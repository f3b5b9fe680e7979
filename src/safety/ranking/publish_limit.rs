//! The last part of the choice: of the servers that could be published, only the first `publish_max` are.
//!
//! Those servers have a *place*, and the others are spares. An *incumbent* is a server that is published now. An address
//! is *usable* if the rules would publish it for its server's own sake. It is *broken* if it is in the set only because
//! fewer than `min_up` servers are up.
//!
//! A comment that begins with "Case" names a special case, which `scripts/dev/mutants` tests.

use core::time::Duration;
use std::rc::Rc;

use super::instance::Instance;
use super::steadiness;
use super::verdict::Rank;
use crate::collections::sorted_map::SortedMap;
use crate::encoding::names::names;
use crate::safety::addresses::{Address, contains};
use crate::safety::{Decision, Reason};

/// An app's `publish_max`, `prefer`, `standby`, `copy`, `copy_retention` and `role_command`.
#[derive(Clone, Debug, PartialEq)]
pub struct PublishLimit {
    /// The most servers that are published at a time.
    pub publish_max: usize,
    /// The names of the servers that the operator wants published, the most wanted first.
    pub prefer: Vec<Box<str>>,
    pub standby: Standby,
    /// The data that a standby copies from the primary.
    pub copy: Vec<Box<str>>,
    /// How long a standby keeps what its copies have replaced.
    pub copy_retention: Duration,
    /// The shell command that restarts the application.
    pub role_command: Option<Box<str>>,
}

/// The prefix of a `copy` entry that names a program, which reports the age of the operator's own copy.
pub const AGE_PREFIX: &str = "age:";

/// How the data gets to the read-only standbys.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Copying {
    /// The operator copies the data, and picored knows nothing about it.
    Unknown,
    /// The operator copies the data, and a program reports the age of the copy.
    Watched,
    /// picored makes the copies.
    Made,
}

names! {
    /// Whether other servers than the primary take writes.
    pub enum Standby {
        Writable = "writable",
        ReadOnly = "read-only",
    }
}

/// A server's claim to a place. The fields are compared in this order, and the smallest claim wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence {
    /// The address is broken.
    is_broken: bool,
    /// Case `backup-broken`: the server is broken and not published. Switching to it from another broken one gains nothing.
    is_useless_switch: bool,
    /// The server serves, but has the rank [`Rank::Impaired`].
    is_impaired: bool,
    /// Case `promoted`: the server is not the primary of a site with read-only standbys. On other sites, this is true
    /// for all. So a promoted server comes first, even if `prefer` in this node's file still names the old one.
    is_read_only: bool,
    /// The index in `prefer`. A server that is not listed comes last.
    place_in_prefer: usize,
    /// Case `turn-returns`: false for a server that was the only published one when its turn began. It thus gets its
    /// place back after the turn.
    has_no_kept_place: bool,
    /// The server is not published now.
    is_newcomer: bool,
    /// The lower this number, the longer the server has gone without a failure.
    last_failure: u32,
    node: Rc<str>,
}

impl PublishLimit {
    pub fn new(publish_max: usize, prefer: Vec<Box<str>>) -> Self {
        Self {
            publish_max,
            prefer,
            standby: Standby::Writable,
            copy: Vec::new(),
            copy_retention: Duration::ZERO,
            role_command: None,
        }
    }

    /// The first entry of `prefer`, if only one server is published at a time.
    pub fn named_primary(&self) -> Option<&str> {
        if self.publish_max != 1 {
            return None;
        }
        self.prefer.first().map(|name| &**name)
    }

    /// Moves the surplus servers from the desired set to `decision.spares`, the best first.
    ///
    /// `usable` are the addresses that the rules before min_up would publish.
    pub(super) fn apply(
        &self,
        instances: &[Instance],
        usable: &[Address],
        incumbents: &[Address],
        decision: &mut Decision,
    ) {
        let Some(desired) = &decision.desired else { return };
        // Work out the claim of each address.
        let last_failure = steadiness::order(instances);
        let precedence = |address: &Address| {
            let is_incumbent =
                incumbents.iter().any(|old| old.node == address.node || old.addr == address.addr);
            let is_usable = contains(usable, address.addr);
            // `instances` is sorted by node.
            let server = instances.binary_search_by(|server| server.node.cmp(&address.node)).ok();
            let server = server.map(|index| &instances[index]);
            let is_impaired =
                is_usable && server.is_some_and(|server| server.verdict().rank() == Rank::Impaired);
            Precedence {
                is_broken: !is_usable,
                is_useless_switch: !is_usable && !is_incumbent,
                is_impaired,
                is_read_only: !server.is_some_and(|server| server.is_only_writer),
                has_no_kept_place: server.is_none_or(|server| server.place.is_none()),
                place_in_prefer: self
                    .prefer
                    .iter()
                    .position(|name| **name == *address.node)
                    .unwrap_or(usize::MAX),
                is_newcomer: !is_incumbent,
                last_failure: last_failure(&address.node),
                node: address.node.clone(),
            }
        };

        // Sort the claims. The fallback addresses of the setting `all_down` belong to no server, so they need no place.
        let mut ranked: Vec<_> = desired.iter().filter(|it| !it.node.is_empty()).map(precedence).collect();
        ranked.sort_unstable();
        // A server has one claim for each address, and its best one gives its place. `first` lists the servers in that order.
        let mut first: Vec<Rc<str>> = Vec::new();
        let mut places: SortedMap<Rc<str>, usize> = SortedMap::default();
        for Precedence { node, .. } in ranked {
            if places.get(&node).is_none() {
                places.insert(node.clone(), first.len());
                first.push(node);
            }
        }

        // Only the first `publish_max` servers stay in the desired set.
        first.truncate(self.publish_max);
        let stays = |it: &Address| it.node.is_empty() || first.contains(&it.node);
        let (kept, spares): (Vec<_>, Vec<_>) = desired.iter().cloned().partition(stays);
        decision.desired = Some(kept.into());
        decision.held.retain(|(held, _)| !contains(&spares, held.addr));

        let first: Rc<[Rc<str>]> = first.into();
        // Explain each spare. It is *less steady* if it has failed more recently than all chosen servers. The servers
        // in `prefer` are left out of that comparison, because they were not chosen for their steadiness.
        let unlisted = first.iter().filter(|node| self.prefer.iter().all(|name| **name != ***node));
        let latest = unlisted.map(|node| last_failure(node)).max();
        let explained = |address: Address| {
            let is_less_steady = latest.is_some_and(|latest| last_failure(&address.node) > latest);
            (address, Reason::Spare { first: first.clone(), is_less_steady })
        };
        // Only the usable addresses are listed as spares, in the order of their servers' places.
        let mut in_order: Vec<Vec<Address>> = vec![Vec::new(); places.len()];
        for address in spares.into_iter().filter(|it| contains(usable, it.addr)) {
            if let Some(&place) = places.get(&address.node) {
                in_order[place].push(address);
            }
        }
        let spare_nodes = places.iter().filter(|(_, place)| !in_order[**place].is_empty());
        decision.spare_nodes = spare_nodes.map(|(node, _)| node.clone()).collect();
        decision.spares = in_order.into_iter().flatten().map(explained).collect();
    }
}
