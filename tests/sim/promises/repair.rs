//! Repair: an address that visitors cannot reach leaves DNS within [`REPAIR`], if a server that works could replace it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use picored::time::Instant;

use super::contacts::Side;
use super::limits::{
    GRACE, HEAVY_LOSS_DELAY, LONG_SPLIT, LOSS_HEAVY, MINORITY_WAIT, Obstacle, PING_INTERVAL_MAX,
    REMOVAL_WINDOW, REPAIR, STANDBY_AWAITED, SUSPICION_MAX,
};
use super::obstacles::{Deadline, count};
use crate::engine::load::PROOF_TIME;
use crate::engine::node::{Health, Node, Running};
use crate::engine::outside::Write;
use crate::engine::settings::Protocol;
use crate::engine::world::World;
use crate::{mins, secs};

/// By the index of the app.
pub type DeadAddresses = BTreeMap<(usize, IpAddr), DeadAddress>;

pub struct DeadAddress {
    since: Instant,
    /// Each server that could remove the address has its own.
    deadlines: BTreeMap<usize, Deadline>,
}

/// A dead address, and a side that might remove it.
struct Case<'a> {
    world: &'a World,
    app: usize,
    addr: IpAddr,
    dead_since: Instant,
    side: &'a Side,
}

pub fn look(world: &mut World) {
    let mut before = std::mem::take(&mut world.watch.dead_addresses);

    for app in 0..world.settings.apps.len() {
        for addr in dead_addresses(world, app) {
            let new = || DeadAddress { since: world.now, deadlines: BTreeMap::new() };
            let mut address = before.remove(&(app, addr)).unwrap_or_else(new);
            if let Some(late) = late_server(world, app, addr, &mut address) {
                let why = world.ask(late, r#"{"cmd":"why"}"#);
                let (since, name) = (address.since, &world.nodes[late].name);
                let what =
                    format!("{addr} is dead in DNS since {since:?}, and {name} has no obstacle\n  {why}");
                panic!("{}", world.blame(&what));
            }
            world.watch.dead_addresses.insert((app, addr), address);
        }
    }
}

/// Another run may put a removed address back before the next look.
pub fn forget_removed(world: &mut World, write: &Write) {
    let app = world.app_index(&write.app);
    world.watch.dead_addresses.retain(|(of, addr), _| *of != app || write.addrs.contains(addr));
}

fn dead_addresses(world: &World, app: usize) -> Vec<IpAddr> {
    let is_alive = |addr: IpAddr| {
        world.settings.fallback().contains(&addr)
            || world.owner_of(addr).is_some_and(|owner| world.serves_visitors(owner, app))
    };
    world.outside.records(&world.settings.apps[app]).iter().copied().filter(|addr| !is_alive(*addr)).collect()
}

/// Returns a server whose deadline for the address has passed. The tally gets the obstacle of the server that came furthest.
fn late_server(world: &World, app: usize, addr: IpAddr, address: &mut DeadAddress) -> Option<usize> {
    let mut before = std::mem::take(&mut address.deadlines);
    let (mut obstacles, mut late) = (Vec::new(), None);

    for side in &world.watch.contacts.sides {
        let case = Case { world, app, addr, dead_since: address.since, side };
        let servers = side.heads.iter().map(|&head| &world.nodes[head]);
        let mut of_side = None;

        for server in servers.filter(|server| world.serves_visitors(server, app)) {
            let obstacle =
                of_side.get_or_insert_with(|| case.obstacle_of_side()).or_else(|| case.obstacle_of(server));
            let mut deadline = before.remove(&server.index).unwrap_or(Deadline::new(world.now, REPAIR));
            if deadline.has_passed(world.now, obstacle) {
                late = Some(server.index);
            }
            address.deadlines.insert(server.index, deadline);
            obstacles.push(obstacle);
        }
    }

    if let Some(furthest) = obstacles.into_iter().max_by_key(|obstacle| (obstacle.is_none(), *obstacle)) {
        count("seconds of a dead address beside a server that works", furthest);
    }
    late
}

fn is_primary(world: &World, node: &Node) -> bool {
    let Some(backup) = world.settings.read_only_standbys() else { return false };
    node.data.is_original() || backup.named_primary() == Some(&node.name)
}

/// Whether the primary has just booted, and cannot ask a standby whether that was promoted.
pub fn awaits_standby(world: &World, node: &Node) -> bool {
    is_primary(world, node)
        && world.now.since(node.started) < STANDBY_AWAITED
        && (0..world.nodes.len()).any(|other| !world.watch.contacts.link(node.index, other).is_up)
}

/// The first obstacle whose fact holds.
fn first(facts: &[(Obstacle, &dyn Fn() -> bool)]) -> Option<Obstacle> {
    facts.iter().find(|(_, holds)| holds()).map(|(obstacle, _)| *obstacle)
}

impl Case<'_> {
    fn obstacle_of_side(&self) -> Option<Obstacle> {
        let world = self.world;
        let has_quorum = world.watch.contacts.has_quorum(world, self.side);
        first(&[
            (Obstacle::NoQuorum, &|| !has_quorum && !self.may_repair_as_minority()),
            (Obstacle::QuietMinute, &|| !has_quorum && self.waits_as_minority()),
            (Obstacle::Maintenance, &|| self.too_few_are_up(|node| !world.is_taken_out(node, self.app))),
            (Obstacle::NoData, &|| self.too_few_are_up(|node| !world.lacks_data(node))),
            (Obstacle::TooFewUp, &|| self.too_few_are_up(|node| self.is_usable(node)) || self.lacks_ipv4()),
            (Obstacle::MaxRemove, &|| self.too_many_would_go()),
            (Obstacle::VisitorsRoute, &|| self.serves_the_other_servers()),
            (Obstacle::OpenPort, &|| self.only_its_open_port_is_seen()),
            (Obstacle::Grace, &|| self.has_just_started()),
            (Obstacle::HandlerFailed, &|| self.a_handler_backs_off()),
            (Obstacle::HandlerHangs, &|| self.a_run_is_slow_or_was_interrupted()),
            (Obstacle::HeavyLoss, &|| {
                world.net.link.loss >= LOSS_HEAVY && world.now.since(self.dead_since) < HEAVY_LOSS_DELAY
            }),
        ])
    }

    fn obstacle_of(&self, server: &Node) -> Option<Obstacle> {
        let world = self.world;
        first(&[
            (Obstacle::Maintenance, &|| world.is_taken_out(server, self.app)),
            (Obstacle::NoData, &|| world.lacks_data(server)),
            (Obstacle::SlowAfterHang, &|| server.may_seem_to_hang(world.now)),
            (Obstacle::Unproven, &|| {
                server.failure_share > 0.0 && self.gives_errors_since_less_than(PROOF_TIME)
            }),
            (Obstacle::HandlerDisabled, &|| server.has_said_never),
            (Obstacle::Stranger, &|| self.has_never_met_a_published_server(server)),
            (Obstacle::FewToConfirm, &|| self.too_few_confirm_a_death(server)),
            (Obstacle::LostState, &|| self.may_not_know_the_last_write(server)),
            (Obstacle::LongSplit, &|| self.is_long_apart_from_the_writer(server)),
            (Obstacle::BootedPrimary, &|| self.members().any(|node| awaits_standby(world, node))),
        ])
    }

    /// Whether no other picored runs, none has written since it lost this side, and the side can read DNS and reach a witness.
    fn may_repair_as_minority(&self) -> bool {
        let World { settings, watch, .. } = self.world;
        let is_readable = settings.apps.len() == 1 || settings.has_handler_for_each;
        let has_primary = settings.backup.as_ref().is_some_and(|backup| backup.publish_max == 1);
        let was_apart = |write: &Write, member: &Node| {
            let link = watch.contacts.link(member.index, self.world.index(&write.by));
            member.started < write.at && link.since < write.at
        };
        let mut writes =
            self.world.outside.writes.iter().filter(|write| write.app == settings.apps[self.app]);
        let has_met_other_side = writes.any(|write| {
            !self.side.has(self.world.index(&write.by))
                && self.members().any(|member| was_apart(write, member))
        });

        let is_missing = |node: &&Node| !self.side.has(node.index) && node.powered && !node.suspended;
        let mut missing = self.world.nodes.iter().filter(is_missing);
        let missing_site_answers = missing.any(|node| {
            self.published().contains(&node.public_ip())
                && node.health[self.app] != Health::Down
                && self.members().any(|member| self.world.has_path(member, node))
        });

        settings.minority_repairs()
            && !missing_site_answers
            && !self.members().any(Node::was_impaired)
            && !settings.resync.is_zero()
            && is_readable
            && !self.world.outside.is_hidden
            && !has_primary
            && watch.contacts.sides.len() == 1
            && watch.contacts.reaches_witness(self.world, self.side)
            && !has_met_other_side
    }

    fn waits_as_minority(&self) -> bool {
        let world = self.world;
        let changes = [world.watch.contacts.changed_at, world.disturbed_at, world.watch.services.changed_at];
        let since =
            changes.into_iter().chain(self.last_write().map(|write| write.at)).max().unwrap_or_default();
        // The last servers of a larger cluster ping the others one by one.
        let pings = PING_INTERVAL_MAX * world.nodes.len().saturating_sub(5) as u32;
        world.now.since(since) < MINORITY_WAIT + pings
    }

    /// A server that fails a share of its requests has the same verdict as one that returns only errors, until its checks have
    /// measured that share.
    fn gives_errors_since_less_than(&self, time: Duration) -> bool {
        let owner = self.world.owner_of(self.addr).filter(|owner| owner.is_running());
        owner.is_some_and(|owner| owner.health[self.app] == Health::Wrong)
            && self.world.now.since(self.dead_since) < time
    }

    fn members(&self) -> impl Iterator<Item = &Node> {
        self.side.members.iter().map(|&member| &self.world.nodes[member])
    }

    fn published(&self) -> &[IpAddr] {
        self.world.outside.records(&self.world.settings.apps[self.app])
    }

    fn last_write(&self) -> Option<&Write> {
        self.world.outside.writes.iter().rfind(|write| write.app == self.world.settings.apps[self.app])
    }

    fn is_usable(&self, node: &Node) -> bool {
        let world = self.world;
        node.serves(self.app)
            && !(world.is_taken_out(node, self.app) || world.lacks_data(node) || world.is_blocked(node))
    }

    /// Whether `min_up` is missed, and some server that works does not pass the test.
    fn too_few_are_up(&self, counts: impl Fn(&Node) -> bool) -> bool {
        let mut files =
            self.members().filter_map(|node| node.settings.as_ref()).chain([&self.world.settings]);
        let up = self.members().filter(|node| node.serves(self.app) && counts(node)).count();
        files.any(|file| up < file.needed(self.world.nodes.len()))
    }

    fn lacks_ipv4(&self) -> bool {
        let mut usable = self.members().filter(|node| self.is_usable(node));
        self.addr.is_ipv4() && usable.all(|node| self.world.settings.ipv6_only == Some(node.index))
    }

    /// A server that has left DNS before the window no longer counts.
    fn too_many_would_go(&self) -> bool {
        let World { settings, outside, nodes, now, .. } = self.world;
        let Some(percent) = settings.max_remove else { return false };

        let mut recent = BTreeSet::<IpAddr>::from_iter(self.published().iter().copied());
        for write in outside.writes.iter().rev().filter(|write| write.app == settings.apps[self.app]) {
            recent.extend(&write.addrs);
            if now.since(write.at) > REMOVAL_WINDOW {
                break;
            }
        }

        let all = Vec::from_iter(nodes.iter().filter(|node| recent.iter().any(|addr| node.had(*addr))));
        let stays = |node: &Node| self.side.has(node.index) && self.is_usable(node);
        all.iter().filter(|node| !stays(node)).count() * 100 > all.len() * usize::from(percent)
    }

    /// No server can tell that the route from the visitors is broken.
    fn serves_the_other_servers(&self) -> bool {
        let net = &self.world.net;
        self.world.owner_of(self.addr).is_some_and(|owner| {
            let is_linked =
                |node: &Node| !net.is_cut(node.index, owner.index) || !net.is_cut(owner.index, node.index);
            owner.serves(self.app) && !owner.no_uplink && self.members().any(is_linked)
        })
    }

    /// The app hangs or answers with errors, its node cannot say so, and `verify` only connects.
    fn only_its_open_port_is_seen(&self) -> bool {
        let is_unheard_but_open = |owner: &Node| {
            owner.powered
                && !owner.suspended
                && matches!(owner.health.get(self.app), Some(Health::Wrong | Health::Hang))
                && !self.side.has(owner.index)
                && self.members().any(|node| self.world.has_path(node, owner))
        };
        self.world.settings.verify
            && self.world.settings.protocol == Protocol::Tcp
            && self.world.owner_of(self.addr).is_some_and(is_unheard_but_open)
    }

    /// A node does not act before all its checks have a result.
    fn has_just_started(&self) -> bool {
        let is_new = |node: &Node| node.life > 0 && self.world.now.since(node.started) < GRACE;
        let awaits_result = |node: &Node| is_new(node) && node.health.iter().any(|app| *app != Health::Up);
        self.members().any(awaits_result) || self.world.owner_of(self.addr).is_some_and(is_new)
    }

    /// The pause after a failed run is 5 s. It doubles up to 5 min, and is up to 20 % longer.
    fn a_handler_backs_off(&self) -> bool {
        self.world.nodes.iter().any(|node| {
            node.failed_runs.is_some_and(|(count, at)| {
                let pause = (secs(5) * (1 << (count - 1).min(6))).min(mins(5));
                self.world.now.since(at) <= pause + pause / 5
            })
        })
    }

    /// One run at a time is allowed, and the end of an interrupted one is unknown.
    fn a_run_is_slow_or_was_interrupted(&self) -> bool {
        let (now, patience) = (self.world.now, self.world.patience("dns"));
        let is_slow = |run: &Running| {
            run.told.handler.starts_with("dns") && (secs(15)..patience).contains(&now.since(run.began))
        };
        self.world.nodes.iter().any(|node| {
            node.runs.values().any(is_slow)
                || node.run_interrupted_at.is_some_and(|at| now.since(at) < patience)
        })
    }

    fn has_never_met_a_published_server(&self, server: &Node) -> bool {
        let is_stranger = |node: &Node| {
            let link = self.world.watch.contacts.link(server.index, node.index);
            !link.is_up && link.since <= server.lost_state_at.unwrap_or_default() + secs(1)
        };
        let owner = |addr: &IpAddr| self.world.owner_of(*addr);
        self.published().iter().filter_map(owner).any(is_stranger)
    }

    /// Another server has just vanished. While it is a suspect, it may be the runner, or the quorum may depend on it.
    fn too_few_confirm_a_death(&self, server: &Node) -> bool {
        let (world, contacts) = (self.world, &self.world.watch.contacts);
        let are_few = if world.settings.quorum {
            contacts.is_half(self.side)
        } else {
            self.side.members.len() <= (world.nodes.len() / 2).max(2)
        };
        let mut suspicion = SUSPICION_MAX.mul_f64((world.nodes.len() as f64).log10().max(1.0));
        // The last few of a large cluster ping the others one by one, and only then suspect them.
        if !world.settings.quorum && world.nodes.len() > 10 {
            suspicion += PING_INTERVAL_MAX * (world.nodes.len() / self.side.members.len() - 1) as u32;
        }
        are_few && contacts.last_loss(world, server.index, |other| !other.publishes(self.addr)) < suspicion
    }

    /// The last writer has lost its state since. Only the next `resync` repairs a write that no peer has heard of.
    fn may_not_know_the_last_write(&self, server: &Node) -> bool {
        let world = self.world;
        self.last_write().is_some_and(|last| {
            let writer = world.node(&last.by);
            let link = world.watch.contacts.link(server.index, writer.index);
            let has_lost_it = writer.lost_state_at.is_some_and(|at| at > last.at);
            has_lost_it && world.now.since(link.since.max(writer.started)) < world.settings.resync
        })
    }

    fn is_long_apart_from_the_writer(&self, server: &Node) -> bool {
        let world = self.world;
        let is_long_apart = |last: &Write| {
            let link = world.watch.contacts.link(server.index, world.index(&last.by));
            // A primary that has booted during the split tries only that often from the start.
            let has_lost_trial = is_primary(world, server)
                && link.since <= server.started + secs(1)
                && last.at > server.started + STANDBY_AWAITED;
            !link.is_up && (has_lost_trial || world.now.since(link.since.max(server.started)) > LONG_SPLIT)
        };
        self.last_write().is_some_and(is_long_apart) && world.now.since(self.dead_since) <= LONG_SPLIT
    }
}
