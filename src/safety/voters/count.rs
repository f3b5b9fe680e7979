//! Counts how many of the voters are alive.
//!
//! Until a majority has been stable for the first time, every expected or known node votes. That includes each `join` entry
//! that leads to no known member, under its address or host name. Such an entry counts as missing.

use core::net::SocketAddr;
use std::rc::Rc;

use super::name_list::{Names, has, insert, remove, without};
use super::{View, Voters, Votes};

impl Voters {
    pub(super) fn count(&self, view: &View<'_>) -> Votes {
        let voters = self.voters.clone().unwrap_or_else(|| self.initial_voters(view));
        let missing: Vec<Rc<str>> = without(&voters, &**self.alive).cloned().collect();
        // Before the first run, `never_seen` covers all expected nodes, and not only the voters. An unseen node may have
        // lost its vote before the first handler was configured, and the first run must still wait for it.
        let awaited = if view.first_run_done { voters.clone() } else { self.initial_voters(view) };
        let suspects = view
            .members
            .iter()
            .filter(|member| member.alive && member.suspect && has(&voters, member.name))
            .count();
        let lowest_missing = missing.first().filter(|&name| voters.first() == Some(name));
        Votes {
            alive: voters.len().saturating_sub(missing.len()),
            suspects,
            voters: voters.len(),
            never_seen: without(&awaited, &**self.seen).next().cloned(),
            // An unreached `join` entry is not a node name, so its sort position means nothing.
            lowest_name_missing: lowest_missing.is_some_and(|name| has(&self.seen, name)),
            doubles: self.doubles(view, &missing),
            missing,
        }
    }

    /// Computes [`Votes::doubles`]. With `nodes`, each server that this node has never heard of is expected both by its
    /// name and by its address. The result is empty unless all missing voters form such pairs.
    fn doubles(&self, view: &View<'_>, missing: &[Rc<str>]) -> Vec<Rc<str>> {
        let unknown = without(missing, view.members.iter().map(|member| member.name));
        let mut addresses = Vec::from_iter(unknown.filter(|name| !has(&self.seen, name)).cloned());
        let count = addresses.len();

        addresses.retain(|name| name.parse::<SocketAddr>().is_ok());
        // No missing voter was ever heard of, and exactly half of them are addresses. The other half must be their names.
        if count == missing.len() && count == 2 * addresses.len() { addresses } else { Vec::new() }
    }

    /// The voters before the first stable majority: all expected or known nodes, except those that left or were forgotten.
    fn initial_voters(&self, view: &View<'_>) -> Names {
        let heard_of = view.members.iter().filter(|member| !member.left).map(|member| member.name.clone());
        let mut names = Rc::new(heard_of.collect());
        let expected = view.expected.iter().map(|name| &**name);
        for name in expected.chain([view.me]) {
            insert(&mut names, name, None);
        }
        for name in self.dropped.iter() {
            remove(&mut names, name);
        }
        names
    }
}
