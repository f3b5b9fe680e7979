//! The backup rule: of the servers that could be published, only the first `publish_max` are.

use std::rc::Rc;

use super::addresses::{Address, contains};
use super::{Decision, Reason, steadiness};
use crate::view::{Instance, Rank};

/// An app's `publish_max` and `prefer`.
#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    pub publish_max: usize,
    pub prefer: Vec<Box<str>>,
}

impl Backup {
    /// Moves the surplus servers from the desired set to `decision.backups`, the best first.
    ///
    /// `usable` are the addresses that the rules before min_up would publish. Their servers come first, the well
    /// before the impaired. Ties are broken by `prefer`, then in favour of the `incumbents`,
    /// then by steadiness, then by name.
    pub(super) fn limit(
        &self,
        instances: &[Instance],
        usable: &[Address],
        incumbents: &[Address],
        decision: &mut Decision,
    ) {
        let Some(desired) = &decision.desired else { return };
        let last_failure = steadiness::order(instances);
        let rank = |it: &Address| {
            let place = self.prefer.iter().position(|name| **name == *it.node).unwrap_or(usize::MAX);
            let is_incumbent = incumbents.iter().any(|old| old.node == it.node || old.addr == it.addr);
            let is_usable = contains(usable, it.addr);
            // A switch between two broken servers helps nobody.
            let is_useless_switch = !is_usable && !is_incumbent;
            let rank = instances
                .iter()
                .find(|instance| instance.node == it.node)
                .map(|instance| instance.verdict().rank());
            let is_impaired = is_usable && rank == Some(Rank::Impaired);
            (
                !is_usable,
                is_useless_switch,
                is_impaired,
                place,
                !is_incumbent,
                last_failure(&it.node),
                it.node.clone(),
            )
        };
        // Fallback addresses belong to no server.
        let mut ranked: Vec<_> = desired.iter().filter(|it| !it.node.is_empty()).map(rank).collect();
        ranked.sort_unstable();
        let mut first: Vec<Rc<str>> = Vec::new();
        for (.., node) in ranked {
            if !first.contains(&node) {
                first.push(node);
            }
        }
        let surplus = first.split_off(self.publish_max.min(first.len()));
        let stays = |it: &Address| it.node.is_empty() || first.contains(&it.node);
        let (kept, backups): (Vec<_>, Vec<_>) = desired.iter().cloned().partition(stays);
        decision.desired = Some(kept.into());
        decision.held.retain(|(held, _)| !contains(&backups, held.addr));
        let first: Rc<[Rc<str>]> = first.into();
        let unlisted = first.iter().filter(|node| self.prefer.iter().all(|name| **name != ***node));
        let latest = unlisted.map(|node| last_failure(node)).max();
        let explained = |address: Address| {
            let is_less_steady = latest.is_some_and(|latest| last_failure(&address.node) > latest);
            (address, Reason::Backup { first: first.clone(), is_less_steady })
        };
        let in_order = surplus.iter().flat_map(|node| backups.iter().filter(move |it| it.node == *node));
        decision.backups = in_order.filter(|it| contains(usable, it.addr)).cloned().map(explained).collect();
    }
}
