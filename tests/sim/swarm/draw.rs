//! Draws random settings and faults. Each seed enables only some classes of faults.

use std::time::Duration;

use picored::delivery::inputs::line::FIRST_FEW;
use picored::rng::Rng;

use super::plot::{AllDown, Change, Custom, LastRestart, MinUp, Peer, Swarm, Switch};
use crate::engine::disk::Memory;
use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::{Joins, Protocol};
use crate::engine::world::Down;
use crate::plot::{Plot, Server, Step, generator};
use crate::{millis, secs};

/// What a search chooses about its plots. The seed chooses the rest.
#[derive(Default)]
pub struct Recipe {
    pub is_readme: bool,
    pub has_wrong_answers: bool,
    pub publish_max: Option<usize>,
    pub prefer: Vec<Server>,
    pub has_doors: bool,
    pub has_many_sites: bool,
    pub has_long_tags: bool,
    pub is_half_set_up: bool,
    /// There are more nodes than the first few in line, and those may die together.
    pub has_reserve: bool,
}

pub fn plot(seed: u64, adjust: impl FnOnce(&mut Recipe)) -> Plot<Swarm> {
    let mut rng = generator(seed);
    let mut recipe =
        Recipe { is_readme: rng.chance(0.25), has_wrong_answers: rng.chance(0.4), ..Recipe::default() };
    adjust(&mut recipe);

    let servers = if recipe.has_reserve { FIRST_FEW + 1 + rng.below(12) } else { 2 + rng.below(6) };
    let custom = (!recipe.is_readme).then(|| custom(&mut rng, servers, &recipe));
    let cluster = Swarm {
        servers,
        custom,
        refuse: recipe.has_doors,
        publish_max: recipe.publish_max,
        prefer: recipe.prefer,
        long_tags_from: recipe.has_long_tags.then(|| Server(1 + rng.below(servers - 1))),
        half_set_up: recipe.is_half_set_up,
        unsettled: rng.chance(0.5),
        faults_secs: 60 * (3 + rng.below(10) as u64),
        ..Swarm::default()
    };

    let mut author = Author::new(rng, cluster);
    let mut classes = author.some_of(&CLASSES);
    classes.extend(author.some_of(&[(1, Author::go_for_good)]));
    if recipe.has_wrong_answers {
        classes.extend([Author::change_answers as Class; 6]);
    }
    if recipe.has_reserve {
        classes.extend([Author::kill_the_first_few as Class, Author::start_all]);
    }
    author.write(&classes)
}

/// Faults for a cluster with one app that a story has set up. All of them can be undone.
pub fn mendable(seed: u64, servers: usize, time: Duration) -> Plot<Swarm> {
    let cluster = Swarm { servers, faults_secs: time.as_secs(), ..Swarm::default() };
    let mut author = Author::new(generator(seed), cluster);
    let classes = author.some_of(&CLASSES);
    author.write(&classes)
}

fn custom(rng: &mut Rng, servers: usize, recipe: &Recipe) -> Custom {
    use AllDown::{All, Best, Empty, Fallback, Keep};
    let switches = [
        (Switch::Key, 0.3),
        (Switch::Members, 0.3),
        (Switch::NoQuorum, 0.1),
        (Switch::WithdrawSelf, 0.2),
        (Switch::Witnesses, 0.5),
        (Switch::NoVerify, 0.1),
        (Switch::Hosts, 0.2),
        (Switch::Outside, 0.3),
        (Switch::Patient, 0.2),
    ];
    Custom {
        apps: if recipe.has_many_sites { 6 + rng.below(4) } else { 1 + rng.below(2) },
        resync_mins: 2 + rng.below(9) as u64,
        joins: if rng.chance(0.2) { Joins::Chain } else { Joins::First(1 + rng.below(servers.min(3))) },
        protocol: one_of(rng, [Protocol::Tcp, Protocol::Http, Protocol::Https]),
        min_up: one_of(rng, [MinUp::One, MinUp::Two, MinUp::Half]),
        all_down: one_of(rng, [Best, Best, Keep, All, Empty, Fallback]),
        mail: rng.below(8) as u64,
        with: switches
            .into_iter()
            .filter(|(_, share)| rng.chance(*share))
            .map(|(switch, _)| switch)
            .collect(),
    }
}

pub fn one_of<T: Copy, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    choices[rng.below(N)]
}

/// Adds a fault or a repair of one class, given a random server.
type Class = fn(&mut Author, usize);

/// The classes with their weights.
const CLASSES: [(usize, Class); 16] = [
    (6, Author::crash_or_start),
    (2, Author::restart_with_other_memory),
    (3, Author::freeze_or_thaw),
    (4, Author::cut_or_heal),
    (2, Author::block_or_heal),
    (2, Author::change_firewall),
    (2, Author::change_links),
    (5, Author::change_health),
    (4, Author::change_handlers),
    (2, Author::change_egress),
    (2, Author::change_witness),
    (2, Author::leave_or_stop),
    (1, Author::change_clock),
    (2, Author::change_disk),
    (2, Author::change_maintenance),
    (1, |author, server| author.add(server, Change::Sync)),
];

#[derive(Clone, Copy, PartialEq)]
enum Process {
    Running,
    Frozen,
    Ended,
    GoneForGood,
}

/// Writes a plot, and keeps track of what its steps should have done, so that most of them apply.
struct Author {
    rng: Rng,
    plot: Plot<Swarm>,
    at: Duration,
    apps: usize,
    processes: Vec<Process>,
    is_disk_full: Vec<bool>,
    witness_answers: [bool; 2],
}

impl Author {
    fn new(rng: Rng, cluster: Swarm) -> Self {
        Self {
            rng,
            at: Duration::ZERO,
            apps: cluster.custom.as_ref().map_or(1, |custom| custom.apps),
            processes: vec![Process::Running; cluster.servers],
            is_disk_full: vec![false; cluster.servers],
            witness_answers: [true; 2],
            plot: Plot { cluster, steps: Vec::new() },
        }
    }

    fn some_of(&mut self, classes: &[(usize, Class)]) -> Vec<Class> {
        let chosen = classes.iter().filter(|_| self.rng.chance(0.4));
        chosen.flat_map(|&(weight, class)| vec![class; weight]).collect()
    }

    fn write(mut self, classes: &[Class]) -> Plot<Swarm> {
        self.plot.cluster.busy = self.rng.chance(0.4);
        while !classes.is_empty() {
            self.at += millis(1_000 + self.rng.below(20_000) as u64);
            if self.at >= secs(self.plot.cluster.faults_secs) {
                break;
            }
            let (class, server) = (classes[self.rng.below(classes.len())], self.any().0);
            class(&mut self, server);
        }
        self.write_ending();
        self.plot
    }

    /// Some instances stay down, but each app has one that is up.
    fn write_ending(&mut self) {
        let servers = 0..self.processes.len();
        let there = Vec::from_iter(servers.filter(|&server| self.processes[server] != Process::GoneForGood));
        for app in 0..self.apps {
            let up = there[self.rng.below(there.len())];
            let down = there.iter().filter(|&&server| server != up && self.rng.chance(0.3));
            self.plot.cluster.stay_down.extend(down.map(|&server| (Server(server), app)));
        }
        self.plot.cluster.last_restart = LastRestart {
            server: self.any(),
            memory: one_of(&mut self.rng, [Memory::Kept, Memory::Kept, Memory::Damaged, Memory::Lost]),
            away_millis: 1_000 + self.rng.below(8_000) as u64,
        };
    }

    fn any(&mut self) -> Server {
        Server(self.rng.below(self.processes.len()))
    }

    fn way_down(&mut self) -> Down {
        one_of(&mut self.rng, [Down::Machine, Down::Process])
    }

    fn add(&mut self, server: usize, change: Change) {
        let process = &mut self.processes[server];
        *process = match change {
            _ if *process == Process::GoneForGood => return,
            Change::GoForGood => Process::GoneForGood,
            Change::Crash(_) | Change::Leave | Change::Stop => Process::Ended,
            Change::Start(_) | Change::Thaw => Process::Running,
            Change::Freeze | Change::Suspend => Process::Frozen,
            _ => *process,
        };
        self.plot.steps.push(Step::on(self.at, server, change));
    }

    fn add_one_of<const N: usize>(&mut self, server: usize, changes: [Change; N]) {
        let change = one_of(&mut self.rng, changes);
        self.add(server, change);
    }

    fn add_for_all(&mut self, change: Change) {
        self.plot.steps.push(Step::on_all(self.at, change));
    }

    fn crash_or_start(&mut self, server: usize) {
        let has_ended = self.processes[server] == Process::Ended;
        let change = if has_ended { Change::Start(Memory::Kept) } else { Change::Crash(self.way_down()) };
        self.add(server, change);
    }

    fn kill_the_first_few(&mut self, _: usize) {
        let how = self.way_down();
        self.add_for_all(Change::CrashRunner(how));
        let running = self.processes.iter_mut().filter(|process| **process == Process::Running);
        running.take(FIRST_FEW).for_each(|process| *process = Process::Ended);
    }

    fn start_all(&mut self, _: usize) {
        self.add_for_all(Change::Start(Memory::Kept));
        let ended = self.processes.iter_mut().filter(|process| **process == Process::Ended);
        ended.for_each(|process| *process = Process::Running);
    }

    fn restart_with_other_memory(&mut self, server: usize) {
        if self.processes[server] != Process::Ended {
            self.crash_or_start(server);
        }
        self.add_one_of(
            server,
            [Memory::Kept, Memory::Lost, Memory::Older, Memory::Damaged].map(Change::Start),
        );
    }

    fn freeze_or_thaw(&mut self, server: usize) {
        match self.processes[server] {
            Process::Frozen => self.add(server, Change::Thaw),
            Process::Running => self.add_one_of(server, [Change::Freeze, Change::Suspend]),
            Process::Ended | Process::GoneForGood => {}
        }
    }

    fn cut_or_heal(&mut self, server: usize) {
        let peer = Peer::Server(self.any());
        match self.rng.below(5) {
            0 => self.add(server, Change::CutTo(peer)),
            1 => {
                self.add(server, Change::CutTo(peer));
                self.add(server, Change::CutFrom(peer));
            }
            2 => self.add(server, Change::Split),
            3 => self.add(server, Change::HealTo(peer)),
            _ => self.add_for_all(Change::Heal),
        }
    }

    fn block_or_heal(&mut self, server: usize) {
        if self.rng.chance(0.5) {
            self.add(server, Change::BlockGossip)
        } else {
            self.add_for_all(Change::Heal)
        }
    }

    fn change_firewall(&mut self, server: usize) {
        let from = self.any();
        match self.rng.below(3) {
            0 => self.add(server, Change::Firewall(None)),
            1 => self.add(server, Change::Firewall(Some(from))),
            _ => self.add_for_all(Change::OpenFirewalls),
        }
    }

    fn change_links(&mut self, _: usize) {
        let [loss, duplicates, reordered, delay, jitter] =
            [400, 200, 300, 200, 300].map(|max| self.rng.below(max));
        self.add_for_all(Change::Links {
            loss,
            duplicates,
            reordered,
            delay: delay as u64,
            jitter: 1 + jitter as u64,
        });
    }

    fn change_health(&mut self, server: usize) {
        let app = self.rng.below(self.apps);
        let up = one_of(&mut self.rng, [Change::Health(app, Health::Up), Change::Resume(app)]);
        self.add_one_of(server, [up, Change::Health(app, Health::Down), Change::Health(app, Health::Hang)]);
    }

    /// A deployment breaks or repairs the first app, on one server or on all at once.
    fn change_answers(&mut self, server: usize) {
        let change = Change::Health(0, if self.rng.chance(0.6) { Health::Wrong } else { Health::Up });
        if self.rng.chance(0.2) { self.add_for_all(change) } else { self.add(server, change) }
    }

    fn change_handlers(&mut self, server: usize) {
        use Behaviour::{Fail, FailAfter, Hang, IgnoreTerm, Slow, Succeed, Takes};
        let all =
            [Succeed, Slow, Fail(1), Fail(75), Fail(78), FailAfter(1), Takes(secs(25)), Hang, IgnoreTerm];
        self.add_one_of(server, all.map(Change::Handlers));
    }

    fn change_egress(&mut self, server: usize) {
        if self.rng.chance(0.5) {
            self.add_one_of(server, [Change::CutTo(Peer::Internet), Change::CutFrom(Peer::Internet)]);
        } else {
            self.add(server, Change::HealTo(Peer::Internet));
            self.add(server, Change::HealFrom(Peer::Internet));
        }
    }

    fn change_witness(&mut self, _: usize) {
        let witness = self.rng.below(2);
        self.witness_answers[witness] ^= true;
        self.add_for_all(Change::Witness(witness, self.witness_answers[witness]));
    }

    fn leave_or_stop(&mut self, server: usize) {
        if self.processes[server] == Process::Running {
            self.add_one_of(server, [Change::Leave, Change::Stop, Change::Restart]);
        }
    }

    fn change_clock(&mut self, server: usize) {
        self.add_one_of(server, [0, 86_400, -86_400, 3_600, -5].map(Change::ClockOffSecs));
    }

    fn change_disk(&mut self, server: usize) {
        self.is_disk_full[server] ^= true;
        self.add(server, Change::DiskFull(self.is_disk_full[server]));
    }

    fn change_maintenance(&mut self, server: usize) {
        let about = if self.rng.chance(0.5) { Server(server) } else { self.any() };
        let app = self.rng.below(self.apps);
        let change = if self.rng.chance(0.6) { Change::MaintOn } else { Change::MaintOff };
        self.add(server, change(about, app));
    }

    /// Removes a node permanently, unless others need it to join or to keep a majority.
    fn go_for_good(&mut self, server: usize) {
        let named = match self.plot.cluster.custom.as_ref().map_or(Joins::All, |custom| custom.joins) {
            Joins::First(count) => count,
            Joins::All => 0,
            Joins::Chain => return,
        };
        let gone = self.processes.iter().filter(|process| **process == Process::GoneForGood).count();
        if server >= named && 2 * (gone + 1) < self.processes.len() {
            self.add(server, Change::GoForGood);
        }
    }
}
