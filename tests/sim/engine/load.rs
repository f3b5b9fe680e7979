//! Visitors of the first app, their DNS caches, and servers of limited capacity.
//!
//! The same visitors also go to two more sets of servers with the same faults: one behind plain round-robin, and one behind an
//! ideal watcher. Requests are a fluid, measured in seconds of one server's work.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use picored::rng::Rng;
use picored::time::Instant;

use crate::engine::node::{Health, Node};
use crate::engine::world::World;
use crate::{mins, secs};

/// How long it may take to find that a server fails a share of its requests, or that it has stopped failing.
pub const PROOF_TIME: Duration = mins(11);

/// An answer that takes longer is slow.
const SLOW: Duration = secs(4);
/// How soon the ideal watcher changes DNS.
const IDEAL_DELAY: Duration = secs(10);

pub struct Traffic {
    /// A server answers 502 when this much work is waiting. Visitors wait that long.
    backlog: Duration,
    /// The answers of the last TTL, one for each second. Each has an equal share of the visitors.
    caches: VecDeque<Vec<usize>>,
    /// The servers that plain round-robin has.
    pub plain: Vec<usize>,
    plain_queues: Vec<Queue>,
    /// The server that the operator has taken out.
    pub in_turn: Option<usize>,
    /// Like `caches`, followed by the answers that the ideal watcher is about to give.
    ideal_answers: VecDeque<Vec<usize>>,
    ideal_queues: Vec<Queue>,
    /// With this, visitors arrive at random, so the queues of equal servers differ.
    pub chance: Option<Rng>,
    pub losses: Losses,
    /// For each second: its requests, and how many more were lost than with plain round-robin.
    seconds: Vec<(Instant, f64, f64)>,
}

/// All requests, and those that were lost with each way to run DNS.
#[derive(Clone, Copy, Default)]
pub struct Losses {
    pub requests: f64,
    pub picored: f64,
    pub plain: f64,
    pub ideal: f64,
}

/// The requests that wait at one server. Its checks wait with them.
#[derive(Clone, Copy, Default)]
pub struct Queue {
    pub wait: Duration,
    /// The share of new requests that find no room.
    pub overflow: f64,
}

impl Traffic {
    pub fn new(world: &World, ttl: Duration, backlog: Duration) -> Self {
        let caches = vec![published(world); ttl.as_secs() as usize].into();
        let plain_queues = vec![Queue::default(); world.nodes.len()];
        let plain = Vec::from_iter(0..world.nodes.len());
        Self {
            backlog,
            caches,
            plain,
            in_turn: None,
            ideal_answers: vec![published(world); (ttl + IDEAL_DELAY).as_secs() as usize].into(),
            ideal_queues: plain_queues.clone(),
            plain_queues,
            chance: None,
            losses: Losses::default(),
            seconds: Vec::new(),
        }
    }

    /// `load` is the share of the capacity of all servers, dead ones too.
    pub fn run(&mut self, world: &mut World, load: f64, time: Duration) {
        for _ in 0..time.as_secs() {
            let (requests, before) =
                (load * world.nodes.len() as f64, self.losses.picored - self.losses.plain);
            self.visit(world, requests);
            self.seconds.push((world.now, requests, self.losses.picored - self.losses.plain - before));
            note_impaired(world);
            world.run_for(secs(1));
        }
    }

    pub fn forget_losses(&mut self) {
        self.losses = Losses::default();
    }

    pub fn lost_percent(&self) -> f64 {
        100.0 * self.losses.picored / self.losses.requests
    }

    pub fn plain_lost_percent(&self) -> f64 {
        100.0 * self.losses.plain / self.losses.requests
    }

    /// How many percentage points more were lost in this time than with plain round-robin.
    pub fn excess(&self, time: &Range<Instant>) -> f64 {
        let seconds = || self.seconds.iter().filter(|(at, ..)| time.contains(at));
        100.0 * seconds().map(|(.., excess)| excess).sum::<f64>()
            / seconds().map(|(_, requests, _)| requests).sum::<f64>()
    }

    /// A server's part of this second's visitors. It varies as much as with the four requests a second of `make visitors`.
    fn weight(&mut self) -> f64 {
        self.chance.as_mut().map_or(1.0, |rng| 0.1 + rng.below(19) as f64 / 10.0)
    }

    fn visit(&mut self, world: &mut World, requests: f64) {
        self.caches.pop_front();
        self.caches.push_back(published(world));

        let weights = Vec::from_iter(world.nodes.iter().map(|_| self.weight()));
        let mut arrivals = vec![0.0; world.nodes.len()];
        for answer in &self.caches {
            let share = requests / self.caches.len() as f64;
            spread(share, answer, &weights, &mut arrivals, |index| refuses(&world.nodes[index], world.now));
        }

        let at_web_servers = std::mem::replace(&mut arrivals, vec![0.0; world.nodes.len()]);
        for (node, requests) in world.nodes.iter().zip(at_web_servers) {
            spread(requests, &world.serving_for(node), &weights, &mut arrivals, |_| false);
        }

        let mut plain_arrivals = vec![0.0; world.nodes.len()];
        spread(requests, &self.plain, &weights, &mut plain_arrivals, |index| {
            is_port_closed(&world.nodes[index])
        });

        self.ideal_answers.pop_front();
        self.ideal_answers.push_back(self.ideal_answer(world, requests));
        let mut ideal_arrivals = vec![0.0; world.nodes.len()];
        for answer in self.ideal_answers.range(..self.caches.len()) {
            let share = requests / self.caches.len() as f64;
            spread(share, answer, &weights, &mut ideal_arrivals, |index| is_port_closed(&world.nodes[index]));
        }

        self.losses.requests += requests;
        self.losses.ideal += requests;
        self.losses.picored += requests;
        self.losses.plain += requests;
        for (index, node) in world.nodes.iter_mut().enumerate() {
            let is_reached = node.powered && !world.cut_off.contains(&index);
            let success =
                if is_reached && node.health[0] == Health::Up { 1.0 - node.failure_share } else { 0.0 };
            self.losses.picored -= success * node.queue.admit(arrivals[index], self.backlog);
            self.losses.plain -=
                success * self.plain_queues[index].admit(plain_arrivals[index], self.backlog);
            self.losses.ideal -=
                success * self.ideal_queues[index].admit(ideal_arrivals[index], self.backlog);
        }
    }

    /// The servers that fail no request, and as many of the next best as the load needs. DNS stays as it is if none works.
    fn ideal_answer(&self, world: &World, requests: f64) -> Vec<usize> {
        let works = |node: &&Node| {
            node.serves(0) && !world.cut_off.contains(&node.index) && self.in_turn != Some(node.index)
        };
        let mut best = Vec::from_iter(world.nodes.iter().filter(works));
        best.sort_by(|a, b| a.failure_share.total_cmp(&b.failure_share));

        let sound = best.iter().filter(|node| node.failure_share == 0.0).count();
        let places = world.settings.backup.as_ref().map_or(usize::MAX, |backup| backup.publish_max);
        best.truncate(sound.max(requests.ceil() as usize).min(places));
        if best.is_empty() {
            return self.ideal_answers.back().cloned().unwrap_or_default();
        }
        best.into_iter().map(|node| node.index).collect()
    }
}

impl World {
    /// Notes the faults that can put an app under strain, and forgets old impairments.
    pub fn note_misbehaviour(&mut self) {
        for node in &mut self.nodes {
            if matches!(node.health.first(), Some(Health::Wrong | Health::Hang)) {
                node.misbehaved_at = Some(self.now);
            }
            node.impaired_until.take_if(|until| *until <= self.now);
        }
    }
}

impl Queue {
    /// Works for one second. Returns how much of `arrivals` has found room.
    fn admit(&mut self, arrivals: f64, backlog: Duration) -> f64 {
        let waiting = (self.wait.as_secs_f64() + arrivals - 1.0).max(0.0);
        let rejected = (waiting - backlog.as_secs_f64()).max(0.0);

        self.wait = Duration::from_secs_f64(waiting - rejected);
        self.overflow = if rejected > 0.0 { rejected / arrivals } else { 0.0 };
        arrivals - rejected
    }
}

/// An impairment counts for [`PROOF_TIME`]. A server proves nothing without its picored, nor does a backup while no
/// published server is well.
fn note_impaired(world: &mut World) {
    let (now, in_dns) = (world.now, published(world));
    let is_well = |node: &Node| node.powered && node.health[0] == Health::Up && !node.is_impaired();
    let has_well_server = in_dns.iter().any(|&index| is_well(&world.nodes[index]));
    // picored cannot tell a flaky server from an overloaded one.
    let is_overloaded = in_dns.iter().any(|&index| world.nodes[index].is_impaired());

    for node in &mut world.nodes {
        let is_untested = world.settings.backup.is_some() && !has_well_server;
        // Only answers can show that it has stopped failing.
        let gives_no_proof = is_untested || !node.is_running() || node.health[0] == Health::Hang;
        // A backup that fails during an overload counts as strained, whatever the cause.
        let failed_at = node.misbehaved_at.max(node.text_lost_at);
        let fails = failed_at.is_some_and(|at| now.since(at) < secs(30));
        let seems_strained = is_untested && is_overloaded && fails;
        if node.is_impaired() || seems_strained || (node.was_impaired() && gives_no_proof) {
            node.impaired_until = Some(now + PROOF_TIME);
        }
    }
}

/// A browser tries the next address of an answer if a server refuses it.
fn spread(
    requests: f64,
    answer: &[usize],
    weights: &[f64],
    arrivals: &mut [f64],
    refuses: impl Fn(usize) -> bool,
) {
    let accepting: Vec<usize> = answer.iter().copied().filter(|&index| !refuses(index)).collect();
    let total: f64 = accepting.iter().map(|&index| weights[index]).sum();
    for &index in &accepting {
        arrivals[index] += requests * weights[index] / total;
    }
}

fn refuses(node: &Node, now: Instant) -> bool {
    is_port_closed(node) || node.door.is_closed(now)
}

fn is_port_closed(node: &Node) -> bool {
    node.powered && node.health[0] == Health::Down
}

/// An address from which its server has moved is left out.
fn published(world: &World) -> Vec<usize> {
    let records = world.records("web");
    world.nodes.iter().filter(|node| records.contains(&node.name)).map(|node| node.index).collect()
}

impl Node {
    /// The share of requests that fail although the app is healthy.
    pub fn failing_share(&self) -> f64 {
        1.0 - (1.0 - self.failure_share) * (1.0 - self.queue.overflow)
    }

    /// A late answer impairs it, like any other slowness.
    pub fn note_answer(&mut self, now: Instant, took: Duration) {
        if took > SLOW {
            self.impaired_until = Some(now + PROOF_TIME);
        }
    }

    pub fn was_impaired(&self) -> bool {
        self.impaired_until.is_some()
    }

    /// Its check's request for a late answer may have been lost in a hang, and waits for a minute.
    pub fn may_seem_to_hang(&self, now: Instant) -> bool {
        let has_hung = self.misbehaved_at.is_some_and(|at| now.since(at) < mins(1));
        has_hung && self.slowness + self.queue.wait > secs(10)
    }

    pub fn is_impaired(&self) -> bool {
        self.failing_share() > 0.0 || self.slowness + self.queue.wait > SLOW
    }
}
