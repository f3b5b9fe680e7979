//! A reduced model of SWIM with Lifeguard that tracks only the detection of one dead member.
//!
//! Real nodes each hold a full member table, so 10,000 of them do not fit in memory. This model needs a few words per
//! member. A test compares it with the real code in smaller clusters. It omits loss, health scores and push/pull.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use picored::membership::Timing;
use picored::rng::Rng;

use crate::engine::net::Link;
use crate::engine::settings::picored_timing;
use crate::engine::world::World;
use crate::stories::table::{Detection, kill_and_watch, suspicion_max, suspicion_min};
use crate::{first_seed, mins, sample, say};

/// The gossip about the dead member. A newer message replaces an older one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum News {
    SuspectedBy(usize),
    Dead,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum What {
    Probe,
    ProbeFailed,
    Gossip,
    Told(News),
    /// A ping arrived. Its ack carries pending gossip.
    Asked {
        by: usize,
    },
    SuspicionEnds,
}

#[derive(Default)]
struct Node {
    /// Probes until the dead member's turn. The next field counts the rest of the round.
    turn: usize,
    left: usize,
    /// The start of the suspicion, and the nodes that raised it.
    suspects: Option<(Duration, Vec<usize>)>,
    /// When this node declared the member failed.
    knows: Option<Duration>,
    news: Option<News>,
    /// How often the current message was sent.
    sent: u32,
    gossips: bool,
}

struct Model {
    timing: Timing,
    rng: Rng,
    now: Duration,
    nodes: Vec<Node>,
    queue: BinaryHeap<Reverse<(Duration, u64, usize, What)>>,
    pushed: u64,
}

impl Model {
    /// Creates the survivors at the moment when one member is killed.
    fn new(members: usize, seed: u64) -> Self {
        let nodes = (1..members).map(|_| Node::default()).collect();
        let (timing, rng) = (picored_timing(), Rng::new(seed));
        let mut model = Self { timing, rng, now: Duration::ZERO, nodes, queue: BinaryHeap::new(), pushed: 0 };
        for node in 0..members - 1 {
            model.shuffle(node);
            // Start at a random point of the round and of the probe interval.
            let passed = model.rng.below(members - 1);
            let ring = &mut model.nodes[node];
            (ring.left, ring.turn) = (ring.left - passed, ring.turn.wrapping_sub(passed));
            let phase = model.rng.duration_below(model.timing.probe_interval);
            model.push(phase, node, What::Probe);
        }
        model
    }

    fn push(&mut self, after: Duration, node: usize, what: What) {
        self.pushed += 1;
        self.queue.push(Reverse((self.now + after, self.pushed, node, what)));
    }

    /// The time that a datagram takes in the simulator.
    fn delay(&mut self) -> Duration {
        let link = Link::default();
        link.delay + self.rng.duration_below(link.jitter)
    }

    fn shuffle(&mut self, node: usize) {
        let others = self.nodes.len();
        (self.nodes[node].left, self.nodes[node].turn) = (others, self.rng.below(others));
    }

    fn other(&mut self, node: usize) -> usize {
        let other = self.rng.below(self.nodes.len() - 1);
        other + usize::from(other >= node)
    }

    /// Returns the pending message until it reaches memberlist's `retransmitLimit`.
    fn news_of(&mut self, node: usize) -> Option<News> {
        let members = self.nodes.len() + 1;
        let limit = self.timing.retransmit_mult * ((members + 1) as f64).log10().ceil() as u32;
        let node = &mut self.nodes[node];
        let news = node.news.filter(|_| node.sent < limit);
        node.sent += u32::from(news.is_some());
        news
    }

    fn tell(&mut self, node: usize, to: usize) {
        if let Some(news) = self.news_of(node) {
            let delay = self.delay();
            self.push(delay, to, What::Told(news));
        }
    }

    fn probe(&mut self, node: usize) {
        let is_turn = self.nodes[node].turn == 0;
        self.nodes[node].turn = self.nodes[node].turn.wrapping_sub(1);
        self.nodes[node].left -= 1;
        if self.nodes[node].left == 0 {
            self.shuffle(node);
        }
        if !is_turn {
            let other = self.other(node);
            self.tell(node, other);
            let delay = self.delay();
            self.push(delay, other, What::Asked { by: node });
        } else if self.nodes[node].knows.is_none() {
            self.push(self.timing.probe_interval, node, What::ProbeFailed);
        }
        self.push(self.timing.probe_interval, node, What::Probe);
    }

    /// Applies a message that `node` received or raised itself.
    fn learn(&mut self, node: usize, news: News) {
        let now = self.now;
        let knower = &mut self.nodes[node];
        if knower.knows.is_some() {
            return;
        }
        match news {
            News::Dead => knower.knows = Some(now),
            News::SuspectedBy(accuser) => {
                let (_, accusers) = knower.suspects.get_or_insert((now, Vec::new()));
                if accusers.len() > self.timing.suspicion_mult as usize - 2 || accusers.contains(&accuser) {
                    return;
                }
                accusers.push(accuser);
                let ends = self.suspicion_ends(node);
                self.push(ends.saturating_sub(now), node, What::SuspicionEnds);
            }
        }
        (self.nodes[node].news, self.nodes[node].sent) = (Some(news), 0);
        if !core::mem::replace(&mut self.nodes[node].gossips, true) {
            self.push(Duration::ZERO, node, What::Gossip);
        }
    }

    /// Each confirmation shortens the suspicion (memberlist suspicion.go).
    fn suspicion_ends(&self, node: usize) -> Duration {
        let members = self.nodes.len() + 1;
        let (min, max) = (suspicion_min(members, &self.timing), suspicion_max(members, &self.timing));
        let Some((since, accusers)) = &self.nodes[node].suspects else { return Duration::MAX };
        let part = (accusers.len() as f64).ln() / f64::from(self.timing.suspicion_mult - 1).ln();
        *since + max - (max - min).mul_f64(part)
    }

    fn gossip(&mut self, node: usize) {
        for _ in 0..self.timing.gossip_nodes {
            let other = self.other(node);
            self.tell(node, other);
        }
        self.push(self.timing.gossip_interval, node, What::Gossip);
    }

    fn run(mut self) -> Detection {
        while self.nodes.iter().any(|node| node.knows.is_none()) {
            for _ in 0..self.nodes.len() {
                let Reverse((at, _, node, what)) = self.queue.pop().expect("there is always a next probe");
                self.now = at;
                match what {
                    What::Probe => self.probe(node),
                    What::ProbeFailed => self.learn(node, News::SuspectedBy(node)),
                    What::Gossip => self.gossip(node),
                    What::Told(news) => self.learn(node, news),
                    What::Asked { by } => self.tell(node, by),
                    What::SuspicionEnds if self.suspicion_ends(node) <= at => self.learn(node, News::Dead),
                    What::SuspicionEnds => {}
                }
            }
        }
        let times = || self.nodes.iter().filter_map(|node| node.knows);
        Detection { first: times().min().unwrap_or_default(), last: times().max().unwrap_or_default() }
    }
}

/// Simulates `count` kills in a cluster of this size.
pub fn kills(members: usize, count: u64) -> Vec<Detection> {
    sample(count).map(|seed| Model::new(members, seed).run()).collect()
}

#[test]
fn the_model_matches_the_real_detection_times() {
    for (members, count) in [(10, 120), (50, 40)] {
        let mut world = World::new(first_seed()).nodes(members).settled();
        world.inspect_every = mins(1);
        let real: Vec<Detection> = (0..count).map(|_| kill_and_watch(&mut world)).collect();
        let model = kills(members, 400);
        for pick in [|kill: &Detection| kill.first, |kill: &Detection| kill.last] {
            let mean = |kills: &[Detection]| kills.iter().map(pick).sum::<Duration>() / kills.len() as u32;
            let (real, model) = (mean(&real), mean(&model));
            say(&format!("  {members} members: {real:.1?} on average, the model says {model:.1?}"));
            assert!(
                real.abs_diff(model) < real / 10,
                "{members} members: {real:?}, the model says {model:?}"
            );
        }
    }
}
