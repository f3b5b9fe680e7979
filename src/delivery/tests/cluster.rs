//! Tests that several nodes converge on the correct published set when they see each other's tags a second late.

use super::*;
use crate::rng::Rng;

const NODES: [&str; 3] = ["fra1", "nyc1", "par1"];
const TICK: Duration = Duration::from_millis(500);

struct Cluster {
    rng: Rng,
    now: Instant,
    nodes: Vec<Node>,
    goal: Vec<u8>,
    outside: Vec<IpAddr>,
    started: usize,
}

struct Node {
    delivery: Delivery,
    alive: bool,
    /// The tags of the last two ticks, oldest first.
    shown: Vec<Meta>,
    run: Option<(RunId, Run, Instant)>,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let node = |n: u64| Node {
            delivery: Delivery::new(NODES[n as usize].into(), &[sync_one()], seed ^ n, Instant::ZERO),
            alive: true,
            shown: vec![meta(&[("h.dns.web".into(), "n:0:-".into())]); 2],
            run: None,
        };
        let nodes = (0..3).map(node).collect();
        let (rng, now) = (Rng::new(seed), Instant::ZERO);
        Self { rng, now, nodes, goal: vec![1, 2, 3], outside: vec![], started: 0 }
    }

    /// Ends the finished runs, each failing with probability `fail`, and updates every node.
    fn tick(&mut self, fail: f64) {
        self.now += TICK;
        for index in 0..NODES.len() {
            self.end_run(index, fail);
            let mut scene = Scene { has_spares: true, ..Scene::new(sync_one()) };
            scene.members = self.members(index);
            let Some(node) = self.nodes.get_mut(index).filter(|node| node.alive) else { continue };
            core::mem::swap(&mut scene.delivery, &mut node.delivery);
            (scene.now, scene.goal) = (self.now, Some(self.goal.clone()));
            scene.look();
            core::mem::swap(&mut scene.delivery, &mut node.delivery);
            let asked = scene.asked_peer();
            for (id, run) in scene.runs() {
                self.started += 1;
                node.run = Some((id, run, self.now + self.rng.duration_below(secs(20))));
            }
            node.shown.push(meta_of(&node.delivery));
            node.shown.remove(0);
            if let Some(name) = asked {
                let peer = self.nodes.iter().find(|peer| peer.alive && peer.delivery.me == name);
                let answer = peer.map(|peer| peer.delivery.shared_records());
                self.nodes[index].delivery.handle_records(self.now, &name, answer.as_deref());
            }
        }
        let at_it = self.nodes.iter().filter(|node| node.run.is_some()).count();
        let describe = |node: &Node| {
            let seen = crate::wire::serf::tag(&node.shown[0], "h.dns.web");
            format!("alive {}, shows {:?}, seen as {seen:?}", node.alive, node.delivery.tags())
        };
        assert!(at_it <= 1, "{at_it} runs at once: {:#?}", Vec::from_iter(self.nodes.iter().map(describe)));
    }

    fn end_run(&mut self, index: usize, fail: f64) {
        let failed = self.rng.chance(fail);
        let Some(node) = self.nodes.get_mut(index) else { return };
        let Some((id, run, _)) = node.run.take_if(|(_, _, end)| *end <= self.now) else { return };
        if !failed {
            let addrs = env(&run, "PICORED_UP_ADDRS").split_whitespace();
            self.outside = addrs.map(|addr| addr.parse().expect("an address")).collect();
        }
        if node.alive {
            node.delivery.handle_exit(self.now, id, Exit::Code(i32::from(failed)), b"");
        }
    }

    fn members(&self, viewer: usize) -> Vec<Member> {
        let all = NODES.iter().zip(&self.nodes).enumerate();
        all.map(|(index, (name, node))| {
            let mut member = member(name);
            member.state = if node.alive { MemberState::Alive } else { MemberState::Dead };
            member.meta = if index == viewer { meta(&[]) } else { node.shown.first().expect("one").clone() };
            member
        })
        .collect()
    }

    fn is_right(&self) -> bool {
        self.outside == self.goal.iter().map(|&n| ip(n)).collect::<Vec<_>>()
    }
}

/// Method: sets change, runs fail, and nodes die and return without state. After the faults stop, the published set
/// must become correct and the runs must stop.
#[test]
fn nodes_with_the_same_view_converge_without_overlapping_runs() {
    for seed in 0..60 {
        let mut cluster = Cluster::new(seed);
        for tick in 0..1_000 {
            if cluster.rng.chance(0.02) {
                cluster.goal = (1..=3).filter(|_| cluster.rng.chance(0.6)).collect();
            }
            let victim = cluster.rng.below(3);
            let alive = cluster.nodes.iter().filter(|node| node.alive).count();
            if let Some(node) = cluster.nodes.get_mut(victim)
                && tick % 100 == 50
                && (alive > 2 || !node.alive)
            {
                // Its last tags still arrive. Nobody could wait for a run that was never announced.
                node.shown = vec![meta_of(&node.delivery); 2];
                let was_alive = core::mem::replace(&mut node.alive, false);
                // A node returns only after its orphaned run has ended.
                if !was_alive && node.run.is_none() {
                    node.alive = true;
                    node.delivery = Delivery::new(NODES[victim].into(), &[sync_one()], seed, cluster.now);
                }
            }
            cluster.tick(0.3);
        }
        for _ in 0..1_000 {
            cluster.tick(0.0);
        }
        assert!(cluster.started > 5, "SEED={seed}: {} runs test nothing", cluster.started);
        assert!(cluster.is_right(), "SEED={seed}: {:?} instead of {:?}", cluster.outside, cluster.goal);
        let before = cluster.started;
        for _ in 0..200 {
            cluster.tick(0.0);
        }
        assert!(cluster.started - before <= 1, "SEED={seed}: more runs than one resync");
    }
}
