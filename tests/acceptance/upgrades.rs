//! A cluster of the last release (see `scripts/dev/released`) is upgraded node by node.
//!
//! Every run must publish exactly the servers that are up, and each change must cause one run. Upgrades, crashes and
//! takeovers must cause none. Only the Resync rule repeats a run, while a node is missing or out.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::poller::now;
use crate::runs::Run;
use crate::scenario::{BACK, DEAD_APP, Row, scenario};
use crate::support::namespaces::picored::Picored;
use crate::support::{picored, released};
use crate::verdict::Limits;
use crate::world::{Setup, World, install, start_installed};

/// How long to watch for needless runs. A node waits 10 s for a published set before it gives up, then debounces.
const WATCH_SECS: u64 = 14;

#[test]
fn runner_first() {
    upgrade_scenario("An upgrade while web servers fail, the runner first", |cluster| {
        let [runner, second, third] = cluster.runner_and_others();
        cluster.stop_web(second);
        cluster.upgrade(runner);
        assert_eq!(cluster.start_web(second), runner);

        cluster.crash(runner);
        assert_ne!(cluster.stop_web(third), runner, "an old node takes over from the new one");
        cluster.recover(runner);

        cluster.upgrade(second);
        cluster.start_web(third);
        cluster.upgrade(third);
        cluster.stop_web(runner);
    });
}

#[test]
fn runner_last() {
    upgrade_scenario("An upgrade while web servers fail, the runner last", |cluster| {
        let [runner, second, third] = cluster.runner_and_others();
        cluster.upgrade(second);
        assert_eq!(cluster.stop_web(second), runner);
        cluster.upgrade(third);
        assert_eq!(cluster.start_web(second), runner);
        assert_eq!(cluster.stop_web(third), runner);

        cluster.crash(runner);
        assert_ne!(cluster.start_web(third), runner, "a new node takes over from the old one");
        cluster.recover(runner);

        cluster.upgrade(runner);
        cluster.stop_web(runner);
    });
}

#[test]
fn without_changes_and_back() {
    upgrade_scenario("An upgrade without failures, then a downgrade", |cluster| {
        // In a cluster of some age, every node has been the runner and shows its last run.
        for n in [1, 3, 2] {
            cluster.sync(n);
        }
        for n in [1, 2, 3] {
            cluster.upgrade(n);
        }
        // This makes the state files of the old version stale.
        cluster.stop_web(3);
        for n in [1, 2, 3] {
            cluster.downgrade(n);
        }
        cluster.start_web(3);
    });
}

fn upgrade_scenario(what: &'static str, steps: fn(&mut Cluster)) {
    let Some(released) = released() else { return };
    scenario(what, |row| {
        let mut cluster = Cluster::start(released);
        steps(&mut cluster);
        cluster.judge(row);
    });
}

/// Three servers. Each step checks the runs that it caused.
struct Cluster {
    world: World,
    released: PathBuf,
    /// When a node was missing, in Unix time.
    missing: Range<f64>,
    /// The nodes whose web server runs.
    serving: BTreeSet<u8>,
    changes: u32,
    checked_runs: usize,
}

impl Cluster {
    fn start(released: PathBuf) -> Self {
        let world = World::start(&Setup { installed: Some(released.clone()), ..Setup::picored(3) });
        Self {
            serving: world.all().into_iter().collect(),
            world,
            released,
            missing: 0.0..0.0,
            changes: 0,
            checked_runs: 0,
        }
    }

    fn runner_and_others(&self) -> [u8; 3] {
        let runner = self.world.runner();
        let others = self.world.others(runner);
        [runner, others[0], others[1]]
    }

    /// Does what the installer does: it replaces the program and runs the new one's `restart` command.
    fn upgrade(&mut self, n: u8) {
        install(self.world.node(n).agent.process(), Path::new(picored()));
        self.command(n, &["restart"]);
        self.wait_for_program(n, Path::new(picored()));
        self.watch(&format!("upgrading n{n}"));
    }

    /// Follows "Go back" in `etc/docs/upgrading.md`.
    fn downgrade(&mut self, n: u8) {
        self.command(n, &["stop"]);
        let process = self.world.node(n).agent.process_mut();
        process.wait_until_ended();
        let mark = process.log_from(0).len() as u64;
        install(process, &self.released);
        start_installed(process);
        self.watch(&format!("downgrading n{n}"));
        let log = self.world.node(n).agent.process().log_from(mark);
        assert!(log.contains("event=state-restored"), "n{n} did not read its state file:\n{log}");
    }

    /// Kills picored. The web server keeps running, so its address must stay.
    fn crash(&mut self, n: u8) {
        self.missing = now()..f64::MAX;
        self.world.kill_all(n, true);
        for other in self.world.others(n) {
            self.world.wait_for_failed(other, n);
        }
        self.watch(&format!("killing picored on n{n}"));
    }

    fn recover(&mut self, n: u8) {
        start_installed(self.world.node(n).agent.process_mut());
        self.world.wait("all nodes to see each other", BACK, || self.world.agree());
        self.missing.end = now();
        self.watch(&format!("starting picored on n{n}"));
    }

    fn sync(&mut self, n: u8) {
        self.command(n, &["sync"]);
        assert_eq!(self.expect_run(&format!("sync on n{n}")), n);
    }

    /// Returns the node that published the change.
    fn stop_web(&mut self, n: u8) -> u8 {
        self.world.node(n).web.kill();
        self.serving.remove(&n);
        self.changes += 1;
        self.expect_run(&format!("stopping the web server on n{n}"))
    }

    /// Returns the node that published the change.
    fn start_web(&mut self, n: u8) -> u8 {
        self.world.start_web(n);
        self.serving.insert(n);
        self.changes += 1;
        self.expect_run(&format!("starting the web server on n{n}"))
    }

    fn runs(&self) -> Vec<Run> {
        let mut runs = self.world.runs();
        let mut last_began = 0.0;
        runs.retain(|run| {
            let pause = run.began - std::mem::replace(&mut last_began, run.began);
            let is_repair = self.missing.contains(&run.began) || (run.set.len() < 3 && pause >= 10.0);
            run.reason != "resync" || !is_repair
        });
        runs
    }

    /// Waits for the next run, checks it, and returns its node.
    fn expect_run(&mut self, step: &str) -> u8 {
        let next = || self.runs().into_iter().nth(self.checked_runs).filter(|run| run.exit.is_some());
        self.world.wait(&format!("a run after {step}"), BACK, || next().is_some());
        let run = next().expect("it has ended");
        assert_eq!((&run.set, run.exit), (&self.serving, Some(0)), "the run after {step}");
        self.world.wait_for_records(&Vec::from_iter(run.set), BACK);
        self.world.wait("all nodes to hear of the run", BACK, || self.all_see_idle(run.node, run.generation));
        self.checked_runs += 1;
        run.node
    }

    /// Whether every running node knows that this run has ended.
    fn all_see_idle(&self, n: u8, generation: u64) -> bool {
        self.world.nodes.iter().filter(|node| node.agent.process().answers()).all(|node| {
            let tags = node.agent.members().remove(&format!("n{n}")).unwrap_or_default().tags;
            tags.get("h.dns.web").is_some_and(|tag| tag.starts_with(&format!("i:{generation}:")))
        })
    }

    /// Checks that a step which changes no address causes no run.
    fn watch(&self, step: &str) {
        self.world.observe(WATCH_SECS);
        let runs = self.runs().split_off(self.checked_runs);
        assert!(runs.is_empty(), "needless runs after {step}: {runs:?}");
    }

    fn judge(self, row: &Row) {
        self.watch("the last change");
        let serving = Vec::from_iter(self.serving);
        row.judge(&self.world.verdict(), &Limits::new(Some(DEAD_APP), self.changes, &serving));
    }

    fn command(&mut self, n: u8, args: &[&str]) {
        let output = Picored::command(self.world.node(n).agent.process(), args);
        assert!(output.status.success(), "picored {args:?} on n{n}: {output:?}");
    }

    fn wait_for_program(&mut self, n: u8, program: &Path) {
        let exe = format!("/proc/{}/exe", self.world.node(n).agent.process().pid().expect("it runs"));
        let program = program.canonicalize().expect("it was built");
        self.world.wait("the restart", BACK, || fs::read_link(&exe).is_ok_and(|path| path == program));
    }
}
