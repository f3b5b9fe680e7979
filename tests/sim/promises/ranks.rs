//! Repair, for servers that still answer: DNS keeps no server for longer than [`REPAIR`] while it leaves out a clearly better one.

use std::collections::BTreeMap;
use std::time::Duration;

use picored::time::Instant;

use super::limits::{Obstacle, REPAIR, SUSPICION_MAX};
use super::obstacles::{Deadline, first_obstacle};
use super::repair::awaits_standby;
use crate::engine::event_loop::TRY_TIMEOUT;
use crate::engine::load::PROOF_TIME;
use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Node};
use crate::engine::world::World;
use crate::mixes::playback::{Playback, places};
use crate::secs;

/// A server that has a fault this soon after a release, or no quorum this shortly before it, may have been out for it.
const AWAY_MARGIN: Duration = secs(30);
/// How long a server's checks may take to notice that its fault is over.
const RECOVERY_MAX: Duration = secs(120);
/// How long a server may take to find that its peers cannot reach it.
const LEARNING_MAX: Duration = secs(60);
/// How long a server may take to move once its host name has its new address.
const FOLLOWING_MAX: Duration = secs(60);

/// What visitors get there. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quality {
    Well,
    Impaired,
    Errors,
    Nothing,
}

pub struct Ranks {
    /// When each server was last well, and last not.
    well_at: Vec<Instant>,
    faulty_at: Vec<Option<Instant>>,
    /// Whether each server has ever been in DNS.
    was_published: Vec<bool>,
    /// When the servers last had no quorum.
    split_at: Option<Instant>,
    has_missed_release: bool,
    in_turn: Option<usize>,
    /// By the server that is left out, and the worse one that stays, if there is one.
    wrongs: BTreeMap<(usize, Option<usize>), Deadline>,
    /// For how many seconds the server without its address has been able to learn of that from a peer.
    learning_secs: u64,
    is_lost_address_out: bool,
    /// When the server with a host name must have found its new address.
    following: Option<Deadline>,
}

impl Ranks {
    pub fn new(world: &World) -> Self {
        let servers = world.nodes.len();
        let (well_at, faulty_at) = (vec![world.now; servers], vec![None; servers]);
        Self {
            well_at,
            faulty_at,
            was_published: vec![false; servers],
            split_at: None,
            has_missed_release: false,
            in_turn: None,
            wrongs: BTreeMap::new(),
            learning_secs: 0,
            is_lost_address_out: false,
            following: None,
        }
    }

    /// DNS must not leave out a server while it keeps a clearly worse one, nor a well one while a place is free.
    pub fn look(&mut self, world: &World, plot: &Playback) {
        self.note_qualities(world, plot);
        self.look_at_lost_address(world, plot);
        self.look_at_changing_address(world);
        let mut before = std::mem::take(&mut self.wrongs);
        let (inside, outside): (Vec<&Node>, Vec<&Node>) =
            world.nodes.iter().partition(|node| is_in(world, node));

        for out in outside {
            let own = quality(world, out);
            let worse = inside.iter().filter(|kept| quality(world, kept) > own).map(|kept| Some(*kept));
            let has_room = own == Quality::Well && inside.len() < places(world);

            for kept in worse.chain(has_room.then_some(None)) {
                let key = (out.index, kept.map(|kept| kept.index));
                let mut deadline = before.remove(&key).unwrap_or(Deadline::new(world.now, REPAIR));
                let is_late = deadline.has_passed(world.now, self.obstacle(world, plot, out, kept));
                let what = || format!("server {} is {own:?}, and still left out for {:?}", key.0, key.1);
                assert!(!is_late, "{}", world.blame(&what()));
                self.wrongs.insert(key, deadline);
            }
        }
    }

    /// An address that has left DNS must not return while it is a stranger's.
    fn look_at_lost_address(&mut self, world: &World, plot: &Playback) {
        let Some(lost) = plot.without_address.map(|server| &world.nodes[server]) else { return };
        let has_peer = lost.is_running() && world.nodes.iter().any(|other| is_heard(plot, other));
        self.learning_secs += u64::from(has_peer);
        let facts = [(Obstacle::NobodyToTest, secs(self.learning_secs) < LEARNING_MAX)];

        let has_returned = self.is_lost_address_out && is_in(world, lost);
        self.is_lost_address_out = !is_in(world, lost);
        assert!(
            !has_returned || first_obstacle("returns of a lost address", &facts).is_some(),
            "{}",
            world.blame("the lost address is back in DNS")
        );
    }

    /// A server must follow its host name.
    fn look_at_changing_address(&mut self, world: &World) {
        let Some(node) = world.nodes.iter().find(|node| node.is_behind_its_line()) else {
            self.following = None;
            return;
        };
        if !node.is_running() || world.net.is_cut(node.index, INTERNET) {
            self.following = None;
            return;
        }
        let is_outdated = node.line.as_ref().is_some_and(|line| !line.is_name_current(world.now));
        let obstacle = first_obstacle("seconds at an old address", &[(Obstacle::OutdatedName, is_outdated)]);
        let deadline = self.following.get_or_insert(Deadline::new(world.now, FOLLOWING_MAX));
        let is_late = deadline.has_passed(world.now, obstacle);
        assert!(!is_late, "{}", world.blame("the server stays at its old address"));
    }

    /// What lets DNS leave out a server for a worse one, or for none.
    fn obstacle(&self, world: &World, plot: &Playback, out: &Node, kept: Option<&Node>) -> Option<Obstacle> {
        let is_behind = plot.behind.is_some_and(|(server, _)| server == out.index);
        let is_old = (self.has_missed_release && is_behind) || is_new_with_another_site(world, plot, out);
        let at_worst = quality(world, out).max(if is_old || out.was_impaired() {
            Quality::Impaired
        } else {
            Quality::Well
        });
        // A free place is only for a well server.
        let seems_no_better = at_worst >= kept.map_or(Quality::Impaired, |kept| quality(world, kept));

        // A new address is published only once the site has answered there.
        let is_new = has_moved(out) || (plot.newcomer == Some(out.index) && !self.was_published[out.index]);

        let has_errors = quality(world, out) == Quality::Errors;
        let is_unproven =
            seems_no_better || kept.is_some_and(|kept| self.at_best(world, plot, kept) <= at_worst);
        let has_no_place =
            at_worst >= Quality::Errors && kept.is_some_and(|kept| stays_beside_errors(world, plot, kept));

        let facts = [
            (Obstacle::NoQuorum, !can_act(world)),
            (Obstacle::FewToConfirm, is_new_half(world)),
            (Obstacle::Unheard, !is_heard(plot, out)),
            (Obstacle::Maintenance, self.in_turn == Some(out.index)),
            (Obstacle::OldCopy, is_old && seems_no_better),
            (Obstacle::NewAddress, (is_new && has_errors) || is_too_slow_at_new_address(out)),
            (Obstacle::SlowAfterHang, out.may_seem_to_hang(world.now)),
            (Obstacle::Unproven, is_unproven),
            (Obstacle::NoPlace, has_no_place),
            (Obstacle::BootedPrimary, awaits_standby(world, out)),
        ];
        first_obstacle("seconds in which a better server is left out", &facts)
    }

    fn note_qualities(&mut self, world: &World, plot: &Playback) {
        for node in &world.nodes {
            self.was_published[node.index] |= is_in(world, node);
            if quality(world, node) == Quality::Well {
                self.well_at[node.index] = world.now;
            }
            if quality(world, node) != Quality::Well || !is_heard(plot, node) {
                self.faulty_at[node.index] = Some(world.now);
            }
        }

        // When the cut of a pair heals, each may find the other serving before they gossip, and loses its quorum.
        if !can_act(world)
            || (plot.apart.is_some() && world.nodes.iter().filter(|node| has_joined(plot, node)).count() == 2)
        {
            self.split_at = Some(world.now);
        }

        // A turn lasts until the server passes its checks.
        let is_checking = |server: &usize| {
            let node = &world.nodes[*server];
            (self.faulty_at[*server].is_some() || node.lacks_text)
                && !is_in(world, node)
                && (!node.is_running() || node.is_logged_as_withdrawn())
        };
        self.in_turn = plot.in_turn.or(self.in_turn.filter(is_checking));

        if let Some((server, at)) = plot.behind {
            // The others announce a release only when they pass their checks and are heard.
            let is_faulty = |server: usize| self.faulty_at[server] == Some(world.now);
            let is_news = world.now < at + AWAY_MARGIN
                || (0..world.nodes.len()).any(|other| other != server && is_faulty(other));
            let node = &world.nodes[server];
            let is_away = self.faulty_at[server].is_some_and(|at| {
                world.now < at + RECOVERY_MAX || node.was_impaired() || !is_in(world, node)
            });
            let was_split = self.split_at.is_some_and(|at| world.now < at + AWAY_MARGIN);
            self.has_missed_release |= is_news && (is_away || was_split);
        }
    }

    fn at_best(&self, world: &World, plot: &Playback, node: &Node) -> Quality {
        match quality(world, node) {
            _ if may_be_slow(world, plot, node) => Quality::Impaired,
            Quality::Impaired if !is_heard(plot, node) => Quality::Well,
            Quality::Impaired if world.now < self.well_at[node.index] + PROOF_TIME => Quality::Well,
            quality => quality,
        }
    }
}

pub fn quality(world: &World, node: &Node) -> Quality {
    match node.health[0] {
        _ if !node.powered || world.cut_off.contains(&node.index) => Quality::Nothing,
        Health::Down | Health::Hang => Quality::Nothing,
        Health::Wrong => Quality::Errors,
        Health::Up if node.is_impaired() => Quality::Impaired,
        Health::Up => Quality::Well,
    }
}

/// Other servers cannot tell a hang from a slow answer, or from a fault of their own, without a well server to compare.
fn may_be_slow(world: &World, plot: &Playback, node: &Node) -> bool {
    let hangs_unheard = node.powered && node.health[0] == Health::Hang && !is_heard(plot, node);
    hangs_unheard
        && is_in(world, node)
        && world.nodes.iter().all(|other| quality(world, other) != Quality::Well)
}

/// The cases `outage-split` and `excluded-stays`, when `publish_max` leaves no place for a server that gives errors.
fn stays_beside_errors(world: &World, plot: &Playback, node: &Node) -> bool {
    let heard = world.nodes.iter().filter(|other| is_heard(plot, other)).count();
    let may_be_beyond_split = !is_heard(plot, node) && 2 * heard == world.nodes.len();
    (may_be_beyond_split || is_in_maintenance(plot, node)) && world.records("web").len() >= places(world)
}

/// A turn that ends with failing checks lasts until the operator's `maint off`.
pub fn is_in_maintenance(plot: &Playback, node: &Node) -> bool {
    plot.awaits_maint_off(node.index) && node.is_logged_as_withdrawn()
}

fn has_moved(node: &Node) -> bool {
    node.line.is_some() && node.addresses.first() != Some(&node.public_ip())
}

/// The probe that would prove the address times out.
pub fn is_too_slow_at_new_address(node: &Node) -> bool {
    has_moved(node) && node.slowness >= TRY_TIMEOUT
}

pub fn is_in(world: &World, node: &Node) -> bool {
    world.outside.records("web").contains(&node.announced_ip())
}

pub fn is_heard(plot: &Playback, node: &Node) -> bool {
    node.is_running()
        && plot.apart != Some(node.index)
        && !node.is_behind_its_line()
        && has_joined(plot, node)
}

/// Nobody can know of a pool's new server before it has reached another one.
pub fn has_joined(plot: &Playback, node: &Node) -> bool {
    plot.newcomer != Some(node.index) || !node.joined.is_empty()
}

/// A pool admits a new server only if it shows the same site as another. Nothing tells whether a different one is newer.
pub fn is_new_with_another_site(world: &World, plot: &Playback, node: &Node) -> bool {
    let shows_site = |other: &&Node| is_heard(plot, other) && other.health[0] == Health::Up;
    let mut others = world.nodes.iter().filter(|other| other.index != node.index).filter(shows_site);
    plot.newcomer == Some(node.index)
        && plot.behind.is_some()
        && others.all(|other| other.site_version != node.site_version)
}

/// Whether the manual promises some side a quorum.
pub fn can_act(world: &World) -> bool {
    world.watch.contacts.sides.iter().any(|side| world.watch.contacts.has_quorum(world, side))
}

/// Whether exactly half of more than two servers have just been left alone.
fn is_new_half(world: &World) -> bool {
    let contacts = &world.watch.contacts;
    let is_half = contacts.sides.iter().any(|side| side.members.len() > 1 && contacts.is_half(side));
    is_half && world.now < contacts.changed_at + SUSPICION_MAX
}
