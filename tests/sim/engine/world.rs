//! The API for scenarios: build a cluster, inject faults and advance time.
//!
//! [`crate::engine::event_loop`] drives the agents, and [`crate::engine::observe`] inspects them.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use picored::membership::Timing;
use picored::rng::{Rng, Seed};
use picored::time::Instant;
use serde::{Deserialize, Serialize};

use crate::engine::disk::Memory;
use crate::engine::event_loop::Entry;
use crate::engine::invariants::INSPECT_EVERY;
use crate::engine::net::{INTERNET, Net};
use crate::engine::node::{Behaviour, Health, Node};
use crate::engine::orders::Orders;
use crate::engine::outside::{Outside, Write};
use crate::engine::settings::{Joins, Settings, first_address, picored_timing, place};
use crate::engine::trace::Trace;
use crate::promises::Watch;
use crate::{millis, mins, secs};

/// A condition that must hold after every step, with its failure message.
type Always = (&'static str, Box<dyn Fn(&World) -> bool>);

/// How a node crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Down {
    /// Power cut: its packets and its kernel are gone too.
    Machine,
    /// The kernel is still there: connections are refused or reset.
    Process,
}

pub struct World {
    pub seed: u64,
    pub now: Instant,
    pub rng: Rng,
    pub settings: Settings,
    pub nodes: Vec<Node>,
    pub net: Net,
    pub outside: Outside,
    /// Visitors have no route to these servers. The servers still reach the provider and the witnesses.
    pub cut_off: BTreeSet<usize>,
    pub orders: Orders,
    pub watch: Watch,
    /// Since when doors keep visitors from every server that has power.
    pub all_closed_since: Option<Instant>,
    /// By (time, sequence).
    pub queue: BinaryHeap<Entry>,
    /// Wake-up times by node. Entries that differ from [`Node::wake`] are stale.
    pub timers: BinaryHeap<Reverse<(Instant, usize)>>,
    pub sequence: u64,
    pub steps: u64,
    /// The one packet buffer.
    pub buffer: Vec<u8>,
    /// How often the invariants that query every node are checked.
    pub inspect_every: Duration,
    pub inspect_at: Instant,
    pub inspected: u64,
    /// Witnesses that do not answer.
    pub witness_off: BTreeSet<usize>,
    /// The time of the last change to the network or to a process.
    pub disturbed_at: Instant,
    /// The addresses of nodes that an operator forgot, until they run and are published again.
    pub forgotten: BTreeSet<IpAddr>,
    /// Requested maintenance, acknowledged or not: (node, app, node on which the command ran).
    pub maint: BTreeSet<(String, String, String)>,
    /// The primary, although some files name another.
    pub promoted: Option<Box<str>>,
    /// A server was promoted without a last copy.
    pub has_promoted_blindly: bool,
    /// The number of the last write that a server has stored.
    pub last_write: u32,
    /// The name servers give a proxy's addresses.
    pub hides_dns: bool,
    always: Vec<Always>,
    /// The datagrams that an eavesdropper recorded: (from, to, bytes).
    pub overheard: Option<Vec<(SocketAddr, SocketAddr, Vec<u8>)>>,
    pub trace: Option<Trace>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let net = Net::new(rng.next_u64());
        Self {
            seed,
            now: Instant::ZERO + secs(1_000),
            rng,
            settings: Settings::default(),
            nodes: Vec::new(),
            net,
            outside: Outside::default(),
            cut_off: BTreeSet::new(),
            orders: Orders::default(),
            watch: Watch::default(),
            all_closed_since: None,
            queue: BinaryHeap::new(),
            timers: BinaryHeap::new(),
            sequence: 0,
            steps: 0,
            buffer: Vec::new(),
            inspect_every: INSPECT_EVERY,
            inspect_at: Instant::ZERO,
            inspected: 0,
            witness_off: BTreeSet::new(),
            disturbed_at: Instant::ZERO,
            forgotten: BTreeSet::new(),
            maint: BTreeSet::new(),
            promoted: None,
            has_promoted_blindly: false,
            last_write: 0,
            hides_dns: false,
            always: Vec::new(),
            overheard: None,
            trace: Trace::open(seed),
        }
    }

    // Building.

    /// Adds nodes `n1`, `n2`, …; they are not started.
    pub fn nodes(mut self, count: usize) -> Self {
        for _ in 0..count {
            self.nodes.push(Node::new(self.nodes.len(), self.settings.timing.clone()));
        }
        self
    }

    /// Adds a node whose machine is off, and returns its name.
    pub fn add_node(&mut self) -> String {
        let mut node = Node::new(self.nodes.len(), self.settings.timing.clone());
        node.powered = false;
        node.health = vec![Health::Up; self.settings.apps.len()];
        let name = node.name.clone();
        self.nodes.push(node);
        name
    }

    /// Every node serves it, and the handler `dns` publishes it.
    pub fn app(mut self, name: &str) -> Self {
        self.settings.apps.push(name.to_string());
        self
    }

    pub fn with(mut self, change: impl FnOnce(&mut Settings)) -> Self {
        change(&mut self.settings);
        self
    }

    pub fn loss(mut self, part: f64) -> Self {
        self.net.link.loss = part;
        self
    }

    pub fn timing_of(mut self, node: &str, change: impl FnOnce(&mut Timing)) -> Self {
        let mut timing = picored_timing();
        change(&mut timing);
        self.node_mut(node).timing = timing;
        self
    }

    /// Starts all nodes within two seconds.
    pub fn started(mut self) -> Self {
        self.start_all();
        self
    }

    /// Starts all nodes, and runs until they see each other and the records are correct.
    pub fn settled(self) -> Self {
        let mut world = self.started();
        let joined = world.run_until(mins(3), Self::all_see_all);
        assert!(joined.is_some(), "{}", world.blame("the cluster did not come together within 3 min"));
        if !world.settings.apps.is_empty() && world.settings.handler {
            let right = world.run_until(mins(3), |world| world.records_are_right());
            assert!(right.is_some(), "{}", world.blame("the records were not right within 3 min"));
        }
        world
    }

    /// From now on this holds after every step.
    pub fn always(&mut self, claim: &'static str, holds: impl Fn(&World) -> bool + 'static) {
        self.always.push((claim, Box::new(holds)));
    }

    pub fn check_always(&self) {
        for (claim, holds) in &self.always {
            assert!(holds(self), "{}", self.blame(claim));
        }
    }

    // Lookups.

    pub fn index(&self, name: &str) -> usize {
        let found = self.nodes.iter().position(|node| node.name == name);
        found.unwrap_or_else(|| panic!("no node {name} in this world"))
    }

    /// Returns the node that has this address now.
    pub fn owner(&self, addr: SocketAddr) -> Option<usize> {
        let place = place(addr);
        // Hardly any node ever moves.
        match self.nodes.get(place) {
            Some(node) if node.addr == addr => Some(place),
            _ => self.nodes.iter().position(|node| node.addr == addr || node.sends_from == Some(addr)),
        }
    }

    pub fn node(&self, name: &str) -> &Node {
        &self.nodes[self.index(name)]
    }

    pub fn node_mut(&mut self, name: &str) -> &mut Node {
        let index = self.index(name);
        &mut self.nodes[index]
    }

    pub fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Adds the time and the seed to a failure message.
    pub fn blame(&self, what: &str) -> String {
        format!("at {:?} with seed {}: {what}\n{}", self.now, self.seed, self.picture())
    }

    // Actions.

    /// Records a change that the nodes need time to notice.
    pub fn disturb(&mut self) {
        self.disturbed_at = self.now;
    }

    fn interrupt(&mut self, index: usize) {
        self.disturb();
        let node = &self.nodes[index];
        // Gossip takes a moment to tell of a run's end.
        let is_untold = |write: &Write| write.by == node.name && self.now.since(write.at) < secs(1);
        if node.runs.values().any(|run| run.told.handler.starts_with("dns"))
            || self.outside.writes.last().is_some_and(is_untold)
        {
            self.nodes[index].run_interrupted_at = Some(self.now);
        }
    }

    /// Starts a process with the state file of the previous process.
    pub fn start(&mut self, name: &str) {
        self.start_with(name, Memory::Kept);
    }

    pub fn start_with(&mut self, name: &str, memory: Memory) {
        let index = self.index(name);
        self.start_index_with(index, memory);
    }

    pub fn start_index(&mut self, index: usize) {
        self.start_index_with(index, Memory::Kept);
    }

    pub fn start_index_with(&mut self, index: usize, memory: Memory) {
        let seed = Seed::from_u64(self.rng.next_u64());
        assert!(!self.nodes[index].is_running(), "{} runs already", self.nodes[index].name);
        self.disturb();
        if matches!(memory, Memory::Older | Memory::Damaged) || self.nodes[index].disk.is_stale {
            self.orders.handle_old_state();
        }
        self.load_address(index, memory);
        let names = self.names();
        self.nodes[index].start(&self.settings, &names, seed, self.now, memory);
        self.drain(index);
    }

    /// Starts all that do not run, within two seconds.
    pub fn start_all(&mut self) {
        self.start_all_within(secs(2));
    }

    pub fn start_all_within(&mut self, time: Duration) {
        let can = |node: &Node| !node.is_running() && !node.gone_for_good;
        let mut order: Vec<usize> = (0..self.nodes.len()).filter(|&i| can(&self.nodes[i])).collect();
        self.rng.shuffle(&mut order);
        let pause = time / (order.len().max(1) as u32);
        for index in order {
            if !self.nodes[index].is_running() {
                self.start_index(index);
            }
            self.run_for(pause);
        }
    }

    pub fn crash(&mut self, name: &str, how: Down) {
        let index = self.index(name);
        self.crash_index(index, how);
    }

    pub fn crash_index(&mut self, index: usize, how: Down) {
        self.interrupt(index);
        let life = self.nodes[index].life;
        match how {
            Down::Machine => self.nodes[index].cut_power(),
            Down::Process => {
                self.nodes[index].clear();
                self.resume_children(index);
            }
        }
        self.drop_streams(index, life);
    }

    /// Stops the process, like SIGSTOP. Its machine keeps running and queues its inputs.
    pub fn freeze(&mut self, name: &str) {
        self.interrupt(self.index(name));
        let node = self.node_mut(name);
        node.frozen = node.is_running();
    }

    /// Suspends the whole machine.
    pub fn suspend(&mut self, name: &str) {
        self.freeze(name);
        let node = self.node_mut(name);
        node.suspended = node.frozen;
    }

    /// Resumes the node. It handles all queued inputs first, and then its deadlines.
    pub fn thaw(&mut self, name: &str) {
        let index = self.index(name);
        self.thaw_index(index);
    }

    /// The date on this machine jumps.
    pub fn set_clock(&mut self, name: &str, off_secs: i64) {
        let now = self.now;
        let index = self.index(name);
        self.nodes[index].clock_off = off_secs;
        let date = self.nodes[index].date(now);
        if let Some(agent) = &mut self.nodes[index].agent {
            agent.handle_wall_clock(now, date);
            self.drain(index);
        }
    }

    /// Makes the node leave the cluster and exit.
    pub fn leave(&mut self, name: &str) {
        let index = self.index(name);
        let now = self.now;
        // First of all it withdraws its apps.
        for app in self.settings.apps.clone() {
            self.note_withdrawal(index, &app);
        }
        if let Some(agent) = &mut self.nodes[index].agent {
            agent.leave(now);
            self.nodes[index].has_left = true;
            self.disturb();
            self.drain(index);
        }
    }

    /// Makes the node exit without leaving, once its handlers have ended.
    pub fn stop(&mut self, name: &str) {
        let index = self.index(name);
        let now = self.now;
        if let Some(agent) = &mut self.nodes[index].agent {
            agent.stop(now);
            self.nodes[index].minute.reasons += 1;
            self.disturb();
            self.drain(index);
        }
    }

    /// Takes effect at the next start, as a changed address does.
    pub fn move_to_new_address(&mut self, name: &str) {
        let index = self.index(name);
        assert!(!self.nodes[index].is_running(), "{name} runs");
        // Any place of the first numbering that is not taken.
        let free = (100..).map(first_address).find(|addr| self.nodes.iter().all(|node| node.addr != *addr));
        let addr = free.expect("there are more addresses than nodes");
        self.nodes[index].addr = addr;
        self.nodes[index].addresses.push(addr.ip());
    }

    pub fn cut(&mut self, a: &str, b: &str) {
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    pub fn cut_one_way(&mut self, from: &str, to: &str) {
        self.disturb();
        let (from, to) = (self.index(from), self.index(to));
        self.net.cut_one_way(from, to);
    }

    /// Cuts this node off from all hosts outside the cluster, including DNS and the witnesses.
    pub fn cut_from_internet(&mut self, name: &str) {
        self.disturb();
        let index = self.index(name);
        self.net.cut_one_way(index, INTERNET);
        self.net.cut_one_way(INTERNET, index);
    }

    /// Blocks only this node's gossip, in both directions.
    pub fn block_gossip(&mut self, name: &str) {
        self.disturb();
        let index = self.index(name);
        for other in (0..self.nodes.len()).filter(|&other| other != index) {
            self.net.block_gossip(index, other);
            self.net.block_gossip(other, index);
        }
    }

    /// Drops all connections to this node's apps. Gossip and its own checks still work.
    pub fn block_apps(&mut self, name: &str) {
        let index = self.index(name);
        self.net
            .firewalls
            .extend((0..self.nodes.len()).filter(|&from| from != index).map(|from| (from, index)));
    }

    /// Nothing passes between the named nodes and the others.
    pub fn partition(&mut self, side: &[&str]) {
        self.disturb();
        let inside: Vec<usize> = side.iter().map(|name| self.index(name)).collect();
        for a in 0..self.nodes.len() {
            for b in 0..self.nodes.len() {
                if inside.contains(&a) != inside.contains(&b) {
                    self.net.cut_one_way(a, b);
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.disturb();
        self.net.heal();
    }

    /// Whether an operator has put the app into maintenance on this node.
    pub fn is_withdrawn(&self, node: &str, app: &str) -> bool {
        self.maint.iter().any(|(whom, what, _)| whom == node && what == app)
    }

    /// Reduces its `join` list to the first node.
    pub fn let_join_first_only(&mut self, name: &str) {
        let own = Settings { joins: Joins::First(1), ..self.settings.clone() };
        self.node_mut(name).settings = Some(own);
    }

    pub fn set_health(&mut self, name: &str, app: &str, health: Health) {
        let app = self.settings.apps.iter().position(|known| known == app).expect("the app is known");
        self.node_mut(name).health[app] = health;
    }

    /// Sets the behaviour of this node's next runs.
    pub fn script(&mut self, name: &str, runs: impl IntoIterator<Item = Behaviour>) {
        self.node_mut(name).script.extend(runs);
    }

    /// Frees the recorded log lines, unread replies, runs and writes, and the spare room of the queues.
    pub fn forget_history(&mut self) {
        for node in &mut self.nodes {
            (node.notes, node.replies) = Default::default();
            node.inbox.shrink_to_fit();
        }
        self.queue.shrink_to_fit();
        self.timers.shrink_to_fit();
        crate::promises::mailbox::keep_open_alarms(self);
        // The promises judge a run by the runs before it, so the last ones stay.
        let (starts, writes) = (&mut self.outside.starts, &mut self.outside.writes);
        *starts = starts.split_off(starts.len().saturating_sub(self.nodes.len()));
        *writes = writes.split_off(writes.len().saturating_sub(self.nodes.len()));
    }

    // Letting time pass.

    pub fn run_for(&mut self, time: Duration) {
        self.run_to(self.now + time);
    }

    pub fn run_to(&mut self, end: Instant) {
        while self.step(end) {}
    }

    /// Runs until `done`, which is checked twice a second. Returns the time taken, or `None` after `limit`.
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut done: impl FnMut(&mut Self) -> bool,
    ) -> Option<Duration> {
        let start = self.now;
        loop {
            if done(self) {
                return Some(self.now.since(start));
            }
            if self.now.since(start) >= limit {
                return None;
            }
            self.run_for(millis(500));
        }
    }

    /// Like [`World::run_until`], but panics after `limit`.
    pub fn expect_within(
        &mut self,
        limit: Duration,
        what: &str,
        done: impl FnMut(&mut Self) -> bool,
    ) -> Duration {
        let took = self.run_until(limit, done);
        took.unwrap_or_else(|| {
            let picture = self.full_picture();
            panic!("at {:?} with seed {}: not within {limit:?}: {what}\n{picture}", self.now, self.seed)
        })
    }
}
