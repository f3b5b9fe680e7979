mod partial;

use super::attempt::ExecTarget;
use super::*;
use crate::rng::Rng;
use proptest::prelude::*;
use std::collections::BTreeMap;

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

pub fn tcp(port: u16) -> CheckConfig {
    check(Target::Tcp(([127, 0, 0, 1], port).into()))
}

fn exec(program: &str) -> CheckConfig {
    check(Target::Exec(Box::new(ExecTarget { argv: vec![program.into()], warn_ok: false })))
}

pub fn check(target: Target) -> CheckConfig {
    let (interval, fastinter) = (secs(10), secs(10));
    CheckConfig {
        target,
        interval,
        fastinter,
        listener: None,
        timeout: secs(5),
        rise: 2,
        fall: 3,
        confirms_fall: false,
    }
}

pub fn config(checks: Vec<CheckConfig>) -> Config {
    Config {
        name: "web".into(),
        checks,
        always_up: false,
        grace: Duration::ZERO,
        hold_up: secs(15),
        removes_flaky: true,
        keeps_overloaded: true,
        version: None,
        names: Default::default(),
    }
}

/// An app with simulated targets.
struct World {
    app: App,
    now: Instant,
    rng: Rng,
    /// Whether each target passes. `None` means that it hangs.
    answers: BTreeMap<String, Option<bool>>,
    running: BTreeMap<usize, Target>,
    log: Vec<String>,
    /// When the state last changed.
    changed_at: Instant,
}

impl World {
    fn new(config: Config) -> Self {
        Self::seeded(config, 1)
    }

    fn seeded(config: Config, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let app = App::new(config, &mut rng, Instant::ZERO);
        let (answers, running) = (BTreeMap::new(), BTreeMap::new());
        Self { app, now: Instant::ZERO, rng, answers, running, log: vec![], changed_at: Instant::ZERO }
    }

    fn up_after(checks: Vec<CheckConfig>, time: Duration) -> Self {
        let mut world = Self::new(config(checks));
        world.run_for(time);
        assert_eq!(world.state(), AppState::Up);
        world
    }

    /// Makes a target pass, fail or (with `None`) hang. Targets pass by default.
    fn answer(&mut self, target: &CheckConfig, answer: Option<bool>) {
        self.answers.insert(target.target.to_string(), answer);
    }

    fn reconfigure(&mut self, config: Config) {
        self.app.reconfigure(config, &mut self.rng, self.now);
        self.perform();
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        let mut turns = 0;
        while let Some(at) = self.app.next_deadline().filter(|&at| at <= end) {
            assert!(at >= self.now, "a deadline in the past");
            turns = if at == self.now { turns + 1 } else { 0 };
            assert!(turns < 10, "deadlines keep the loop busy");
            self.now = at;
            let before = self.state();
            self.app.handle_timeout(at);
            self.perform();
            if self.state() != before {
                self.changed_at = at;
            }
        }
        self.now = end;
    }

    fn run_until(&mut self, state: AppState, limit: Duration) -> Duration {
        let start = self.now;
        while self.state() != state {
            assert!(self.now.since(start) < limit, "not {state:?} within {limit:?}: {}", self.summary());
            self.run_for(Duration::from_millis(100));
        }
        self.now.since(start)
    }

    fn perform(&mut self) {
        while let Some(action) = self.app.poll_action() {
            match action {
                Action::Start { check, target, .. } => {
                    self.log.push(format!("start {check}"));
                    assert!(!self.running.values().any(|other| *other == target), "runs overlap");
                    match self.answers.get(&target.to_string()).copied().unwrap_or(Some(true)) {
                        None => drop(self.running.insert(check, target)),
                        Some(true) => self.report(check, Outcome::Pass("ok".into())),
                        Some(false) => self.report(check, Outcome::Closed("connection refused".into())),
                    }
                }
                Action::Abort { check } => {
                    self.log.push(format!("abort {check}"));
                    // A program that hangs does not listen to TERM either.
                    if !matches!(self.running.get(&check), Some(Target::Exec(_))) {
                        assert!(self.running.remove(&check).is_some(), "aborted what does not run");
                    }
                }
                Action::Kill { check } => {
                    self.log.push(format!("kill {check}"));
                    assert!(self.running.remove(&check).is_some(), "killed what does not run");
                    self.report(check, Outcome::Fail("killed by signal 9".into()));
                }
            }
        }
    }

    fn report(&mut self, check: usize, outcome: Outcome) {
        self.app.handle_attempt(self.now, check, outcome);
    }

    fn state(&self) -> AppState {
        self.app.findings().state
    }

    fn summary(&self) -> String {
        self.app.summary(self.now)
    }
}

#[test]
fn states_are_written_and_read_alike() {
    for state in [AppState::Unknown, AppState::Up, AppState::Down, AppState::Maint] {
        assert_eq!(AppState::parse(state.as_str()), Some(state));
    }
    assert_eq!(AppState::parse("Up"), None);
}

#[test]
fn an_app_is_unknown_until_all_its_checks_have_a_verdict() {
    let (web, db) = (tcp(80), exec("/bin/db"));
    let mut world = World::new(config(vec![web.clone(), db.clone()]));
    assert_eq!((world.state(), world.summary()), (AppState::Unknown, "not checked yet".into()));
    world.answer(&db, None);
    world.run_for(secs(14));
    assert_eq!(world.app.checks().next().unwrap().state(), AppState::Up);
    assert_eq!(world.state(), AppState::Unknown);
    world.answer(&db, Some(true));
    assert!(world.run_until(AppState::Up, secs(30)) > Duration::ZERO);
    assert_eq!(world.summary(), "passed");
}

#[test]
fn the_first_verdict_comes_within_an_interval_or_so() {
    for seed in 0..20 {
        let mut world = World::seeded(config(vec![tcp(80)]), seed);
        assert!(world.run_until(AppState::Up, secs(11)) <= secs(11));
    }
}

#[test]
fn one_check_that_is_down_makes_the_app_down() {
    let (web, db) = (tcp(80), tcp(5432));
    let mut world = World::new(config(vec![web.clone(), db.clone()]));
    world.answer(&db, Some(false));
    world.run_until(AppState::Down, secs(30));
    assert_eq!(world.summary(), "3/3 failed: connection refused");
    let mut never_up = World::new(config(vec![web.clone(), db.clone()]));
    never_up.answer(&web, None);
    never_up.answer(&db, Some(false));
    never_up.run_until(AppState::Down, secs(30));
}

#[test]
fn the_summary_describes_the_worst_check() {
    let (web, db) = (tcp(80), tcp(5432));
    let mut world = World::up_after(vec![web.clone(), db.clone()], secs(20));
    world.answer(&db, Some(false));
    let mut said = vec![];
    for _ in 0..400 {
        world.run_for(Duration::from_millis(100));
        said.push(world.summary());
    }
    world.answer(&db, Some(true));
    for _ in 0..400 {
        world.run_for(Duration::from_millis(100));
        said.push(world.summary());
    }
    said.dedup();
    let expected = [
        "passed",
        "1/3 failed: connection refused",
        "2/3 failed: connection refused",
        "3/3 failed: connection refused",
        "1/2 passed",
        "passed",
    ];
    assert_eq!(said, expected);
}

#[test]
fn an_attempt_that_hangs_fails_with_its_timeout_as_the_reason() {
    let web = tcp(80);
    let mut world = World::new(config(vec![web.clone()]));
    world.answer(&web, None);
    world.run_until(AppState::Down, secs(60));
    assert_eq!(world.summary(), "3/3 failed: no answer within 5s");
    assert_eq!(world.log, ["start 0", "abort 0", "start 0", "abort 0", "start 0", "abort 0"]);
}

#[test]
fn a_program_that_hangs_is_aborted_then_killed() {
    let db = exec("/bin/db");
    let mut world = World::new(config(vec![db.clone()]));
    world.answer(&db, None);
    world.run_for(secs(12));
    assert_eq!(world.log[..3], ["start 0", "abort 0", "kill 0"]);
}

#[test]
fn failures_within_grace_do_not_count() {
    let web = tcp(80);
    let mut world = World::new(Config { grace: secs(60), ..config(vec![web.clone()]) });
    world.answer(&web, Some(false));
    world.run_for(secs(59));
    assert_eq!(world.state(), AppState::Unknown);
    assert_eq!(world.summary(), "does not count yet: connection refused");
    assert!(world.run_until(AppState::Down, secs(40)) > secs(15));
}

#[test]
fn grace_ends_once_the_app_is_up() {
    let web = tcp(80);
    let mut world = World::new(Config { grace: secs(600), ..config(vec![web.clone()]) });
    world.answer(&web, Some(true));
    world.run_until(AppState::Up, secs(30));
    world.answer(&web, Some(false));
    assert!(world.run_until(AppState::Down, secs(600)) <= secs(40));
}

#[test]
fn an_app_without_checks_has_no_instance_and_nothing_to_do() {
    let world = World::new(config(vec![]));
    assert!(!world.app.has_instance() && world.app.is_idle());
    assert_eq!((world.state(), world.app.next_deadline()), (AppState::Unknown, None));
}

#[test]
fn checks_that_stay_keep_their_counters() {
    let (web, db) = (tcp(80), tcp(5432));
    let mut world = World::up_after(vec![web.clone()], secs(20));
    let passes = world.app.checks().next().unwrap().passes();
    let slower = CheckConfig { interval: secs(20), ..web.clone() };
    world.answer(&db, Some(false));
    world.reconfigure(config(vec![db.clone(), slower]));
    assert_eq!(world.app.checks().nth(1).unwrap().passes(), passes);
    assert_eq!(world.state(), AppState::Unknown, "a new check has no verdict yet");
    world.run_until(AppState::Down, secs(40));
    assert!(world.log.contains(&"start 1".into()), "a new check has a new number");
}

#[test]
fn an_app_whose_checks_were_all_replaced_starts_over() {
    let mut world = World::up_after(vec![tcp(80)], secs(20));
    world.reconfigure(config(vec![tcp(81)]));
    assert_eq!(world.state(), AppState::Unknown);
    world.run_until(AppState::Up, secs(20));
}

#[test]
fn a_removed_check_is_aborted_and_its_program_waited_for() {
    let (web, db) = (tcp(80), exec("/bin/db"));
    let mut world = World::new(config(vec![web.clone(), db.clone()]));
    world.answer(&web, None);
    world.answer(&db, None);
    world.run_for(secs(1));
    world.log.clear();
    world.reconfigure(config(vec![]));
    assert_eq!(world.log, ["abort 0", "abort 1"]);
    assert!(!world.app.is_idle());
    world.run_for(secs(3));
    assert_eq!(world.log[2..], ["kill 1"]);
    assert!(world.app.is_idle());
    assert_eq!(world.app.next_deadline(), None);
}

#[test]
fn a_check_that_comes_back_waits_for_its_old_program() {
    let db = exec("/bin/db");
    let mut world = World::up_after(vec![db.clone()], secs(20));
    world.answer(&db, None);
    world.run_for(secs(10));
    world.reconfigure(config(vec![]));
    world.reconfigure(config(vec![db.clone()]));
    assert_eq!(world.state(), AppState::Unknown);
    world.answer(&db, Some(true));
    // World::perform asserts that runs of one target do not overlap.
    world.run_until(AppState::Up, secs(40));
}

#[test]
fn reports_of_unknown_checks_are_ignored() {
    let mut world = World::up_after(vec![tcp(80)], secs(20));
    world.report(7, Outcome::Fail("nonsense".into()));
    assert_eq!(world.summary(), "passed");
}

#[derive(Clone, Debug)]
enum Event {
    Answer(u16, Option<bool>),
    Pass(u64),
    Reconfigure(u8),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        (0u16..3, any::<Option<bool>>()).prop_map(|(at, answer)| Event::Answer(at, answer)),
        (1u64..90).prop_map(Event::Pass),
        any::<u8>().prop_map(Event::Reconfigure),
    ]
}

proptest! {
    /// `World` asserts that runs never overlap, that only running attempts are aborted, and that there is no
    /// busy loop.
    #[test]
    fn from_any_history_an_app_whose_checks_pass_comes_up(
        events in prop::collection::vec(event(), 0..30),
        seed in any::<u64>(),
    ) {
        let all = [tcp(80), exec("/bin/a"), exec("/bin/b")];
        let mut world = World::seeded(config(all.to_vec()), seed);
        for event in events {
            match event {
                Event::Answer(at, answer) => world.answer(&all[usize::from(at)], answer),
                Event::Pass(time) => world.run_for(secs(time)),
                Event::Reconfigure(mask) => {
                    let some = all.iter().enumerate().filter(|(i, _)| mask >> i & 1 == 1);
                    world.reconfigure(config(some.map(|(_, check)| check.clone()).collect()));
                }
            }
        }
        world.reconfigure(config(all.to_vec()));
        all.iter().for_each(|check| world.answer(check, Some(true)));
        world.run_for(secs(700));
        prop_assert_eq!(world.state(), AppState::Up);
        prop_assert!(world.app.is_idle());
    }
}

fn fast() -> CheckConfig {
    CheckConfig { fastinter: secs(3), listener: Some(([127, 0, 0, 1], 80).into()), ..tcp(80) }
}

impl World {
    /// Runs for `time` and answers the lookups every 100 ms. Returns how many there were.
    fn run_with_listener(&mut self, time: Duration, exists: bool) -> usize {
        let (end, mut lookups) = (self.now + time, 0);
        while self.now < end {
            if let Some(addr) = self.app.poll_listener(self.now) {
                self.app.handle_listener(self.now, addr, exists, Duration::ZERO);
                lookups += 1;
            }
            self.run_for(Duration::from_millis(100));
        }
        lookups
    }

    /// Runs until the check has failed once. Returns the time from then until the app is down.
    fn time_to_fall(&mut self) -> Duration {
        while self.app.checks().all(|check| check.fails() == 0) {
            self.run_for(Duration::from_millis(100));
        }
        let (first, _) = self.app.checks().find_map(Schedule::last).expect("it has run");
        self.run_for(secs(60));
        assert_eq!(self.state(), AppState::Down);
        self.changed_at.since(first)
    }
}

#[test]
fn fastinter_applies_after_a_failure_but_not_after_a_timeout() {
    for (answer, time) in [(Some(false), secs(6)), (None, secs(20))] {
        let mut world = World::up_after(vec![fast()], secs(5));
        world.run_for(secs(30));
        world.answer(&fast(), answer);
        assert_eq!(world.time_to_fall(), time);
    }
}

#[test]
fn a_check_runs_at_once_when_its_listener_goes_and_when_it_returns() {
    let mut world = World::up_after(vec![CheckConfig { interval: secs(600), ..fast() }], secs(5));
    assert_eq!(world.run_with_listener(secs(10), true), 10);
    let stopped = world.now;
    world.answer(&fast(), Some(false));
    world.run_with_listener(secs(30), false);
    assert_eq!((world.state(), world.changed_at.since(stopped)), (AppState::Down, secs(6)));
    let started = world.now;
    world.answer(&fast(), Some(true));
    world.run_with_listener(secs(30), true);
    assert_eq!((world.state(), world.changed_at.since(started)), (AppState::Up, secs(3)));
}

#[test]
fn a_listener_that_comes_and_goes_does_not_hasten_the_fall() {
    let mut world = World::up_after(vec![CheckConfig { interval: secs(600), ..fast() }], secs(5));
    world.run_with_listener(secs(1), true);
    world.answer(&fast(), Some(false));
    for second in 0..6 {
        world
            .run_with_listener(Duration::from_millis(if second == 5 { 900 } else { 1_000 }), second % 2 == 1);
    }
    assert_eq!(world.state(), AppState::Up);
}

#[test]
fn a_check_that_passes_without_a_listener_causes_one_lookup_for_each_run() {
    let mut world = World::up_after(vec![fast()], secs(30));
    world.run_with_listener(secs(10), false);
    let passes = |world: &World| world.app.checks().map(|check| check.passes()).sum::<u16>();
    let before = passes(&world);
    assert_eq!(world.run_with_listener(secs(100), false), 10);
    assert_eq!((world.state(), passes(&world) - before), (AppState::Up, 10));
}
