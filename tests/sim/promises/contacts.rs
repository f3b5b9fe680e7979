//! Which servers can gossip with each other, since when, and which of them the manual promises a quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use picored::time::Instant;

use super::limits::{LOSS_HEAVY, NOTICED, VOTE_LOST, VOTE_REGAINED};
use crate::engine::node::Node;
use crate::engine::world::World;
use crate::secs;

#[derive(Default)]
pub struct Contacts {
    /// What the links depend on. They are worked out only when this changes.
    circumstances: ((u64, usize), Vec<(bool, u32)>),
    /// By the indices of both ends. A server's link to itself is up while it is awake.
    links: Vec<Vec<Link>>,
    pub sides: Vec<Side>,
    pub changed_at: Instant,
    /// Whether all servers had been together for a while before the last change.
    pub was_calm_before: bool,
    votes: Vec<Vote>,
    counted_at: Instant,
}

#[derive(Clone, Copy, Default)]
pub struct Link {
    pub is_up: bool,
    pub since: Instant,
    /// Since when the first server has had a path to the other's web port.
    pub has_path_since: Option<Instant>,
}

/// Some servers, and all that each of them gossips with directly. The latter include the former.
pub struct Side {
    pub heads: Vec<usize>,
    pub members: Vec<usize>,
}

/// The judges do not follow each node's list of voters. While it may be changing, they assume the worst.
#[derive(Clone, Copy, PartialEq)]
enum Vote {
    Sure,
    Doubtful,
    Lost,
}

impl Side {
    pub fn has(&self, server: usize) -> bool {
        self.members.binary_search(&server).is_ok()
    }
}

impl Contacts {
    /// A server that was added since the last look has no links yet.
    pub fn link(&self, a: usize, b: usize) -> Link {
        self.links.get(a).and_then(|links| links.get(b)).copied().unwrap_or_default()
    }

    pub fn are_all_together(&self) -> bool {
        matches!(&self.sides[..], [side] if side.members.len() == self.links.len())
    }

    pub fn update(&mut self, world: &World) {
        let processes = world.nodes.iter().map(|node| (is_present(node), node.life));
        let circumstances = ((world.net.changes, world.net.firewalls.len()), Vec::from_iter(processes));
        if circumstances != self.circumstances {
            self.add_new_servers(world);
            self.update_links(world, &circumstances.1);
            self.circumstances = circumstances;
        }
        if world.now.since(self.counted_at) >= secs(5) {
            self.update_votes(world);
            self.counted_at = world.now;
        }
    }

    fn add_new_servers(&mut self, world: &World) {
        let count = world.nodes.len();
        let listed = if self.votes.is_empty() { world.settings.listed.unwrap_or(count) } else { 0 };
        self.votes.resize(self.votes.len().max(listed), Vote::Sure);
        self.votes.resize(count, Vote::Lost);
        self.links.resize(count, Vec::new());
        self.links.iter_mut().for_each(|links| links.resize(count, Link::default()));
    }

    fn update_links(&mut self, world: &World, processes: &[(bool, u32)]) {
        let World { now, net, nodes, .. } = world;
        let was_calm = self.are_all_together() && now.since(self.changed_at) >= NOTICED;
        let has_restarted =
            Vec::from_iter(nodes.iter().map(|node| {
                self.circumstances.1.get(node.index).is_some_and(|(_, life)| *life != node.life)
            }));

        let mut sides = BTreeMap::<Vec<usize>, Vec<usize>>::new();
        let mut has_changed = false;
        for (a, links) in self.links.iter_mut().enumerate() {
            for (b, link) in links.iter_mut().enumerate() {
                let is_open = a == b || !(net.is_shut(a, b) || net.is_shut(b, a));
                let is_up = processes[a].0 && processes[b].0 && is_open;
                if is_up != link.is_up || (is_up && (has_restarted[a] || has_restarted[b])) {
                    (link.is_up, link.since, has_changed) = (is_up, *now, true);
                }
                let has_path = world.has_path(&nodes[a], &nodes[b]);
                link.has_path_since = link.has_path_since.or(Some(*now)).filter(|_| has_path);
            }
            if processes[a].0 {
                sides.entry((0..links.len()).filter(|&b| links[b].is_up).collect()).or_default().push(a);
            }
        }
        self.sides = sides.into_iter().map(|(members, heads)| Side { heads, members }).collect();
        if has_changed {
            (self.changed_at, self.was_calm_before) = (*now, was_calm);
        }

        // A node without its state file counts all servers that it knows of.
        let has_forgotten =
            |node: &Node| has_restarted[node.index] && node.lost_state_at == Some(node.started);
        let forgets = nodes.iter().any(has_forgotten);
        for node in nodes {
            let is_back = self.links[node.index].iter().filter(|link| link.is_up).count() > 1;
            let vote = &mut self.votes[node.index];
            if (*vote == Vote::Lost && (is_back || forgets)) || (*vote == Vote::Sure && node.has_left) {
                *vote = Vote::Doubtful;
            }
        }
    }

    fn update_votes(&mut self, world: &World) {
        if self.are_all_together() && self.votes.iter().all(|vote| *vote == Vote::Sure) {
            return;
        }
        let sure = self.votes.iter().filter(|vote| **vote == Vote::Sure).count();
        let is_stable = world.now.since(self.changed_at.max(world.disturbed_at)) >= NOTICED
            && world.net.link.loss < LOSS_HEAVY;
        let mut votes = self.votes.clone();

        for side in self.sides.iter().filter(|side| 2 * side.members.len() > sure) {
            let (present, absent) = self.count_votes(side);
            let is_closed = side.heads == side.members;
            let has_majority = is_closed && (present > absent || absent == 0);

            for (server, vote) in votes.iter_mut().enumerate() {
                let times = side.heads.iter().map(|&head| world.now.since(self.links[head][server].since));
                let (shortest, longest) = (times.clone().min(), times.max());
                if side.has(server) {
                    if has_majority && shortest >= Some(VOTE_REGAINED) {
                        *vote = Vote::Sure;
                    }
                } else if has_majority && is_stable {
                    *vote = Vote::Lost;
                } else if *vote == Vote::Sure && longest >= Some(VOTE_LOST) {
                    *vote = Vote::Doubtful;
                }
            }
        }
        self.votes = votes;
    }

    /// The votes that the side surely has, and those that it may lack.
    fn count_votes(&self, side: &Side) -> (usize, usize) {
        let present = side.members.iter().filter(|&&server| self.votes[server] == Vote::Sure).count();
        (present, self.missing_voters(side).count())
    }

    fn missing_voters(&self, side: &Side) -> impl Iterator<Item = usize> {
        (0..self.votes.len()).filter(|&server| self.votes[server] != Vote::Lost && !side.has(server))
    }

    pub fn is_half(&self, side: &Side) -> bool {
        let (present, absent) = self.count_votes(side);
        present == absent && absent > 0
    }

    /// Whether the manual promises the side a quorum: it has more than half of the votes, or half of them while a witness
    /// answers and the missing servers' sites do not.
    pub fn has_quorum(&self, world: &World, side: &Side) -> bool {
        let (present, absent) = self.count_votes(side);
        if !world.settings.quorum || present > absent || absent == 0 {
            return true;
        }
        let members = || side.members.iter().map(|&member| &world.nodes[member]);
        let answers = |server: usize| {
            let server = &world.nodes[server];
            server.powered && !server.suspended && members().any(|member| world.has_path(member, server))
        };
        present == absent && self.reaches_witness(world, side) && !self.missing_voters(side).any(answers)
    }

    pub fn reaches_witness(&self, world: &World, side: &Side) -> bool {
        let witnesses = (0..world.settings.witnesses).filter(|witness| !world.witness_off.contains(witness));
        witnesses.count() >= world.settings.witness_min
            && side.members.iter().all(|&member| world.is_online(&world.nodes[member]))
    }

    /// How long ago the server has last lost contact with one that `counts`.
    pub fn last_loss(&self, world: &World, server: usize, counts: impl Fn(&Node) -> bool) -> Duration {
        let losses =
            self.links[server].iter().zip(&world.nodes).filter(|(link, other)| !link.is_up && counts(other));
        world.now.since(losses.map(|(link, _)| link.since).max().unwrap_or_default())
    }
}

/// A server that has lost its address is heard, but its peers cannot reach it. They count it as failed.
fn is_present(node: &Node) -> bool {
    node.is_awake() && !node.no_uplink && node.no_route.is_empty() && node.stale_addr.is_none()
}
