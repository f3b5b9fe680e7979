//! Checks every run against the rules when it starts. The checks use the run's input, and facts that only the
//! simulator knows.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use picored::delivery::Place;
use picored::safety::ranking::Instance;
use picored::safety::ranking::backup::Backup;
use picored::safety::{AllDown, OnNoQuorum};
use picored::tags::Name;

use crate::engine::event_loop::TRY_TIMEOUT;
use crate::engine::node::{Health, Node, Tried};
use crate::engine::observe::{Seen, names_of};
use crate::engine::outside::{Start, Write};
use crate::engine::settings::{Protocol, Settings, witness_address};
use crate::engine::told::{Shown, Told};
use crate::engine::world::World;
use crate::judges::electorate::Share;
use crate::judges::excuses::is_excused;
use crate::judges::{invariants, lines};
use crate::secs;
use crate::stories::standby;

/// A probe's result is valid for runs that start within this time after the probe ended.
const FRESH: Duration = secs(10);
/// How many failed nodes are probed at once, if each has two addresses.
const TRIES_AT_ONCE: usize = 8;
/// Missing voters are probed at this interval.
const TRIED_AGAIN: Duration = secs(30);
/// A witness's answer counts for this long.
const WITNESSED: Duration = secs(30);
/// `node_down_after`.
const DOWN_AFTER: Duration = secs(5);
/// `deadtime`.
const DEADTIME: Duration = secs(8);
/// `hold_up`.
const HOLD_UP: Duration = secs(15);
/// A run is known everywhere after three gossip rounds. Before that, the runners of two apps may start
/// together.
const TOLD_WITHIN: Duration = Duration::from_millis(1_500);
/// With separate files, a dropped app counts as meant after this time.
const ROLLOUT_TIME: Duration = secs(600);
/// This long after the last fault, all nodes have the same knowledge.
const CALM: Duration = secs(120);
/// A check forgets its failures after 5 minutes. The last one may end a minute after the fault, and gossip takes time.
const STRAIN_MAX: Duration = secs(390);

/// One run, with all that is needed to judge it.
struct Case<'a> {
    index: usize,
    told: &'a Told,
    settings: Settings,
    /// The addresses that it removes from the published set.
    removed: Vec<IpAddr>,
}

/// Checks the run that this node has just started.
pub fn judge(world: &mut World, index: usize, told: &Told) {
    if !told.is_sync() && told.call.is_none() {
        return;
    }
    let node = &world.nodes[index];
    let start = world.outside.starts.iter_mut().rfind(|start| start.by == node.name && start.told == *told);
    start.expect("it has started").record =
        node.record(&told.handler, &told.app).cloned().unwrap_or_default();
    let settings = world.nodes[index].settings.clone().unwrap_or_else(|| world.settings.clone());
    let removed = match &told.call {
        Some((addr, state)) if state == "down" => vec![*addr],
        Some(_) => Vec::new(),
        None if told.has_previous => told.remove.clone(),
        None => Vec::new(),
    };
    lines::judge(world, index, told);
    let case = Case { index, told, settings, removed };
    let withdraws = case.withdraws_itself();
    let has_quorum = case.has_quorum(world);
    let allowed =
        is_excused("runs that need a quorum", &[("withdraw_self", !has_quorum && withdraws)]) || has_quorum;
    let stored = world.nodes[index].disk.text().and_then(|text| Some(&text[text.find("\"safety\"")?..]));
    let shadow = format!("{:?}\n  stored: {}", world.nodes[index].shadow, stored.unwrap_or_default());
    let what = format!(
        "{} runs without quorum: {told:?}\n  {shadow}\n  probes: {:?}",
        case.name(world),
        world.nodes[index].tried
    );
    assert!(allowed, "{}", world.blame(&what));
    let is_full = case.fills_publish_max(world);
    if !is_excused("runs that must respect min_up", &[("publish_max", is_full)]) {
        case.enough_are_left(world);
    }
    case.each_addition_is_justified(world);
    if !withdraws {
        case.each_removal_is_justified(world, is_full);
    }
    case.maintenance_is_set_by_an_operator(world);
    case.nothing_unknown_is_removed(world);
    case.nobody_else_is_at_it(world);
}

/// Notes the faults that can put an app under strain. The engine calls this once a second.
pub fn look(world: &mut World) {
    for node in &mut world.nodes {
        for (app, health) in node.health.iter().enumerate() {
            if matches!(health, Health::Wrong | Health::Hang) {
                node.misbehaved_at.insert(app, world.now);
            }
        }
    }
}

/// Ends the excuses that a write to DNS has made obsolete.
pub fn note_write(world: &mut World, told: &Told) {
    let is_back = |addr: &IpAddr| world.nodes.iter().any(|node| node.is_running() && node.publishes(*addr));
    world.forgotten.retain(|addr| !(told.add.contains(addr) && is_back(addr)));

    let are_all_there = world.nodes.iter().all(|node| node.is_awake() || node.gone_for_good);
    if is_calm(world) && are_all_there {
        world.calm_write_at = Some(world.now);
    }
}

/// Whether another server has read a different version of the site, and later.
fn has_old_copy(world: &World, node: &Node) -> bool {
    let (version, since) = node.read_version;
    world.nodes.iter().any(|other| other.read_version.0 != version && other.read_version.1 > since)
}

/// The primary of the first app, as this node knows it.
pub fn known_writer(world: &World, index: usize) -> Option<Box<str>> {
    let membership = world.nodes[index].agent.as_ref()?.membership();
    picored::safety::ranking::position::writer(membership, "web").map(|member| (*member.name).into())
}

fn is_calm(world: &World) -> bool {
    world.now.since(world.disturbed_at) >= CALM && world.net.is_whole()
}

impl Case<'_> {
    fn name(&self, world: &World) -> String {
        world.nodes[self.index].name.clone()
    }

    fn place(&self) -> Place {
        let all = self.settings.all_handlers();
        all.iter().find(|config| *config.name == *self.told.handler).map_or(Place::One, |config| config.place)
    }

    fn own_addresses(&self) -> Vec<IpAddr> {
        let own = |shown: &&Shown, name: &str| shown.node == name;
        let name = format!("n{}", self.index + 1);
        self.told
            .members
            .iter()
            .filter(|shown| own(shown, &name))
            .flat_map(|shown| shown.addrs.clone())
            .collect()
    }

    /// `withdraw_self`: the run removes only its own addresses and adds none.
    fn withdraws_itself(&self) -> bool {
        let own = self.own_addresses();
        self.settings.on_no_quorum == OnNoQuorum::WithdrawSelf
            && !self.told.quorum
            && self.told.add.is_empty()
            && !self.removed.is_empty()
            && self.removed.iter().all(|addr| own.contains(addr))
    }

    /// The quorum rule, as this node must see it.
    fn has_quorum(&self, world: &mut World) -> bool {
        if !self.settings.quorum {
            return true;
        }
        let (view, gone) = (world.view(self.index), world.have_left());
        let now = world.now;
        let node = &mut world.nodes[self.index];
        node.sample_electorate(now, &view, gone);
        let alive = names_of(&view, Seen::is_alive);
        let sure = names_of(&view, |seen| seen.is_alive() && !seen.is(&["suspect"]));
        let shares = node.shadow.shares(&alive, &sure);
        let is_partner_silent = |name: &String| self.is_partner_silent(world, name);
        world.nodes[self.index].shadow.partners().iter().any(is_partner_silent)
            || shares.iter().any(|share| match share {
                Share::Majority => true,
                Share::Half(missing) => self.may_act_with_half(world, missing),
                Share::Minority => false,
            })
    }

    /// The deadtime rule for a pair: a witness has answered since the suspicion began, and no app of the partner has
    /// for `deadtime`. The primary, or else the later node by name, waits 10 s more.
    fn is_partner_silent(&self, world: &World, name: &str) -> bool {
        let node = &world.nodes[self.index];
        let Some(suspected) = node.last_noted("node-suspect", name).filter(|at| *at >= node.started) else {
            return false;
        };
        let acts_later = match self.writer(world) {
            Some(primary) => *primary == *node.name,
            None => standby::acts_later(world, &self.settings, &node.name, name),
        };
        let silence = DEADTIME + secs(if acts_later { 10 } else { 0 });
        let answered_at = |addr| node.tried.get(&addr).and_then(|tried: &Tried| tried.answered_at);
        let witnesses = (0..self.settings.witnesses).map(witness_address);
        let apps =
            (0..self.settings.apps.len()).filter(|&app| !world.was_withdrawn(name, &self.settings.apps[app]));
        let mut endpoints = apps.map(|app| {
            SocketAddr::new(
                self.moving_ip(world.node(name)).unwrap_or(world.node(name).addr.ip()),
                self.settings.public_port(app),
            )
        });
        !self.settings.patient
            && self.settings.verify
            && world.view(self.index).iter().any(|seen| seen.name == name && seen.is(&["suspect", "failed"]))
            && world.now.since(suspected) >= silence
            && witnesses.filter(|addr| answered_at(*addr) >= Some(suspected)).count()
                >= self.settings.witness_min
            && endpoints.all(|addr| answered_at(addr) <= Some(world.now - silence))
    }

    /// The address at which the runner knows a server with a host name.
    fn moving_ip(&self, node: &Node) -> Option<IpAddr> {
        let shown = self.told.members.iter().find(|shown| shown.node == node.name && node.line.is_some())?;
        shown.addrs.first().copied()
    }

    fn may_act_with_half(&self, world: &World, missing: &[String]) -> bool {
        let node = &world.nodes[self.index];
        let recent = |tried: &&Tried| tried.answered_at.is_some_and(|at| world.now.since(at) <= WITNESSED);
        let witnesses = (0..self.settings.witnesses).map(witness_address);
        let answered = witnesses.filter(|addr| node.tried.get(addr).filter(recent).is_some()).count();
        let serves = |name: &&String| {
            let Some(other) = world.nodes.iter().find(|other| other.name == **name) else { return false };
            // An app that an operator has put into maintenance may answer.
            let apps = (0..self.settings.apps.len())
                .filter(|&app| !world.is_withdrawn(name, &self.settings.apps[app]));
            let ip = self.moving_ip(other).unwrap_or(other.advertised().ip());
            let mut tries = apps.map(|app| SocketAddr::new(ip, self.settings.public_port(app)));
            let answers = |tried: &Tried| tried.answered && world.now.since(tried.ended) < TRIED_AGAIN;
            self.settings.verify && tries.any(|addr| node.tried.get(&addr).is_some_and(answers))
        };
        answered >= self.settings.witness_min && !missing.iter().any(|name| serves(&name))
    }

    fn tried(&self, world: &World, addr: IpAddr) -> Option<Tried> {
        let app = world.settings.apps.iter().position(|app| *app == self.told.app)?;
        world.nodes[self.index].tried.get(&SocketAddr::new(addr, self.settings.public_port(app))).copied()
    }

    fn has_dropped(&self, node: &Node) -> bool {
        node.settings.as_ref().is_some_and(|file| file.dropped.contains(&self.told.app))
    }

    fn runs_no_check(&self, world: &World, shown: &Shown) -> bool {
        let node = world.node(&shown.node);
        let runner = world.nodes[self.index].agent.as_ref().expect("it starts a run");
        let lacks_tags =
            runner.membership().member(&node.name).is_some_and(|member| member.has_overdue_tags());
        node.cannot_fork || (shown.app == "unknown" && (self.has_dropped(node) || lacks_tags))
    }

    /// Up and alive, or failed but seen serving.
    fn is_good(&self, world: &World, shown: &Shown) -> bool {
        let answers = |addr: &IpAddr| self.tried(world, *addr).is_some_and(|tried| tried.may_serve());
        let is_unchecked = shown.member == "failed" || self.runs_no_check(world, shown);
        let serves = || is_unchecked && ["up", "unknown"].contains(&&*shown.app);
        shown.is_good() || (serves() && shown.addrs.iter().any(answers))
    }

    /// An error that a running server has too counts as an answer, and so protects a failed one for `deadtime`.
    fn has_just_compared_with_error(&self, world: &World, failed: &Shown) -> bool {
        let others = self.told.members.iter().filter(|other| other.node != failed.node && other.is_running());
        let mut probes = others.filter_map(|other| self.tried(world, *other.addrs.first()?));
        probes.any(|tried| tried.is_error && world.now.since(tried.ended) <= DEADTIME)
    }

    /// Failed, and seen with an error that the healthy servers have too. They count as up until their checks notice, so
    /// it may count as well. Visitors lose nothing, because no probe has found a better server.
    fn is_no_worse_than_the_healthy(&self, world: &World, shown: &Shown) -> bool {
        let probe = |shown: &Shown| self.tried(world, *shown.addrs.first()?);
        let Some(own) = probe(shown) else { return false };
        let others = || self.told.members.iter().filter(|other| other.node != shown.node);
        let is_recent_error = |tried: Tried| tried.is_error && world.now.since(tried.ended) < TRIED_AGAIN;
        // Over HTTPS, that is enough while no healthy server answers either.
        let has_open_port =
            self.settings.protocol == Protocol::Https && world.node(&shown.node).health[0] == Health::Hang;
        shown.member == "failed"
            && ["up", "unknown"].contains(&&*shown.app)
            && own.is_error
            && (has_open_port || others().filter_map(probe).any(is_recent_error))
            && others()
                .filter(|other| other.is_good())
                .filter_map(probe)
                .all(|tried| tried.answered_at < Some(own.ended))
    }

    fn needed(&self) -> usize {
        let counts = |shown: &&Shown| shown.member != "left" && shown.app != "maint";
        self.settings.needed(self.told.members.iter().filter(counts).count())
    }

    fn good_among(&self, world: &World, set: &[IpAddr]) -> usize {
        let is_in = |shown: &&Shown| shown.addrs.iter().any(|addr| set.contains(addr));
        self.told.members.iter().filter(is_in).filter(|shown| self.is_good(world, shown)).count()
    }

    /// Whether the run's input shows the address as published.
    fn was_published(&self, addr: IpAddr) -> bool {
        let told = self.told;
        let stays = told.addrs.contains(&addr) && !told.add.contains(&addr);
        told.has_previous && (stays || told.remove.contains(&addr))
    }

    /// The backup rule. A server may lose its place to another one, as long as every place is taken.
    fn fills_publish_max(&self, world: &World) -> bool {
        let Some(backup) = &self.settings.backup else { return false };
        let is_in = |node: &&Node| self.told.addrs.iter().any(|addr| node.had(*addr));
        let count = world.nodes.iter().filter(is_in).count();
        let what = format!("{} publishes {count} servers: {:?}", self.name(world), self.told);
        assert!(count <= backup.publish_max || self.withdraws_itself(), "{}", world.blame(&what));
        count == backup.publish_max
    }

    /// The last step of the ranking applies, because no server is up.
    fn is_all_down(&self, world: &World) -> bool {
        let is_up = |shown: &Shown| {
            shown.member == "alive"
                && shown.app == "up"
                && self.may_go(world, shown.addrs[0]).is_err()
                && !self.is_barred(world, world.node(&shown.node))
        };
        self.settings.all_down == AllDown::Best
            && self.told.guard == "min-up"
            && !self.told.members.iter().any(is_up)
    }

    /// The min_up rule.
    fn enough_are_left(&self, world: &World) {
        let told_otherwise = match &self.settings.all_down {
            AllDown::Best | AllDown::Keep => false,
            // Only instances that are in maintenance or have left may be removed.
            AllDown::All => self.told.guard == "min-up",
            AllDown::Empty => self.told.guard == "min-up",
            AllDown::Fallback(_) => self.told.guard == "fallback",
        };
        // With `where: self`, the other nodes publish their own addresses.
        let all: Vec<IpAddr> = self.told.members.iter().flat_map(|shown| shown.addrs.clone()).collect();
        let remaining = if self.place() == Place::SelfOnly { &all } else { &self.told.addrs };
        let (good, needed) = (self.good_among(world, remaining), self.needed());
        if told_otherwise {
            let counts = |shown: &&Shown| shown.app != "maint";
            let everybody = self.told.members.iter().filter(counts);
            // A failed node is never added, even if it answers.
            let may_be_in = everybody.flat_map(|shown| {
                let is_faulty = |addr| self.is_silent(world, shown, addr) || self.is_unreachable(world, addr);
                let in_reach =
                    |addr: &&IpAddr| (shown.is_running() || self.was_published(**addr)) && !is_faulty(**addr);
                shown.addrs.iter().filter(in_reach).copied().collect::<Vec<_>>()
            });
            let may_be_in: Vec<IpAddr> = may_be_in.collect();
            let good = self.good_among(world, &may_be_in);
            let what =
                format!("{} says that too few are up: {good} of {needed}: {:?}", self.name(world), self.told);
            assert!(good < needed, "{}", world.blame(&what));
            return;
        }
        let staying =
            self.told.members.iter().filter(|shown| shown.addrs.iter().any(|addr| remaining.contains(addr)));
        let doubtful = staying.filter(|shown| !self.is_good(world, shown));
        let good = good + doubtful.filter(|shown| self.is_no_worse_than_the_healthy(world, shown)).count();
        let what =
            format!("{} removes addresses; {good} of {needed} stay: {:?}", self.name(world), self.told);
        if self.is_all_down(world) {
            let answers =
                |shown: &Shown| shown.is_running() && shown.addrs.iter().any(|addr| remaining.contains(addr));
            let count = self.told.members.iter().filter(|shown| answers(shown)).count();
            if count >= needed {
                return;
            }
        }
        // No rule keeps a forgotten node, or an address that its line has given up.
        let is_given_up = |addr: IpAddr| {
            world.nodes.iter().any(|node| node.line.is_some() && node.had(addr) && !node.publishes(addr))
        };
        let mut removed =
            self.removed.iter().filter(|addr| !world.forgotten.contains(addr) && !is_given_up(**addr));
        assert!(removed.next().is_none() || good >= needed, "{}", world.blame(&what));
    }

    /// Every removal needs a reason, and must respect the verify and hold rules.
    fn each_removal_is_justified(&self, world: &World, is_full: bool) {
        let follows_all_down = ["min-up", "fallback"].contains(&&*self.told.guard)
            && !matches!(self.settings.all_down, AllDown::All | AllDown::Best);

        for &addr in &self.removed {
            let reason = self.may_go(world, addr);
            let gives_way = reason.is_err() && is_full;
            let owner_is = |test: &dyn Fn(&Node) -> bool| {
                gives_way && world.nodes.iter().any(|node| node.had(addr) && test(node))
            };
            // An impaired server gives way to any other, and `mixes` judges that choice. A broken one may still say
            // "up": under load, or if it has failed again after a pass.
            let excuses = [
                ("all_down", reason.is_err() && follows_all_down),
                ("backup order", gives_way && self.loses_its_place(world, addr)),
                ("broken", owner_is(&|node| !node.health.contains(&Health::Up))),
                ("impaired", owner_is(&Node::was_impaired)),
                ("strained", owner_is(&|node| self.is_still_strained(world, node))),
                ("lacks data", owner_is(&|node| self.is_barred(world, node))),
                ("old copy", owner_is(&|node| has_old_copy(world, node))),
            ];
            if !is_excused("removals", &excuses)
                && let Err(why) = reason
            {
                let what = format!("{} removes {addr}, {why}: {:?}", self.name(world), self.told);
                panic!("{}", world.blame(&what));
            }
        }
    }

    fn copies_data(&self) -> bool {
        self.settings.backup.as_ref().is_some_and(|backup| !backup.copy.is_empty())
    }

    /// If picored copies the data, a promotion makes the primary, whatever the file says. `data` judges who that is.
    fn writer(&self, world: &World) -> Option<Box<str>> {
        self.copies_data().then(|| known_writer(world, self.index)).flatten()
    }

    fn is_barred(&self, world: &World, node: &Node) -> bool {
        let members = world.nodes[self.index].agent.iter().flat_map(|agent| agent.membership().members());
        let says_so = |server: &Instance| *server.node == *node.name && server.is_barred();
        self.copies_data() && Instance::all(&self.told.app, members).iter().any(says_so)
    }

    /// A server that has stayed in DNS through its failures counts as impaired until its check has forgotten them.
    fn is_still_strained(&self, world: &World, node: &Node) -> bool {
        let app = world.settings.apps.iter().position(|app| *app == self.told.app).expect("the app is known");
        let members = world.nodes[self.index].agent.iter().flat_map(|agent| agent.membership().members());
        let says_so = |server: &Instance| *server.node == *node.name && server.is_overloaded();

        node.misbehaved_at.get(&app).is_some_and(|at| world.now.since(*at) <= STRAIN_MAX)
            && Instance::all(&self.told.app, members).iter().any(says_so)
    }

    /// The backup rule. A server that could stay gives way only to those that `prefer` puts before it. Among equals it
    /// gives way only to one that may be published already, or is back from its turn.
    fn loses_its_place(&self, world: &World, addr: IpAddr) -> bool {
        let prefer = self.settings.backup.as_ref().map_or(&[][..], |backup| &backup.prefer);
        let prefer = if world.promoted.is_some() { world.promoted.as_slice() } else { prefer };
        let writer = self.writer(world);
        let prefer: Vec<_> = writer.iter().chain(prefer).collect();
        let place = |addr| {
            let owner = world.nodes.iter().find(|node| node.had(addr))?;
            Some(prefer.iter().position(|name| ***name == *owner.name).unwrap_or(usize::MAX))
        };
        // A `where: all` handler follows the shared one.
        let shared = world.nodes[self.index]
            .record(&self.settings.handler_of(&self.told.app), &self.told.app)
            .filter(|_| self.place() != Place::One);
        let shared = shared.map(|record| record.possibly_published().unwrap_or_default());
        let is_incumbent = |other| match &shared {
            Some(set) => set.iter().any(|it| it.addr == other) || !set.iter().any(|it| it.addr == addr),
            None => self.was_published(other) || self.may_be_published(world, other),
        };
        let is_back_from_turn = |other: IpAddr| {
            let members = world.nodes[self.index].agent.iter().flat_map(|agent| agent.membership().members());
            let mut keepers = members.filter(|member| member.tags().has(Name::Place(&self.told.app)));
            world.kept_place == Some(other) && keepers.any(|member| member.addr.ip() == other)
        };
        let comes_first = |&other: &IpAddr| {
            place(other) < place(addr)
                || (place(other) == place(addr) && (is_incumbent(other) || is_back_from_turn(other)))
        };
        self.told.addrs.iter().all(comes_first)
    }

    /// The rollout rule: whether the node's own file is a reason to remove it. The runner must have heard of the node.
    fn is_taken_off(&self, world: &World, node: &Node) -> bool {
        let Some(file) = &node.settings else { return false };
        let is_known = world.view(self.index).iter().any(|seen| seen.name == node.name);
        let is_minority =
            2 * world.nodes.iter().filter(|other| self.has_dropped(other)).count() < world.nodes.len();
        let is_intended = !file.has_nodes && is_minority && world.now.since(node.edited_at) >= ROLLOUT_TIME;

        is_known
            && (file.unserved.contains(&self.told.app)
                || (self.has_dropped(node) && (is_intended || node.has_left)))
    }

    fn may_go(&self, world: &World, addr: IpAddr) -> Result<(), &'static str> {
        let mut holders = self.told.members.iter().filter(|shown| shown.addrs.contains(&addr)).peekable();
        if holders.peek().is_none() {
            let moved = || world.nodes.iter().any(|node| node.had(addr) && self.knows(&node.name));
            return match world.forgotten.contains(&addr)
                || self.settings.fallback().contains(&addr)
                || moved()
                || world.nodes.iter().any(|node| node.had(addr) && self.is_taken_off(world, node))
                || world.nodes[self.index].is_syncing(world.now)
            {
                true => Ok(()),
                false => Err("whose owner it does not know"),
            };
        }
        let running: Vec<&Shown> = holders.clone().filter(|shown| shown.is_running()).collect();
        if !running.is_empty() {
            let stays = |shown: &&Shown| {
                let fails_untried = self.runs_no_check(world, shown)
                    && self.tried(world, addr).is_some_and(|it| !it.answered);
                ["up", "unknown"].contains(&&*shown.app)
                    && !self.is_silent(world, shown, addr)
                    && !self.is_unreachable(world, addr)
                    && !fails_untried
            };
            return match running.iter().any(stays) {
                true => Err("whose owner runs and is not down"),
                false => Ok(()),
            };
        }
        for shown in
            holders.filter(|shown| shown.member == "failed" && shown.app != "down" && shown.app != "maint")
        {
            if self.is_silent(world, shown, addr) {
                continue;
            }
            let node = &world.nodes[self.index];
            let failed_at = node.last_noted("node-failed", &shown.node);
            if failed_at.is_some_and(|at| at >= node.started && world.now.since(at) < DOWN_AFTER) {
                return Err("whose owner failed just now");
            }
            if !self.settings.verify {
                continue;
            }
            match self.tried(world, addr) {
                None => return Err("which it never probed"),
                Some(tried) if tried.answered => return Err("which answers its probe"),
                Some(tried) if world.now.since(tried.ended) >= FRESH + self.round() => {
                    return Err("which it probed too long ago");
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// The deadtime rule: the owner was suspected long enough ago, and its endpoint has not answered for as long.
    fn is_silent(&self, world: &World, shown: &Shown, addr: IpAddr) -> bool {
        let node = &world.nodes[self.index];
        let Some(suspected) = node.last_noted("node-suspect", &shown.node) else { return false };
        let quiet_since = world.now - (DEADTIME - node.timing.probe_interval);
        let is_mute = |tried: Tried| tried.ended > suspected && tried.answered_at < Some(quiet_since);
        shown.member != "alive"
            && world.now.since(suspected) + node.timing.probe_interval >= DEADTIME
            && self.tried(world, addr).is_some_and(is_mute)
    }

    /// The outside rule: two nodes have failed to reach the address three times in a row. The admission rule: its server is
    /// new, and blocked for all others.
    fn is_unreachable(&self, world: &World, addr: IpAddr) -> bool {
        let app = world.settings.apps.iter().position(|app| *app == self.told.app).expect("the app is known");
        let endpoint = SocketAddr::new(addr, self.settings.public_port(app));
        let is_blocked = |node: &Node| {
            world.nodes.iter().all(|other| {
                other.index == node.index || world.net.firewalls.contains(&(other.index, node.index))
            })
        };
        (self.settings.outside.is_some_and(|outside| outside.removes) && world.reports_about(endpoint) >= 2)
            || world.nodes.iter().any(|node| node.is_new && node.had(addr) && is_blocked(node))
            || world.nodes.iter().any(|node| node.had(addr) && self.awaits_admission(world, node))
    }

    /// Whether the runner has been told that a server with a host name, or a new member of a pool, is not admitted yet.
    /// `mixes` limits how long that may last.
    fn awaits_admission(&self, world: &World, node: &Node) -> bool {
        let runner = world.nodes[self.index].agent.as_ref().expect("it starts a run");
        let says_so = runner.membership().member(&node.name).is_some_and(|it| it.tags().has(Name::Newcomer));
        says_so && (node.line.is_some() || (node.is_new && self.settings.listed.is_some()))
    }

    /// The longest time between the ends of a round's first and last probe. Probes wait for their turn, and
    /// rounds can overlap.
    fn round(&self) -> Duration {
        let failed = self.told.members.iter().filter(|shown| shown.member == "failed").count();
        TRY_TIMEOUT * (1 + failed.saturating_sub(1) / TRIES_AT_ONCE) as u32
    }

    /// Whether `addr` may be published already, so that adding it only repairs a failed or overlapping run.
    /// It must be in the last successful run that this node knows of, or in a run that the successful one did
    /// not know of.
    fn may_be_published(&self, world: &World, addr: IpAddr) -> bool {
        let name = self.name(world);
        let of_job = world.outside.starts.iter().filter(|start| {
            let is_same = (&start.told.handler, &start.told.app) == (&self.told.handler, &self.told.app);
            is_same && (self.place() == Place::One || start.by == name)
        });
        let mut earlier: Vec<&Start> = of_job.collect();
        let generation = earlier.pop().expect("this run").record.generation;
        earlier.iter().filter(|start| start.told.lc == generation).any(|success| {
            let mut unknown = earlier.iter().filter(|start| {
                let known = success.record.run_of(&start.by);
                let had_not_ended =
                    start.told.lc == known.number && known.hash.is_none() && start.by != success.by;
                start.at > success.at || start.told.lc > known.number || had_not_ended
            });
            // The Lost run rule: after a fault, the set that another process published may be unknown to all.
            let may_be_lost = |start: &Start| {
                let is_own = start.by == name && start.at >= world.nodes[self.index].started;
                // A peer that missed the end of this node's run has doubts too, and the Merge rule brings them here.
                let missed = |peer: &Node| {
                    peer.last_noted("node-failed", &name).max(peer.last_noted("sync-failed", ""))
                        > Some(start.at)
                };
                (!is_own || (self.place() == Place::One && world.nodes.iter().any(missed)))
                    && (world.disturbed_at + CALM > start.at || !world.net.is_whole())
            };
            // An address that such a run was to remove is doubtful too, if its end is unknown.
            let has = |start: &Start| start.told.addrs.contains(&addr) || start.told.remove.contains(&addr);
            // A withdrawal or a single call settles only its own addresses.
            let is_partial = !success.told.quorum || success.told.call.is_some();
            // The record then stays uncertain, and does not replace the doubts of a peer that lost this run.
            let stays_uncertain = is_partial
                && success.record.doubtful.iter().any(|it| {
                    !success.told.add.contains(&it.addr) && !success.told.remove.contains(&it.addr)
                });
            // A node that lost its state may have lost runs with it. A run in a calm cluster settles that.
            let has_forgotten = |node: &Node| node.lost_state_at > world.calm_write_at;
            let may_be_forgotten =
                world.nodes.iter().any(has_forgotten) && world.disturbed_at + CALM > success.at;
            success.told.addrs.contains(&addr)
                || may_be_forgotten
                || (is_partial && success.record.doubtful.iter().any(|it| it.addr == addr))
                || (stays_uncertain && may_be_lost(success))
                || unknown.any(|start| has(start) || may_be_lost(start))
        })
    }

    /// The hold rule is waived only if every published server is to be removed. A suspect stays, and so do a server
    /// without a check result and a failed one that still answers. A server that only min_up keeps does not count.
    fn a_published_server_stays(&self, world: &World) -> bool {
        self.told.members.iter().any(|shown| {
            let is_up = shown.member == "alive" && shown.app == "up";
            shown.addrs.iter().any(|&addr| {
                let is_healthy = is_up && !self.is_unreachable(world, addr);
                let is_kept = self.was_published(addr) && self.told.addrs.contains(&addr);
                is_kept && (is_healthy || self.may_go(world, addr).is_err())
            })
        })
    }

    /// A failed member that serves returns if too few others are well, or one is impaired. An old copy is not well.
    fn helps_without_picored(&self, world: &World, addr: IpAddr) -> bool {
        let is_well = |shown: &&Shown| {
            shown.is_good()
                && !has_old_copy(world, world.node(&shown.node))
                && shown.addrs.iter().all(|addr| self.may_go(world, *addr).is_err())
        };
        let is_short = self.told.members.iter().filter(is_well).count() < self.needed();
        let runs = |node: &Node| node.powered && node.health[0] == Health::Up;
        let serves = |shown: &Shown| {
            shown.member == "failed"
                && shown.addrs.contains(&addr)
                && (self.is_good(world, shown) || runs(world.node(&shown.node)))
        };
        let is_impaired = |node: &Node| node.was_impaired() || self.is_still_strained(world, node);
        self.told.members.iter().any(serves) && (is_short || world.nodes.iter().any(is_impaired))
    }

    /// Only a running instance that is up is added, and after a failure only when `hold_up` has passed.
    fn each_addition_is_justified(&self, world: &World) {
        let follows_all_down =
            ["min-up", "fallback"].contains(&&*self.told.guard) && self.settings.all_down != AllDown::Best;
        let added = match &self.told.call {
            Some((addr, state)) if state == "up" => vec![*addr],
            Some(_) => Vec::new(),
            None => self.told.add.clone(),
        };
        let node = &world.nodes[self.index];
        for addr in added {
            let is_down =
                |shown: &Shown| shown.is_running() && shown.app == "down" && shown.addrs.contains(&addr);
            let good =
                self.told.members.iter().filter(|shown| shown.is_good() && shown.addrs.contains(&addr));
            let held = |shown: &&Shown| {
                let noted = |event| node.last_noted(event, &shown.node).filter(|at| *at >= node.started);
                let failed =
                    noted("node-failed").filter(|at| noted("node-left").is_none_or(|left| left < *at));
                let back = noted("node-joined").filter(|back| failed.is_some_and(|at| at <= *back));
                // If the published set is unknown, holding an address back might remove it. A backup is added at once
                // if a place is free.
                let takes_a_place = || self.removed.iter().any(|addr| self.may_go(world, *addr).is_err());
                let has_one_place = |backup: &Backup| backup.publish_max == 1 && takes_a_place();
                let can_wait = self.a_published_server_stays(world);
                let knows =
                    self.told.has_previous && self.settings.backup.as_ref().map_or(can_wait, has_one_place);
                knows && shown.node != node.name && back.is_some_and(|at| world.now.since(at) < HOLD_UP)
            };
            // If the published set is unknown, a failed node counts as published until it stops serving.
            let learns = |shown: &Shown| {
                let said = ["up", "unknown"].contains(&&*shown.app);
                let may_serve = shown.member == "failed" && said && shown.addrs.contains(&addr);
                // An earlier failure counts from when this node heard of it.
                let failed = ["node-failed", "node-failed-before"];
                let failed_at = failed.iter().filter_map(|event| node.last_noted(event, &shown.node)).max();
                let failed_at = failed_at.unwrap_or_default();
                let is_gone = |tried: Tried| {
                    !tried.may_serve()
                        // It may only be restarting.
                        && tried.answered_at.is_none_or(|at| world.now.since(at) > DEADTIME)
                        && !(tried.is_error && self.has_just_compared_with_error(world, shown))
                        && tried.ended > failed_at
                        && world.now.since(failed_at) > DOWN_AFTER
                        && world.now.since(tried.ended) < TRIED_AGAIN
                };
                let goes = match self.settings.verify {
                    true => self.tried(world, addr).is_some_and(is_gone),
                    false => world.now.since(failed_at) > DOWN_AFTER,
                };
                let tells_all = self.place() == Place::One || self.told.is_sync();
                !self.told.has_previous && may_serve && !goes && tells_all
            };
            let is_due = good.clone().any(|shown| !held(&shown));
            let excuses = [
                ("all_down", !is_due && follows_all_down),
                ("best rank", !is_due && self.is_all_down(world) && self.told.members.iter().any(is_down)),
                ("serves without picored", !is_due && self.helps_without_picored(world, addr)),
                ("unknown set", !is_due && self.told.members.iter().any(learns)),
                ("may be published", !is_due && self.may_be_published(world, addr)),
            ];
            let fine = is_excused("additions", &excuses) || is_due;
            let why =
                if good.count() == 0 { "whose owner is not up" } else { "whose owner has just returned" };
            let what = format!(
                "{} publishes {addr}, {why}: {:?}\n  probes: {:?}",
                self.name(world),
                self.told,
                node.tried
            );
            assert!(fine, "{}", world.blame(&what));
        }
    }

    /// An operator must have set the maintenance at some time. It may be over by now, because gossip takes
    /// time and an old state file can bring it back.
    fn maintenance_is_set_by_an_operator(&self, world: &World) {
        for shown in self.told.members.iter().filter(|shown| shown.app == "maint") {
            let said = world.was_withdrawn(&shown.node, &self.told.app);
            let what =
                format!("{} believes {} in maintenance: {:?}", self.name(world), shown.node, self.told);
            assert!(said, "{}", world.blame(&what));
        }
    }

    fn knows(&self, name: &str) -> bool {
        self.told.members.iter().any(|shown| shown.node == name)
    }

    /// A run never removes a configured server that its node does not know, unless the operator ran `sync`.
    /// This cannot hold if no reachable node remembers the last write.
    fn nothing_unknown_is_removed(&self, world: &World) {
        if self.place() != Place::One || !self.told.is_sync() {
            return;
        }
        let last = world.outside.writes.iter().rev().find(|write| write.app == self.told.app);
        let hears = |name: &str| {
            let is_heard = |shown: &Shown| shown.node == name && shown.member == "alive";
            self.settings.quorum || self.told.members.iter().any(is_heard)
        };
        let knows = |lc| {
            let mut running = world.nodes.iter().filter(|node| node.is_running() && hears(&node.name));
            running.any(|node| node.disk.knows_write(&self.told.app, lc))
        };
        // The two sides of a partition number their runs independently.
        let record = world.nodes[self.index].record(&self.told.handler, &self.told.app).expect("it runs");
        let is_beyond_split = |last: &Write| !hears(&last.by) && record.run_of(&last.by).number < last.lc;
        let excuses = [
            ("sync", world.nodes[self.index].is_syncing(world.now)),
            ("last write beyond a split", last.is_some_and(is_beyond_split)),
            ("last write forgotten", last.is_some_and(|last| last.lc >= self.told.lc && !knows(last.lc))),
        ];
        if is_excused("runs that must keep unknown servers", &excuses) {
            return;
        }
        let names = world.names();
        let node = &world.nodes[self.index];
        let expected = self.settings.expected_by(self.index, node.addr, &names);
        for addr in world.outside.records(&self.told.app) {
            let Some(owner) = world.nodes.iter().find(|node| node.had(*addr)) else { continue };
            if world.forgotten.contains(addr) || owner.has_left || !expected.contains(&owner.name) {
                continue;
            }
            let fine =
                self.told.addrs.contains(addr) || self.knows(&owner.name) || self.is_taken_off(world, owner);
            let what = format!("{} removes {addr} of {}: {:?}", self.name(world), owner.name, self.told);
            assert!(fine, "{}", world.blame(&what));
        }
    }

    /// The Patience rule: while all nodes have the same view, runs do not overlap.
    fn nobody_else_is_at_it(&self, world: &mut World) {
        if self.place() != Place::One
            || is_excused("runs that must not overlap", &[("recent fault", !is_calm(world))])
        {
            return;
        }
        let patience = world.patience(&self.told.handler);
        for other in 0..world.nodes.len() {
            let is_at_it = world.nodes[other].runs.values().any(|running| {
                let told = world.now.since(running.began);
                // A dry run changes nothing and is not announced, so no peer waits for it.
                !running.told.is_dry
                    && running.told.handler == self.told.handler
                    && (TOLD_WITHIN..patience).contains(&told)
            });
            if other == self.index || !is_at_it || !world.nodes[other].is_awake() {
                continue;
            }
            let what = format!("{} runs while n{} does: {:?}", self.name(world), other + 1, self.told);
            let differ =
                invariants::alive_in_view(world, self.index) != invariants::alive_in_view(world, other);
            assert!(differ, "{}", world.blame(&what));
        }
    }
}
