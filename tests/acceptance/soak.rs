//! Twenty servers suffer an hour of kills, power cuts, cut links, flapping web servers, paused daemons and failing
//! handlers. Every few minutes all faults end, and the records must become right. Daemons that were never restarted
//! must not grow in memory or descriptors.
//!
//! `make soak` runs this with the static program.

use std::collections::BTreeMap;
use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use picored::rng::Rng;
use serde_json::json;

use crate::poller::now;
use crate::scenario::{Row, scenario, setting};
use crate::support::namespaces::net::pipe;
use crate::world::{Setup, World};

const NODES: u8 = 20;
/// picored is never restarted on this many nodes.
const KEPT: u8 = 6;
/// The most nodes with a fault at once. The rest are still a majority.
const TROUBLED_MAX: usize = 9;
/// The length of one round of faults.
const TROUBLE_FOR: Duration = Duration::from_mins(4);
/// The time between two faults, and the longest that one lasts.
const EVERY: Duration = Duration::from_secs(6);
const LASTS_SECS: usize = 60;
/// The time limit for recovery. A handler that failed often is retried only after 5 min.
const RIGHT_WITHIN: Duration = Duration::from_secs(400);
const QUIET: Duration = Duration::from_secs(20);
/// In KiB. It allows for the varying amount that malloc holds on to.
const GROWTH_MAX: u64 = 64;

#[test]
#[ignore = "make soak"]
fn an_hour_of_all_troubles() {
    scenario("20 servers: all kinds of faults at once", |row| {
        let seed = setting("ACCEPT_SEED", (now() * 1e3) as u64);
        let time = Duration::from_secs(setting("ACCEPT_SOAK_SECS", 3600));
        row.remark(&format!("seed {seed}"));
        let mut soak = Soak::start(seed);
        let began = Instant::now();
        while began.elapsed() < time {
            soak.trouble(TROUBLE_FOR.min(time / 2));
            soak.rest();
        }
        judge(row, &soak);
    });
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    /// picored is killed, and started again later.
    Kill,
    /// The whole server is killed, and started again later.
    Power,
    /// The server reaches no other server.
    Cut,
    /// Its web server is away.
    Web,
    /// Its web server comes and goes.
    Flap,
    /// picored is paused.
    Sleep,
    /// Its handler fails, or hangs.
    Handler,
}

/// A daemon's anonymous memory in KiB, and its number of descriptors.
type Use = (u64, usize);

struct Soak {
    world: World,
    rng: Rng,
    /// The current fault of each node, and when it ends.
    troubles: BTreeMap<u8, (Trouble, Instant)>,
    counts: BTreeMap<Trouble, usize>,
    /// For each round, the seconds until the records were right and stayed right.
    right_after: Vec<u64>,
    uses: Vec<Vec<Use>>,
}

impl Soak {
    fn start(seed: u64) -> Self {
        let change = |config: &mut serde_json::Value| {
            // Otherwise a flapping web server would be held back for up to 10 min.
            config["apps"]["web"]["hold_up"] = json!("0s");
            config["log"]["level"] = json!("info");
        };
        let world = World::start(&Setup::picored(NODES).with(change));
        let (troubles, counts) = (BTreeMap::new(), BTreeMap::new());
        Self { world, rng: Rng::new(seed), troubles, counts, right_after: Vec::new(), uses: Vec::new() }
    }

    fn trouble(&mut self, time: Duration) {
        let end = Instant::now() + time;
        let mut next = Instant::now();
        while Instant::now() < end {
            if Instant::now() >= next && self.troubles.len() < TROUBLED_MAX {
                next = Instant::now() + EVERY.mul_f64(0.5 + self.rng.below(1000) as f64 / 1000.0);
                self.begin();
            }
            self.end_those(|until| until <= Instant::now());
            self.flap();
            thread::sleep(Duration::from_millis(200));
        }
    }

    fn begin(&mut self) {
        use Trouble::{Cut, Flap, Handler, Kill, Power, Sleep, Web};
        let of_all = [Cut, Flap, Handler, Sleep, Web];
        let of_some = [Kill, Power, Kill, Cut, Flap, Handler, Sleep, Web];
        let mut n = 1 + u8::try_from(self.rng.below(NODES.into())).expect("few nodes");
        let what = match n <= KEPT {
            true => of_all[self.rng.below(of_all.len())],
            false => of_some[self.rng.below(of_some.len())],
        };
        if what == Handler {
            n = self.world.runner(); // nobody else's matters
        }
        if self.troubles.contains_key(&n) {
            return;
        }
        let until = Instant::now() + Duration::from_secs(1 + self.rng.below(LASTS_SECS) as u64);
        eprintln!("{:8.1}  {what:?} n{n}", self.world.age());
        self.troubles.insert(n, (what, until));
        *self.counts.entry(what).or_default() += 1;
        match what {
            Kill => self.world.node(n).agent.kill(),
            Power => self.world.kill_all(n, false),
            Cut => self.cut(),
            Web | Flap => self.world.node(n).web.kill(),
            Sleep => self.world.node(n).agent.stop(),
            Handler => {
                let ways =
                    ["exit 1", "exit 75", "kill -9 $$", "sleep 60", "head -c 1000000 /dev/zero; exit 3"];
                self.world.scripts.set_trouble(n, Some(ways[self.rng.below(ways.len())]));
            }
        }
    }

    fn end_those(&mut self, over: impl Fn(Instant) -> bool) {
        let over: Vec<u8> =
            self.troubles.iter().filter(|(_, (_, until))| over(*until)).map(|(n, _)| *n).collect();
        for n in over {
            let Some((what, _)) = self.troubles.remove(&n) else { continue };
            match what {
                Trouble::Kill => self.world.node(n).agent.start(),
                Trouble::Power => {
                    self.world.node(n).agent.start();
                    self.world.start_web(n);
                }
                Trouble::Cut => self.cut(),
                Trouble::Web => self.world.start_web(n),
                Trouble::Flap => {
                    self.world.node(n).web.kill();
                    self.world.start_web(n);
                }
                Trouble::Sleep => self.world.node(n).agent.cont(),
                Trouble::Handler => self.world.scripts.set_trouble(n, None),
            }
        }
    }

    /// Replaces all cuts with the current ones in one step.
    fn cut(&self) {
        let cut = self.troubles.iter().filter(|(_, (what, _))| *what == Trouble::Cut);
        let rules = cut.flat_map(|(n, _)| ["iifname", "oifname"].map(|side| format!("{side} n{n} drop")));
        let rules: String = rules.map(|rule| format!("add rule inet interop gone {rule}\n")).collect();
        pipe("nft", &["-f", "-"], &format!("flush chain inet interop gone\n{rules}"));
    }

    fn flap(&mut self) {
        let flapping = self.troubles.iter().filter(|(_, (what, _))| *what == Trouble::Flap);
        for n in flapping.map(|(n, _)| *n).collect::<Vec<_>>() {
            if !self.rng.chance(0.1) {
                continue;
            }
            match self.world.node(n).web.is_running() {
                true => self.world.node(n).web.kill(),
                false => self.world.start_web(n),
            }
        }
    }

    /// Ends all faults, and waits until the records are right and no handler runs.
    fn rest(&mut self) {
        self.end_those(|_| true);
        let (all, ended) = (self.world.all(), now());
        self.world.wait_for_records(&all, RIGHT_WITHIN);
        self.world.wait("all to agree", RIGHT_WITHIN, || self.world.agree());
        assert!(self.world.wait_until_quiet(QUIET), "no peace:\n{}", self.world.timeline());
        let all = all.into_iter().collect();
        assert_eq!(self.world.records(), all, "the records did not stay right");
        let took = (self.world.last_other_than(&all) - ended).max(0.0).round() as u64;
        eprintln!("{:8.1}  right {took} s after all was over", self.world.age());
        self.right_after.push(took);
        self.measure();
    }

    /// Takes the minimum over a few seconds, because a push/pull or a check briefly needs more.
    fn measure(&mut self) {
        let pids: Vec<u32> =
            self.world.nodes[..KEPT.into()].iter().filter_map(|node| node.agent.process().pid()).collect();
        assert!(pids.len() == usize::from(KEPT), "one of those ended");
        let mut least = vec![(u64::MAX, usize::MAX); pids.len()];
        for _ in 0..20 {
            for (least, pid) in least.iter_mut().zip(&pids) {
                let (own, open) = used(*pid);
                *least = (least.0.min(own), least.1.min(open));
            }
            thread::sleep(Duration::from_millis(250));
        }
        eprintln!("{:8.1}  KiB and descriptors: {least:?}", self.world.age());
        self.uses.push(least);
    }
}

fn used(pid: u32) -> Use {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let own = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok());
    let open = fs::read_dir(format!("/proc/{pid}/fd")).expect("it runs").count();
    (own.expect("Linux tells it"), open)
}

fn judge(row: &Row, soak: &Soak) {
    let troubles: usize = soak.counts.values().sum();
    let mut took = soak.right_after.clone();
    took.sort_unstable();
    let (median, most) = (took[took.len() / 2], took[took.len() - 1]);
    row.remark(&format!("{troubles} faults {:?}", soak.counts));
    row.remark(&format!("{} pauses, DNS correct after {median} s (median), {most} s at most", took.len()));
    // Skip the first quarter, in which bounded buffers fill up. Then compare each node's minimum in both halves.
    let uses = &soak.uses[soak.uses.len() / 4..];
    let (first, second) = uses.split_at(uses.len() / 2);
    let least = |uses: &[Vec<Use>], i: usize| {
        let of_one = || uses.iter().map(|used| used[i]);
        Some((of_one().map(|(own, _)| own).min()?, of_one().map(|(_, open)| open).min()?))
    };
    // A single measurement cannot be compared.
    let halves = (0..KEPT.into()).filter_map(|i| Some((least(first, i)?, least(second, i)?)));
    let halves: Vec<(Use, Use)> = halves.collect();
    let growth = halves.iter().map(|(before, after)| after.0 as i64 - before.0 as i64).max().unwrap_or(0);
    row.remark(&format!("memory {growth:+} KiB from the first half to the second"));
    let verdict = soak.world.verdict();
    row.show(&verdict, &crate::verdict::Limits::new(None, u32::MAX, &soak.world.all()));
    assert_eq!(verdict.first_empty, None, "the records were empty:\n{}", soak.world.timeline());
    let few = usize::from(NODES) - 2 * TROUBLED_MAX;
    assert!(verdict.smallest > few, "only {} were published:\n{}", verdict.smallest, soak.world.timeline());
    assert!(growth <= GROWTH_MAX as i64, "memory grows: {:?}", soak.uses);
    assert!(halves.iter().all(|(before, after)| after.1 <= before.1), "descriptors grow: {:?}", soak.uses);
}
