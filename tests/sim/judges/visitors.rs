//! Judges DNS as visitors see it, once a second in every simulation that has the usual `dns` handler. It reads
//! the world's DNS, never a node's record.
//!
//! The promise: while a healthy server that may act can reach the provider, no address that visitors cannot reach stays
//! published for more than [`DEAD_MAX`]. [`EXCEPTIONS`] lists all exceptions. They only pause the clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use picored::safety::ranking::position::{Position, Stage};
use picored::time::Instant;

use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Node, Running};
use crate::engine::outside::Write;
use crate::engine::settings::Protocol;
use crate::engine::world::World;
use crate::judges::excuses::{self, FaultClock};
use crate::judges::last_server;
use crate::{mins, secs};

pub const DEAD_MAX: Duration = secs(90);
/// After this long, the two sides of a split that both act slow down, to one run in this time.
const LONG_SPLIT: Duration = mins(15);
/// `max_remove` adds up the removals of this time.
const REMOVAL_WINDOW: Duration = mins(5);
const LOSS_HEAVY: f64 = 0.1;
/// A suspicion lasts this long if its confirmations get lost.
const SUSPICION_MAX: Duration = secs(72);
/// A server that returns has its vote again after a stable minute, and gossip needs some time before that.
const VOTE_AFTER: Duration = secs(75);
/// A primary that has booted waits this long for a standby that may have been promoted.
const STANDBY_AWAITED: Duration = secs(100);
/// Larger clusters are not judged, because the cost grows with the square of their size.
const NODES_MAX: usize = 20;

/// The name of a guard, and how the world's facts confirm it.
type Exception = (&'static str, fn(&Case<'_>) -> bool);

const EXCEPTIONS: [Exception; 18] = [
    ("maintenance", |case| !case.is_healthy(case.server)),
    ("slow after a hang", |case| case.server.may_seem_to_hang(case.world.now)),
    ("handler disabled", |case| case.server.has_said_never),
    ("min_up", |case| case.too_few_are_up()),
    ("last IPv4", |case| case.no_healthy_server_has_ipv4()),
    ("verify", |case| case.serves_the_other_servers()),
    ("verify by TCP", |case| case.only_its_open_port_is_seen()),
    ("grace", |case| case.has_just_started()),
    ("unheard standby", |case| case.a_booted_primary_waits()),
    ("max_remove", |case| case.too_many_would_go()),
    ("stranger", |case| case.has_never_met_a_published_server()),
    ("retry", |case| case.a_handler_backs_off()),
    ("patience", |case| case.a_run_is_slow_or_was_interrupted()),
    ("suspicion", |case| case.another_suspicion_lacks_confirmations()),
    ("heavy loss", |case| case.the_writer_doubts_its_majority()),
    ("no vote yet", |case| case.its_majority_needs_a_new_voter()),
    ("write forgotten", |case| case.nobody_knows_the_last_write()),
    ("long split", |case| case.is_long_apart_from_the_writer()),
];

#[derive(Default)]
pub struct Visitors {
    /// Visitors have no route to these servers. The servers still reach the provider and the witnesses.
    pub cut_off: BTreeSet<usize>,
    pub next_look: Instant,
    pub held: last_server::Held,
    /// By app and address.
    dead: BTreeMap<(usize, IpAddr), DeadAddress>,
    /// Since when each server may act.
    acts_since: BTreeMap<usize, Instant>,
    /// When the first server last heard the second. It forgets that with its state file.
    heard_at: BTreeMap<(usize, usize), Instant>,
    /// Since when the first server has heard the second without a break.
    heard_since: BTreeMap<(usize, usize), Instant>,
}

/// A published address that visitors cannot reach.
struct DeadAddress {
    since: Instant,
    /// For each server, how long it should have removed the address.
    clocks: BTreeMap<usize, FaultClock>,
}

impl Visitors {
    /// Whether visitors cannot reach some published address of the app.
    pub fn has_dead_address(&self, app: usize) -> bool {
        self.dead.keys().any(|(of, _)| *of == app)
    }

    /// A run has written these addresses. Another may undo that before the next look.
    pub fn written(&mut self, app: usize, addrs: &[IpAddr]) {
        self.dead.retain(|(of, addr), _| *of != app || addrs.contains(addr));
    }

    /// The node starts without its latest state file.
    pub fn forget(&mut self, node: usize) {
        self.heard_at.retain(|(by, _), _| *by != node);
    }
}

/// A published address that visitors cannot reach, and a server that might remove it.
struct Case<'a> {
    world: &'a World,
    app: usize,
    addr: IpAddr,
    server: &'a Node,
    dead_since: Instant,
}

pub fn look(world: &mut World) {
    world.visitors.next_look = world.now + secs(1);
    if world.nodes.len() > NODES_MAX || !world.settings.handler {
        return;
    }
    note_contacts(world);
    let mut before = std::mem::take(&mut world.visitors.dead);
    let mut candidates = BTreeSet::new();

    for app in 0..world.settings.apps.len() {
        let published = world.outside.records(&world.settings.apps[app]).to_vec();
        let dead = Vec::from_iter(published.iter().copied().filter(|addr| !world.is_reachable(app, *addr)));
        for &addr in &dead {
            let new = || DeadAddress { since: world.now, clocks: BTreeMap::new() };
            let mut address = before.remove(&(app, addr)).unwrap_or_else(new);
            let unexcused = judge_address(world, app, addr, &mut address);
            world.visitors.dead.insert((app, addr), address);

            let answers =
                |server: &usize| world.nodes[*server].agent.as_ref().is_some_and(|agent| !agent.is_ending());
            if dead.len() == published.len() {
                candidates.extend(unexcused.into_iter().filter(answers).map(|server| (app, server)));
            }
        }
    }
    last_server::judge(world, &candidates);
}

/// Returns the servers that should remove the address, and have no excuse.
fn judge_address(world: &mut World, app: usize, addr: IpAddr, address: &mut DeadAddress) -> Vec<usize> {
    let mut unexcused = Vec::new();

    for index in 0..world.nodes.len() {
        let case = Case { world, app, addr, server: &world.nodes[index], dead_since: address.since };
        let counts = case.could_act() && !case.is_excused();
        let time = address.clocks.entry(index).or_default().advance(world.now, !counts);
        unexcused.extend(counts.then_some(index));

        if time > DEAD_MAX {
            let awake: Vec<usize> = (0..world.nodes.len()).filter(|&it| world.nodes[it].is_awake()).collect();
            let why = awake.into_iter().map(|index| world.ask(index, r#"{"cmd":"why"}"#).to_string());
            let why = why.collect::<Vec<_>>().join("\n  ");
            let (since, name) = (address.since, &world.nodes[index].name);
            let what = format!(
                "{addr} is dead in DNS since {since:?}, and {name} had no excuse for {time:?}\n  {why}"
            );
            panic!("{}", world.blame(&what));
        }
    }
    unexcused
}

fn note_contacts(world: &mut World) {
    for index in 0..world.nodes.len() {
        let side: Vec<usize> = world.side_of(&world.nodes[index]).map(|node| node.index).collect();
        // A server that has lost its address is heard, but its peers cannot reach it. They count it as failed.
        let is_present = |node: &Node| side.contains(&node.index) && node.stale_addr.is_none();
        let may_act = world.may_act(&world.nodes[index], is_present);
        let (now, visitors) = (world.now, &mut world.visitors);
        visitors.heard_since.retain(|(by, other), _| *by != index || side.contains(other));
        for other in side {
            visitors.heard_at.insert((index, other), now);
            visitors.heard_since.entry((index, other)).or_insert(now);
        }
        match may_act {
            true => _ = visitors.acts_since.entry(index).or_insert(now),
            false => _ = visitors.acts_since.remove(&index),
        }
    }
}

impl World {
    fn owner_of(&self, addr: IpAddr) -> Option<&Node> {
        self.nodes.iter().find(|node| node.publishes(addr))
    }

    fn is_online(&self, node: &Node) -> bool {
        !node.no_uplink && !self.net.is_cut(node.index, INTERNET) && !self.net.is_cut(INTERNET, node.index)
    }

    fn is_reachable(&self, app: usize, addr: IpAddr) -> bool {
        let serves = |node: &Node| {
            node.serves(app) && self.is_online(node) && !self.visitors.cut_off.contains(&node.index)
        };
        self.settings.fallback().contains(&addr) || self.owner_of(addr).is_some_and(serves)
    }

    /// The nodes that exchange gossip directly with `node`, itself included.
    fn side_of<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Node> {
        let sends = |from: &Node, to: &Node| {
            from.is_awake() && !from.no_uplink && !self.net.is_shut(from.index, to.index)
        };
        self.nodes.iter().filter(move |other| sends(node, other) && sends(other, node))
    }

    /// A node's own word is not needed if it has a good connection to most servers. That finds a node that waits for
    /// ever. A pool's new server gets its vote from a majority of the others, so it cannot make one.
    fn may_act(&self, node: &Node, is_present: impl Fn(&Node) -> bool) -> bool {
        let are_most =
            |voters: Vec<&Node>| 2 * voters.iter().filter(|it| is_present(it)).count() > voters.len();
        let is_new = |node: &Node| node.is_new && self.settings.listed.is_some();
        let has_majority = are_most(self.nodes.iter().collect())
            && are_most(self.nodes.iter().filter(|node| !is_new(node)).collect())
            && self.net.link.loss < LOSS_HEAVY
            && node.no_route.is_empty();
        node.is_awake() && (has_majority || node.agent.as_ref().is_some_and(|agent| !agent.waits()))
    }
}

impl Node {
    fn serves(&self, app: usize) -> bool {
        self.powered && !self.suspended && self.health.get(app) == Some(&Health::Up)
    }
}

impl Case<'_> {
    fn could_act(&self) -> bool {
        self.world.visitors.acts_since.contains_key(&self.server.index)
            && self.world.is_reachable(self.app, self.server.announced_ip())
    }

    fn is_excused(&self) -> bool {
        let exceptions = EXCEPTIONS.map(|(name, applies)| (name, applies(self)));
        excuses::is_excused("seconds of a dead address beside a server that may act", &exceptions)
    }

    fn is_healthy(&self, node: &Node) -> bool {
        let app = &self.world.settings.apps[self.app];
        node.serves(self.app)
            && !self.is_unfit(node)
            && !self.side().any(|viewer| self.world.seems_withdrawn(viewer, node, app))
    }

    /// It would store writes, it has never got the data that picored copies, or it has come back without it.
    fn is_unfit(&self, node: &Node) -> bool {
        let is_copied = self.world.settings.backup.as_ref().is_some_and(|backup| !backup.copy.is_empty());
        let has_no_copy = node.copy_fails && node.data.writes.is_empty();
        is_copied && (node.has_broken_line || has_no_copy || self.stage(node).lacks_data())
    }

    /// What the server says about its data. The search in `data` requires that every server has all writes in the end.
    fn stage(&self, node: &Node) -> Stage {
        let own = node.agent.as_ref().and_then(|agent| agent.membership().member(&node.name));
        own.map_or(Stage::Ready, |own| Position::read(own, &self.world.settings.apps[self.app]).stage)
    }

    fn side(&self) -> impl Iterator<Item = &Node> {
        self.world.side_of(self.server)
    }

    fn published(&self) -> &[IpAddr] {
        self.world.outside.records(&self.world.settings.apps[self.app])
    }

    fn too_few_are_up(&self) -> bool {
        let settings = self.server.settings.as_ref().unwrap_or(&self.world.settings);
        let is_blocked = |node: &Node| {
            self.world.reports_about(SocketAddr::new(node.addr.ip(), settings.public_port(self.app))) > 0
        };
        let is_up = |node: &&Node| self.is_healthy(node) && !(settings.outside.is_some() && is_blocked(node));
        let up = self.side().filter(is_up).count();
        up < settings.needed(self.world.nodes.len())
    }

    fn no_healthy_server_has_ipv4(&self) -> bool {
        let mut healthy = self.side().filter(|node| self.is_healthy(node));
        self.addr.is_ipv4() && healthy.all(|node| self.world.settings.ipv6_only == Some(node.index))
    }

    /// No server can tell that the route from the visitors is broken.
    fn serves_the_other_servers(&self) -> bool {
        let net = &self.world.net;
        self.world.owner_of(self.addr).is_some_and(|owner| {
            let is_linked =
                |node: &Node| !net.is_cut(node.index, owner.index) || !net.is_cut(owner.index, node.index);
            owner.serves(self.app) && !owner.no_uplink && self.side().any(is_linked)
        })
    }

    /// The app hangs or answers with errors, its node cannot say so, and `verify` only connects.
    fn only_its_open_port_is_seen(&self) -> bool {
        let World { settings, net, .. } = self.world;
        let is_unheard_but_open = |owner: &Node| {
            let is_linked =
                |node: &Node| !net.is_cut(node.index, owner.index) && !net.is_cut(owner.index, node.index);
            owner.powered
                && !owner.suspended
                && matches!(owner.health.get(self.app), Some(Health::Wrong | Health::Hang))
                && self.side().all(|node| node.index != owner.index)
                && self.side().any(is_linked)
        };
        settings.verify
            && settings.protocol == Protocol::Tcp
            && self.world.owner_of(self.addr).is_some_and(is_unheard_but_open)
    }

    /// Failed checks do not count for 30 s after a start, and a node does not act before all its checks have a result.
    fn has_just_started(&self) -> bool {
        let is_new = |owner: &Node| owner.life > 0 && self.world.now.since(owner.started) < secs(30);
        let awaits_result = is_new(self.server) && self.server.health.iter().any(|app| *app != Health::Up);
        awaits_result || self.world.owner_of(self.addr).is_some_and(is_new)
    }

    fn a_booted_primary_waits(&self) -> bool {
        let waits = |node: &Node| {
            self.stage(node) == Stage::Unheard && self.world.now.since(node.started) < STANDBY_AWAITED
        };
        self.side().count() < self.world.nodes.len() && self.side().any(waits)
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
        let stays = |node: &Node| self.side().any(|it| it.index == node.index) && self.is_healthy(node);
        all.iter().filter(|node| !stays(node)).count() * 100 > all.len() * usize::from(percent)
    }

    /// The First run rule waits for such a server too. After a lost run, any server may be published.
    fn has_never_met_a_published_server(&self) -> bool {
        let has_met =
            |owner: &Node| self.world.visitors.heard_at.contains_key(&(self.server.index, owner.index));
        let may_be_published = |node: &&Node| {
            self.may_have_lost_a_run() || self.published().iter().any(|addr| node.publishes(*addr))
        };
        !self.world.nodes.iter().filter(may_be_published).all(has_met)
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

    /// One run at a time is allowed, and the end of an interrupted one is unknown. A node that cannot store its state
    /// begins that wait anew after a restart, unless a later run has written.
    fn a_run_is_slow_or_was_interrupted(&self) -> bool {
        let (now, patience) = (self.world.now, self.world.patience("dns"));
        let is_slow = |run: &Running| {
            run.told.handler.starts_with("dns") && (secs(15)..patience).contains(&now.since(run.began))
        };
        let waits_anew = |interrupted: Instant| {
            self.world.outside.writes.last().is_none_or(|write| write.at <= interrupted)
                && self.side().any(|node| {
                    node.lost_state_at == Some(node.started) && now.since(node.started) < patience
                })
        };
        self.world.nodes.iter().any(|node| {
            node.runs.values().any(is_slow)
                || node.run_interrupted_at.is_some_and(|at| now.since(at) < patience || waits_anew(at))
        })
    }

    /// A server had just returned when another vanished. Without its vote, the rest is no majority.
    fn its_majority_needs_a_new_voter(&self) -> bool {
        let Visitors { heard_at, heard_since, .. } = &self.world.visitors;
        let index = self.server.index;
        let missing = heard_at.iter().filter(|(pair, _)| pair.0 == index && !heard_since.contains_key(pair));
        let Some(last_loss) = missing.map(|(_, at)| *at).max() else { return false };

        // This server's own return breaks all its contacts, and then it is the only new one.
        let own_return = heard_since.get(&(index, index));
        let is_new = |node: &&Node| {
            let since = heard_since.get(&(index, node.index));
            (node.index == index || since != own_return)
                && since.is_some_and(|at| (*at..*at + VOTE_AFTER).contains(&last_loss))
        };
        let new = self.side().filter(is_new).count();

        self.server.agent.as_ref().is_some_and(|agent| agent.waits())
            && 2 * (self.side().count() - new) <= self.world.nodes.len() - new
    }

    /// A second server has just vanished. While it is a suspect, it may be the runner, or the quorum may depend on it.
    /// That lasts long if confirmations get lost, or if too few servers remain, which only `"quorum": "off"` lets act.
    fn another_suspicion_lacks_confirmations(&self) -> bool {
        let has_just_vanished = |other: &Node| {
            let heard_at = self.world.visitors.heard_at.get(&(self.server.index, other.index));
            heard_at.is_some_and(|at| *at < self.world.now && self.world.now.since(*at) < SUSPICION_MAX)
        };
        let are_too_few = !self.world.settings.quorum && self.side().count() < 3;
        (self.world.net.link.loss >= LOSS_HEAVY || are_too_few)
            && self.world.nodes.iter().any(|other| !other.publishes(self.addr) && has_just_vanished(other))
    }

    /// In heavy packet loss, healthy servers become suspects, and the runner pauses while its quorum depends on them.
    fn the_writer_doubts_its_majority(&self) -> bool {
        let is_writer = |node: &&Node| self.last_write().is_some_and(|last| last.by == node.name);
        let waits = |node: &Node| node.agent.as_ref().is_some_and(|agent| agent.waits());
        self.world.net.link.loss >= LOSS_HEAVY && self.side().filter(is_writer).any(waits)
    }

    /// The writer has lost its state before any peer has heard of the run. Only the next `resync` repairs that.
    fn nobody_knows_the_last_write(&self) -> bool {
        let World { settings, nodes, visitors, now, .. } = self.world;
        let is_known = |last: &Write| nodes.iter().any(|node| node.disk.knows_write(&last.app, last.lc));
        self.may_have_lost_a_run()
            && !self.last_write().is_some_and(is_known)
            && visitors.acts_since.get(&self.server.index).is_some_and(|at| now.since(*at) < settings.resync)
    }

    /// The last writer has lost its state since, so nobody knows whether it has made another run.
    fn may_have_lost_a_run(&self) -> bool {
        self.last_write().is_some_and(|last| self.world.node(&last.by).lost_state_at > Some(last.at))
    }

    fn last_write(&self) -> Option<&Write> {
        self.world.outside.writes.iter().rfind(|write| write.app == self.world.settings.apps[self.app])
    }

    fn is_long_apart_from_the_writer(&self) -> bool {
        let (world, server) = (self.world, self.server.index);
        let writer = world.outside.last_writer(&world.settings.apps[self.app]).map(|name| world.index(name));
        let met = writer.and_then(|writer| world.visitors.heard_at.get(&(server, writer)));
        let apart_since = met.max(world.visitors.acts_since.get(&server));
        apart_since.is_some_and(|at| world.now.since(*at) > LONG_SPLIT)
            && world.now.since(self.dead_since) <= LONG_SPLIT
    }
}
