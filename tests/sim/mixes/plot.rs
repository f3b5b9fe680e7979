//! Draws what happens to the servers, and makes it happen.

use std::ops::Range;
use std::time::Duration;

use picored::time::Instant;
use serde_json::json;

use crate::engine::net::INTERNET;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::addresses::{change_address, restore_address};
use crate::stories::rolling::gets_turn;
use crate::{mins, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    Load,
    Flaky,
    Slow,
    Outage,
    Version,
    Turn,
    Prefer,
    Crash,
    Split,
    /// No fault, so that each of the others is also played alone.
    Calm,
    /// All servers fail within seconds, and are well again at the same moment.
    Database,
    /// A primary with read-only standbys. It is not in [`FEATURES`], because it meets each pair of those.
    Standby,
    /// All pages lose the text that the checks look for. It meets each pair too, and so does the next one.
    WrongCheck,
    /// A server's address leads to a stranger. The other servers may die a little later.
    LostAddress,
    /// A server has a host name, and its line gets a new address up to three times.
    ChangingAddress,
    /// The file lists two servers. The last server joins later, and another unlisted one may die.
    Pool,
}

pub const FEATURES: [Feature; 11] = {
    use Feature::*;
    [Load, Flaky, Slow, Outage, Version, Turn, Prefer, Crash, Split, Calm, Database]
};

/// How many servers the file of a pool lists.
pub const LISTED: usize = 2;
const IDLE: f64 = 0.1;
/// For how long the visitors of a fault are judged after it: a hold, a TTL, and a full queue.
pub const AFTERMATH: Duration = mins(2);

#[derive(Clone, Copy, Debug)]
enum Change {
    /// The share of all chosen servers' capacity.
    Load(f64),
    Failures(f64),
    Slowness(Duration),
    Health(Health),
    /// It reaches all servers but this one.
    Release,
    TakeTurn,
    EndTurn,
    /// What the operator does about a server whose checks fail after its turn.
    MaintOff,
    Crash(Down),
    Start,
    /// From the other servers, and from the visitors.
    Cut,
    BlockGossip,
    Heal,
    LacksText(bool),
    LoseAddress,
    RestoreAddress,
    NewAddress {
        outage: Duration,
        lag: Duration,
    },
}

pub struct Plot {
    /// Each with the index of its server, the earliest first.
    changes: Vec<(Instant, usize, Change)>,
    done: usize,
    pub load: f64,
    pub in_turn: Option<usize>,
    pub apart: Option<usize>,
    pub without_address: Option<usize>,
    /// The server that a release has left out, and when.
    pub behind: Option<(usize, Instant)>,
    pub database_returns_at: Option<Instant>,
    /// The new member of a pool, until a majority of the others has met it.
    pub without_vote: Option<usize>,
    /// The new member of a pool.
    pub newcomer: Option<usize>,
}

impl Plot {
    pub fn draw(world: &mut World, features: &[Feature]) -> Self {
        let (mut changes, mut database_returns_at) = (Vec::new(), None);

        for feature in FEATURES.into_iter().filter(|feature| features.contains(feature)) {
            let begin = world.now + world.rng.duration_below(mins(4));
            let end = begin + secs(20) + world.rng.duration_below(mins(4));
            if feature == Feature::Database {
                changes.extend(shared_outage(world, begin, end));
                database_returns_at = Some(end);
                continue;
            }
            let is_passing = feature == Feature::Turn || world.rng.chance(0.5);

            let may_be_shared = matches!(feature, Feature::Flaky | Feature::Slow | Feature::Outage);
            let one = world.rng.below(world.nodes.len());
            let servers =
                if may_be_shared && world.rng.chance(0.4) { 0..world.nodes.len() } else { one..one + 1 };
            let gap = secs([0, 30][world.rng.below(2)]);

            for (place, server) in (0..).zip(servers) {
                let Some((fault, repair)) = fault_of(world, feature) else { continue };
                changes.push((begin + gap * place, server, fault));
                changes.extend((feature == Feature::Turn).then_some((
                    end + mins(5),
                    server,
                    Change::MaintOff,
                )));
                changes
                    .extend(repair.filter(|_| is_passing).map(|repair| (end + gap * place, server, repair)));
            }
        }

        if features.contains(&Feature::WrongCheck) {
            changes.extend(wrong_check(world));
        }
        if features.contains(&Feature::LostAddress) {
            changes.extend(lost_address(world));
        }
        if features.contains(&Feature::ChangingAddress) {
            changes.extend(new_addresses(world));
        }
        if features.contains(&Feature::Pool) {
            changes.extend(replacement(world));
        }

        changes.sort_by_key(|(at, ..)| *at);
        if std::env::var_os("TRACE").is_some() {
            println!("the plot: {changes:?}");
        }
        let newcomer = world.nodes.iter().position(|node| node.life == 0);
        Self {
            changes,
            done: 0,
            load: IDLE,
            in_turn: None,
            apart: None,
            without_address: None,
            behind: None,
            database_returns_at,
            without_vote: newcomer,
            newcomer,
        }
    }

    /// From the first change until the last has had its effect.
    pub fn busy_time(&self) -> Option<Range<Instant>> {
        let mut times = self
            .changes
            .iter()
            .filter(|(.., change)| !matches!(change, Change::MaintOff))
            .map(|(at, ..)| *at);
        let first = times.next()?;
        Some(first..times.next_back().unwrap_or(first) + AFTERMATH)
    }

    /// When the last overload has begun.
    pub fn overloaded_at(&self) -> Option<Instant> {
        let is_overload = |change: &Change| matches!(change, Change::Load(load) if *load > 1.0);
        self.changes.iter().rfind(|(.., change)| is_overload(change)).map(|(at, ..)| *at)
    }

    /// Whether nothing has happened, except to this server's picored.
    pub fn is_only_unheard(&self, server: usize) -> bool {
        let is_harmless =
            |change: &Change| matches!(change, Change::Crash(Down::Process) | Change::BlockGossip);
        self.changes.iter().all(|(_, index, change)| *index == server && is_harmless(change))
    }

    /// Whether it has asked for a turn, which the operator has not ended by hand yet.
    pub fn awaits_maint_off(&self, server: usize) -> bool {
        let own = self.changes[..self.done].iter().filter(|(_, index, _)| *index == server);
        let last = own
            .map(|(.., change)| change)
            .rfind(|change| matches!(change, Change::TakeTurn | Change::MaintOff));
        matches!(last, Some(Change::TakeTurn))
    }

    pub fn advance(&mut self, world: &mut World) {
        while let Some(&(_, server, change)) = self.changes.get(self.done).filter(|(at, ..)| *at <= world.now)
        {
            self.done += 1;
            self.apply(world, server, change);
        }

        // Visitors cannot reach a server at the address that it has lost.
        for node in world.nodes.iter().filter(|node| node.line.is_some()) {
            if node.is_behind_its_line() {
                world.visitors.cut_off.insert(node.index);
            } else if !world.net.is_cut(node.index, INTERNET) {
                world.visitors.cut_off.remove(&node.index);
            }
        }
    }

    pub fn end_faults(&mut self, world: &mut World) {
        use Change::{EndTurn, Failures, Heal, LacksText, Load, RestoreAddress, Slowness, Start};

        for server in 0..world.nodes.len() {
            for repair in [
                Load(IDLE),
                Failures(0.0),
                Slowness(secs(0)),
                Change::Health(Health::Up),
                LacksText(false),
                RestoreAddress,
                Heal,
                Start,
                EndTurn,
            ] {
                self.apply(world, server, repair);
            }
        }
        if let Some((server, _)) = self.behind.take() {
            world.nodes[server].site_version = "two";
        }
    }

    /// The servers that the operator would put into DNS by hand.
    pub fn chosen(&self, world: &World) -> Vec<usize> {
        (0..world.nodes.len()).filter(|&server| self.in_turn != Some(server)).take(places(world)).collect()
    }

    pub fn blame(&self, world: &World, what: &str) -> String {
        let (servers, places) = (world.nodes.len(), places(world));
        world.blame(&format!("{what}\n  {places} of {servers} servers: {:?}", self.changes))
    }

    fn apply(&mut self, world: &mut World, server: usize, change: Change) {
        let name = &world.nodes[server].name.clone();
        let is_running = world.nodes[server].is_running();

        match change {
            Change::Load(load) => self.load = load * places(world) as f64 / world.nodes.len() as f64,
            Change::Failures(share) => world.nodes[server].failure_share = share,
            Change::Slowness(time) => world.nodes[server].slowness = time,
            Change::Health(health) => world.set_health(name, "web", health),
            Change::Release => {
                for node in world.nodes.iter_mut().filter(|node| node.index != server) {
                    node.site_version = "two";
                }
                self.behind = Some((server, world.now));
            }
            Change::TakeTurn if is_running => {
                world.ever_withdrawn.insert((name.clone(), "web".into()));
                if world.records("web") == [name.as_str()] {
                    world.kept_place = Some(world.nodes[server].addr.ip());
                }
                self.in_turn = gets_turn(world, name, secs(3)).then_some(server);
            }
            Change::EndTurn if self.in_turn == Some(server) => {
                if is_running {
                    world.command(server, &json!({"cmd": "end-turn"}));
                }
                self.in_turn = None;
            }
            Change::MaintOff if is_running => {
                world.say(server, r#"{"cmd":"maint","to":"off"}"#);
            }
            Change::Crash(how) => world.crash(name, how),
            Change::Start if !is_running => world.start(name),
            Change::Cut => {
                world.partition(&[name]);
                world.cut_from_internet(name);
                world.visitors.cut_off.insert(server);
                self.apart = Some(server);
            }
            Change::BlockGossip => {
                world.block_gossip(name);
                self.apart = Some(server);
            }
            Change::Heal => {
                world.heal();
                world.visitors.cut_off.clear();
                self.apart = None;
            }
            Change::LacksText(lacks_text) => {
                world.nodes[server].lacks_text = lacks_text;
                world.nodes[server].text_lost_at = lacks_text.then_some(world.now);
            }
            Change::LoseAddress => {
                change_address(world, name);
                world.visitors.cut_off.insert(server);
                self.apart = Some(server);
                self.without_address = Some(server);
            }
            Change::RestoreAddress if self.without_address == Some(server) => {
                restore_address(world, name);
                self.without_address = None;
            }
            Change::NewAddress { outage, lag } => _ = world.change_line(name, outage, lag),
            Change::TakeTurn
            | Change::EndTurn
            | Change::MaintOff
            | Change::Start
            | Change::RestoreAddress => {}
        }
    }
}

/// The site is busy, so that it needs all its servers afterwards.
fn shared_outage(world: &mut World, begin: Instant, end: Instant) -> Vec<(Instant, usize, Change)> {
    let health = [Health::Wrong, Health::Hang][world.rng.below(2)];
    let mut changes = vec![(begin, 0, Change::Load(0.7)), (end + AFTERMATH, 0, Change::Load(IDLE))];

    for server in 0..world.nodes.len() {
        changes.push((begin + world.rng.duration_below(secs(10)), server, Change::Health(health)));
        changes.push((end, server, Change::Health(Health::Up)));
    }
    changes
}

fn wrong_check(world: &mut World) -> Vec<(Instant, usize, Change)> {
    let begin = world.now + world.rng.duration_below(mins(6));
    let end = world.rng.chance(0.25).then(|| begin + secs(20) + world.rng.duration_below(mins(6)));

    let mut changes = Vec::new();
    for server in 0..world.nodes.len() {
        changes.push((begin, server, Change::LacksText(true)));
        changes.extend(end.map(|end| (end, server, Change::LacksText(false))));
    }
    changes
}

fn lost_address(world: &mut World) -> Vec<(Instant, usize, Change)> {
    let begin = world.now + world.rng.duration_below(mins(4));
    let lost = world.rng.below(world.nodes.len());
    let mut changes = vec![(begin, lost, Change::LoseAddress)];

    // After the other features' faults, so that no repair of theirs follows.
    let mut at = world.now + mins(10);
    if world.rng.chance(0.5) {
        for other in (0..world.nodes.len()).filter(|&server| server != lost) {
            changes.push((at, other, Change::Crash(Down::Machine)));
            at += mins(2);
        }
    }
    if world.rng.chance(0.3) {
        changes.extend([(at, lost, Change::Crash(Down::Machine)), (at + secs(20), lost, Change::Start)]);
    }
    changes
}

fn new_addresses(world: &mut World) -> Vec<(Instant, usize, Change)> {
    let home = world.nodes.iter().position(|node| node.line.is_some()).expect("one has a host name");
    let mut at = world.now;
    let mut changes = Vec::new();
    for _ in 0..=world.rng.below(3) {
        at += world.rng.duration_below(mins(4));
        let outage = secs([0, 0, 10, 40][world.rng.below(4)]);
        let lag = world.rng.duration_below(mins(2));
        changes.push((at, home, Change::NewAddress { outage, lag }));
        at += outage;
    }
    changes
}

fn replacement(world: &mut World) -> Vec<(Instant, usize, Change)> {
    let new = world.nodes.len() - 1;
    let mut changes = vec![(world.now + world.rng.duration_below(mins(6)), new, Change::Start)];
    if new > LISTED && world.rng.chance(0.7) {
        changes.push((world.now + world.rng.duration_below(mins(6)), LISTED, Change::Crash(Down::Machine)));
    }
    changes
}

/// A fault and its repair. The other features are settings.
fn fault_of(world: &mut World, feature: Feature) -> Option<(Change, Option<Change>)> {
    let choice = world.rng.below(3);
    let (fault, repair) = match feature {
        Feature::Load => (Change::Load([0.6, 0.85, 1.3][choice]), Change::Load(0.6)),
        Feature::Flaky => (Change::Failures([0.25, 0.35, 0.5][choice]), Change::Failures(0.0)),
        Feature::Slow => (Change::Slowness(secs([7, 12, 20][choice])), Change::Slowness(secs(0))),
        Feature::Outage => {
            (Change::Health([Health::Wrong, Health::Hang, Health::Down][choice]), Change::Health(Health::Up))
        }
        Feature::Turn => (Change::TakeTurn, Change::EndTurn),
        Feature::Crash => {
            (Change::Crash([Down::Machine, Down::Machine, Down::Process][choice]), Change::Start)
        }
        Feature::Split => ([Change::Cut, Change::Cut, Change::BlockGossip][choice], Change::Heal),
        Feature::Version => return Some((Change::Release, None)),
        Feature::Prefer
        | Feature::Calm
        | Feature::Database
        | Feature::Standby
        | Feature::WrongCheck
        | Feature::LostAddress
        | Feature::ChangingAddress
        | Feature::Pool => return None,
    };
    Some((fault, Some(repair)))
}

pub fn places(world: &World) -> usize {
    world.settings.backup.as_ref().map_or(world.nodes.len(), |backup| backup.publish_max)
}
