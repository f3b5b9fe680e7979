//! Counts how many of the voters are alive.
//!
//! Until a majority has been stable for the first time, every expected or known node votes. These are the *initial
//! voters*. They include each entry of the setting `join` at which no member is known. Such an entry votes under its
//! address or host name, and counts as missing.

use std::rc::Rc;

use super::name_list::{Names, has, insert, remove, without};
use super::{View, Voter, Voters, Votes};

impl Voters {
    /// Counts the votes. `self.seen` has the nodes that were ever seen alive, and `without` is the difference of two
    /// lists.
    pub(super) fn count(&self, view: &View<'_>) -> Votes {
        let voters = self.voters.clone().unwrap_or_else(|| self.initial_voters(view));
        let missing: Vec<Rc<str>> = without(&voters, &**self.alive).cloned().collect();
        // A handler's very first run waits for the nodes that were never seen. Until that run is done, all initial
        // voters count for this, because an unseen node may have lost its vote before any handler was configured.
        let awaited = if view.first_run_done { voters.clone() } else { self.initial_voters(view) };
        let suspects = view
            .members
            .iter()
            .filter(|member| member.alive && member.suspect && has(&voters, member.name))
            .count();
        // The voter whose name sorts first, if it is missing. It breaks the tie between two halves of the cluster.
        let lowest_missing = missing.first().filter(|&name| voters.first() == Some(name));
        Votes {
            alive: voters.len().saturating_sub(missing.len()),
            suspects,
            voters: voters.len(),
            lacks_own_vote: !has(&voters, view.me),
            // In a pool, some servers are always off.
            never_seen: without(&awaited, &**self.seen).next().filter(|_| !view.is_pool).cloned(),
            // Only a node that was seen counts. An unreached `join` entry is not a node's name, so its place in the
            // order means nothing.
            lowest_name_missing: lowest_missing.is_some_and(|name| has(&self.seen, name)),
            doubles: self.doubles(view, &missing),
            missing,
        }
    }

    /// The missing voters that are only the address of another missing voter.
    ///
    /// The setting `nodes` lists each server with its name and address. Until this node has heard of a server, it
    /// cannot tell that both are the same, so it expects two voters. The result is empty unless all missing voters form
    /// such pairs.
    fn doubles(&self, view: &View<'_>, missing: &[Rc<str>]) -> Vec<Rc<str>> {
        // Start with the missing voters that are not members and were never seen, and then keep only the addresses
        // among them.
        let unknown = without(missing, view.members.iter().map(|member| member.name));
        let mut addresses = Vec::from_iter(unknown.filter(|name| !has(&self.seen, name)).cloned());
        let never_heard_of = addresses.len();

        // An address or a host name from `join` has a port.
        addresses.retain(|name| name.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()));
        // No missing voter was ever heard of, and exactly half of them are addresses. The other half must be their names.
        if never_heard_of == missing.len() && never_heard_of == 2 * addresses.len() {
            addresses
        } else {
            Vec::new()
        }
    }

    /// The voters before the first stable majority: all expected or known nodes, except those that left or were forgotten.
    fn initial_voters(&self, view: &View<'_>) -> Names {
        // A pool remembers many servers that are gone for good. A peer's quorum shows that they are not the larger side of
        // a split, so then only those vote that this node has seen alive.
        let counts = |name: &str| !view.has_acting_peer || has(&self.seen, name);
        let heard_of = view.members.iter().filter(|member| !member.left && counts(member.name));
        let mut names = Rc::new(heard_of.map(|member| member.name.clone()).collect());
        let expected = view.expected.iter().map(|name| &**name).filter(|name| counts(name));
        for name in expected.chain([view.me]) {
            insert(&mut names, name, None);
        }
        for name in self.dropped.iter() {
            remove(&mut names, name);
        }

        // The live members that are not listed may all have joined during the split, and must not outvote its larger side.
        if self.may_have_joined_a_minority(view) {
            let is_listed = |name: &str| view.expected.iter().any(|expected| **expected == *name);
            // A suspect keeps its vote, because it may be on the larger side.
            let unsuspected = view.members.iter().filter(|member| member.alive && !member.suspect);
            for member in unsuspected.filter(|member| !is_listed(member.name)) {
                remove(&mut names, member.name);
            }
        }
        names
    }

    /// Whether this node may have joined the smaller side of a split pool: members had failed before it came, and no peer
    /// has a quorum.
    fn may_have_joined_a_minority(&self, view: &View<'_>) -> bool {
        let was_missed = |member: &Voter<'_>| !member.left && !has(&self.seen, member.name);
        view.is_pool && !view.has_acting_peer && view.members.iter().any(was_missed)
    }
}
