use super::super::attempt::{ExecTarget, Target};
use super::*;
use crate::check::AppState;
use crate::check::tests::check as config;

const MAX_GAP: Duration = Duration::from_secs(1);

fn tcp() -> Target {
    Target::Tcp(([127, 0, 0, 1], 80).into())
}

fn exec() -> Target {
    Target::Exec(Box::new(ExecTarget { argv: vec!["/bin/true".into()], warn_ok: false }))
}

fn schedule(target: Target) -> Schedule {
    Schedule::new(&config(target), &mut Rng::new(1), Instant::ZERO)
}

fn pass() -> Outcome {
    Outcome::Pass("ok".into())
}

fn fail() -> Outcome {
    Outcome::Closed("connection refused".into())
}

/// Advances to the next run and returns its start time.
fn start(check: &mut Schedule) -> Instant {
    let at = check.next_deadline();
    assert_eq!(check.handle_timeout(at, true), Some(Step::Start));
    assert_eq!(check.handle_timeout(at, true), None);
    at
}

fn run(check: &mut Schedule, outcomes: &str) -> Vec<AppState> {
    let report = |outcome: char| if outcome == 'P' { pass() } else { fail() };
    let mut states = Vec::new();
    for outcome in outcomes.chars() {
        let at = start(check);
        check.handle_report(at, report(outcome), true);
        states.push(check.state());
    }
    states
}

#[test]
fn a_streak_broken_by_one_pass_starts_again() {
    use AppState::{Down, Unknown, Up};
    let mut check = schedule(tcp());
    assert_eq!(run(&mut check, "PP"), [Unknown, Up]);
    assert_eq!(run(&mut check, "FFPFF"), [Up; 5]);
    assert_eq!(run(&mut check, "F"), [Down]);
    assert_eq!(run(&mut check, "PFPP"), [Down, Down, Down, Up]);
}

#[test]
fn the_first_failure_after_a_long_pause_takes_the_check_down() {
    use AppState::{Down, Up};
    // The pause falls between two runs or into one, which has then passed or timed out.
    for (pause, in_run, outcomes, expected) in [
        (60, None, "F", Down),
        (60, None, "PFF", Up),
        (60, Some(true), "F", Down),
        (60, Some(false), "", Up),
        (60, Some(false), "F", Down),
        (20, None, "FF", Up),
    ] {
        let mut check = schedule(tcp());
        run(&mut check, "PP");
        if in_run.is_some() {
            start(&mut check);
        }

        let awake_at = check.next_deadline() + Duration::from_secs(pause);
        let mut outcomes = outcomes.chars();
        if in_run == Some(true) {
            check.handle_report(awake_at, pass(), true);
        } else if check.handle_timeout(awake_at, true) == Some(Step::Start) {
            check.handle_report(awake_at, if outcomes.next() == Some('P') { pass() } else { fail() }, true);
        }
        run(&mut check, outcomes.as_str());

        assert_eq!(check.state(), expected, "{pause} {in_run:?}");
    }
}

#[test]
fn the_first_run_is_early_and_the_next_ones_are_an_interval_apart() {
    let mut firsts = Vec::new();
    for seed in 0..50 {
        let mut check = Schedule::new(&config(tcp()), &mut Rng::new(seed), Instant::ZERO);
        let mut starts = Vec::new();
        for _ in 0..4 {
            let at = start(&mut check);
            starts.push(at);
            check.handle_report(at, pass(), true);
        }
        assert!(starts[0] < Instant::ZERO + MAX_GAP);
        let gap = |i: usize| starts[i + 1].since(starts[i]);
        assert!((Duration::from_secs(5)..=Duration::from_secs(10)).contains(&gap(0)), "{starts:?}");
        assert_eq!((gap(1), gap(2)), (Duration::from_secs(10), Duration::from_secs(10)));
        firsts.push(starts[1]);
    }
    let (first, last) = (firsts.iter().min().unwrap(), firsts.iter().max().unwrap());
    assert!(last.since(*first) > Duration::from_secs(3), "runs bunch up: {firsts:?}");
}

#[test]
fn a_check_made_once_a_day_has_its_first_verdict_soon() {
    let day = Duration::from_hours(24);
    let config = CheckConfig { interval: day, ..config(tcp()) };
    // A server that boots slowly does not wait days for its result.
    for (outcomes, verdict, within) in [
        ("PP", AppState::Up, 30),
        ("FFF", AppState::Down, 30),
        ("FFFPP", AppState::Up, 90),
        ("FFFFFPP", AppState::Up, 400),
    ] {
        let mut check = Schedule::new(&config, &mut Rng::new(1), Instant::ZERO);
        assert_eq!(run(&mut check, outcomes).last(), Some(&verdict));
        let last = check.last().expect("it ran").0;
        assert!(last < Instant::ZERO + Duration::from_secs(within), "{outcomes}: {last:?}");
        if verdict == AppState::Up {
            assert!(start(&mut check).since(last) >= day / 2, "then as configured, apart from others");
        }
    }
    // A check that never passes soon falls back to the configured interval.
    let mut check = Schedule::new(&config, &mut Rng::new(1), Instant::ZERO);
    run(&mut check, &"F".repeat(20));
    assert!(start(&mut check).since(check.last().expect("it ran").0) >= day / 2);
}

#[test]
fn a_connection_over_its_timeout_is_aborted_and_counts_as_failed() {
    let mut check = schedule(tcp());
    let at = start(&mut check);
    assert_eq!(check.handle_timeout(at + Duration::from_secs(4), true), None);
    let late = at + Duration::from_secs(5);
    assert_eq!(check.handle_timeout(late, true), Some(Step::Abort));
    assert_eq!(check.fails(), 1);
    assert_eq!(check.last(), Some((late, &Outcome::Fail("no answer within 5s".into()))));
    check.handle_report(late, pass(), true);
    assert_eq!((check.passes(), check.fails()), (0, 1), "a late report must not count");
    assert!(!check.is_ending());
}

#[test]
fn a_program_over_its_timeout_gets_term_then_kill_and_is_waited_for() {
    let mut check = schedule(exec());
    let at = start(&mut check);
    let secs = Duration::from_secs;
    assert_eq!(check.handle_timeout(at + secs(5), true), Some(Step::Abort));
    assert_eq!(check.next_deadline(), at + secs(7));
    assert_eq!(check.handle_timeout(at + secs(7), true), Some(Step::Kill));
    let ended = at + secs(8);
    check.handle_report(ended, pass(), true);
    assert_eq!((check.passes(), check.fails()), (0, 1));
    assert!(start(&mut check) >= ended);
}

#[test]
fn a_program_that_kill_does_not_end_goes_on_failing_and_never_overlaps() {
    let mut check = schedule(exec());
    let mut now = start(&mut check);
    let mut steps = Vec::new();
    while check.state() != AppState::Down {
        now = check.next_deadline();
        steps.extend(check.handle_timeout(now, true));
        assert!(now < Instant::ZERO + Duration::from_mins(1), "never down");
    }
    assert_eq!(steps, [Step::Abort, Step::Kill]);
    check.handle_report(now, pass(), true);
    assert_eq!(check.state(), AppState::Down);
    assert!(start(&mut check) >= now);
}

#[test]
fn a_run_longer_than_the_interval_is_followed_at_its_end() {
    let mut check = Schedule::new(
        &CheckConfig { timeout: Duration::from_mins(1), ..config(exec()) },
        &mut Rng::new(1),
        Instant::ZERO,
    );
    let ended = start(&mut check) + Duration::from_secs(25);
    check.handle_report(ended, pass(), true);
    assert_eq!(start(&mut check), ended);
}

#[test]
fn failures_that_do_not_count_break_a_streak_of_passes_all_the_same() {
    let mut check = schedule(tcp());
    for outcome in [pass(), fail(), pass()] {
        let at = start(&mut check);
        check.handle_report(at, outcome, false);
        assert_eq!((check.state(), check.fails()), (AppState::Unknown, 0));
    }
    assert_eq!(check.passes(), 1);
}

#[test]
fn extreme_settings_do_not_cause_a_busy_loop() {
    let zero = Duration::ZERO;
    let config = CheckConfig { interval: zero, timeout: zero, rise: 0, fall: 0, ..config(tcp()) };
    let mut check = Schedule::new(&config, &mut Rng::new(1), Instant::ZERO);
    let now = check.next_deadline();
    let steps = core::iter::from_fn(|| check.handle_timeout(now, true)).take(10).count();
    assert!(steps < 10);
    assert!(check.next_deadline() > now);
}
