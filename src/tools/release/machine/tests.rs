//! Plays whole turns through the state machine.

use super::*;

const MINUTE: Duration = Duration::from_mins(1);
const TIMES: Times = Times { wait: MINUTE, spread: MINUTE, drain: MINUTE, checks: MINUTE };
const STATES: [TurnState; 8] = [
    TurnState::Waiting,
    TurnState::Draining(Drain::Provider),
    TurnState::Draining(Drain::NameServers),
    TurnState::Draining(Drain::Caches),
    TurnState::Copying,
    TurnState::Running,
    TurnState::Checking,
    TurnState::Returning,
];

fn well() -> TurnObservation {
    TurnObservation { progress: Progress::Done, lease: Lease::Granted, caller: Caller::Present }
}

/// Plays a turn in which `spoil` applies from the state `from` on. It gets the seconds since the start.
fn play(from: TurnState, spoil: &dyn Fn(u64, &mut TurnObservation)) -> &'static str {
    let mut machine = Machine::new(Instant::ZERO, false, false);
    for second in 0..3_600 {
        let mut seen = well();
        if machine.state() >= from {
            spoil(second, &mut seen);
        }

        let now = Instant::ZERO + Duration::from_secs(second);
        let TurnStep::End(outcome) = machine.handle_observation(now, TIMES, seen) else { continue };
        assert_eq!(machine.state() < TurnState::Running, matches!(outcome, TurnOutcome::Cancelled(_)));
        return match outcome {
            TurnOutcome::Cancelled(_) => "off",
            TurnOutcome::Failed(_) => "failed",
            TurnOutcome::Rebooting => "rebooting",
            TurnOutcome::Back => "back",
            TurnOutcome::NotBack(_) => "not-back",
        };
    }
    if machine.state() < TurnState::Running { "waits" } else { "runs" }
}

fn in_each_state(spoil: fn(&mut TurnObservation)) -> String {
    STATES.map(|from| play(from, &|_, seen| spoil(seen))).join(" ")
}

#[test]
fn a_disturbance_calls_the_turn_off_only_before_the_command() {
    let expected = "off off off off off back back back";
    assert_eq!(in_each_state(|seen| seen.caller = Caller::Gone), expected);
    assert_eq!(in_each_state(|seen| seen.lease = Lease::NotGranted), expected);
    assert_eq!(in_each_state(|seen| seen.lease = Lease::ServerNeeded("".into())), expected);
}

#[test]
fn the_command_does_not_begin_while_the_heartbeat_is_missing() {
    assert_eq!(
        in_each_state(|seen| seen.caller = Caller::NoHeartbeat),
        "waits waits waits waits waits back back back"
    );
}

#[test]
fn only_a_failure_of_the_command_or_the_checks_keeps_the_server_out() {
    let outcomes = in_each_state(|seen| seen.progress = Progress::Failed("".into()));
    assert_eq!(outcomes, "off off off off off failed failed not-back");

    let outcomes = in_each_state(|seen| seen.progress = Progress::Pending("".into()));
    assert_eq!(outcomes, "off off off waits off runs failed not-back");
}

#[test]
fn a_failure_is_undone_once_and_the_result_is_checked_again() {
    let failure = || TurnObservation { progress: Progress::Failed("why".into()), ..well() };
    for state in [TurnState::Running, TurnState::Checking] {
        let mut machine = Machine { state, ..Machine::new(Instant::ZERO, true, true) };
        let steps =
            [failure(), well(), failure()].map(|seen| machine.handle_observation(Instant::ZERO, TIMES, seen));
        let end = TurnStep::End(TurnOutcome::Failed("why".into()));
        assert_eq!(steps, [TurnStep::Undo("why".into()), TurnStep::Enter(TurnState::Checking), end]);
    }
}

#[test]
fn a_short_suspicion_only_delays_the_command_and_a_failure_at_the_last_moment_prevents_it() {
    let needed_during = |seconds: core::ops::Range<u64>| {
        play(TurnState::Waiting, &|second, seen| {
            if seconds.contains(&second) {
                seen.lease = Lease::ServerNeeded("".into());
            }
        })
    };

    // The drain ends in second 62, and the copy in second 63.
    assert_eq!(needed_during(62..64), "back");
    assert_eq!(needed_during(62..100), "off");
    assert_eq!(needed_during(63..100), "off");
    assert_eq!(needed_during(64..100), "back");
}

#[test]
fn a_primary_stops_serving_five_seconds_before_its_command() {
    let serves = |second| {
        STATES.map(|state| {
            Machine { state, ..Machine::new(Instant::ZERO, false, false) }
                .may_serve(Instant::ZERO + Duration::from_secs(second), TIMES)
        })
    };
    assert_eq!(serves(54), [true, true, true, true, false, false, false, false]);
    assert_eq!(serves(55), [true, true, true, false, false, false, false, false]);
}

#[test]
fn a_command_that_hangs_is_one_alarm_and_may_still_succeed() {
    let mut machine = Machine { state: TurnState::Running, ..Machine::new(Instant::ZERO, false, true) };
    let steps = [9, 10, 11, 60].map(|minute| {
        let progress = if minute < 60 { Progress::Pending("".into()) } else { Progress::Done };
        machine.handle_observation(
            Instant::ZERO + MINUTE * minute,
            TIMES,
            TurnObservation { progress, ..well() },
        )
    });
    assert_eq!(
        steps,
        [TurnStep::Stay, TurnStep::Alarm, TurnStep::Stay, TurnStep::Enter(TurnState::Checking)]
    );
}

#[test]
fn a_killed_process_keeps_the_server_out_only_while_the_result_is_unknown() {
    let lapses = |reboots| {
        STATES
            .map(|state| Machine { state, ..Machine::new(Instant::ZERO, reboots, false) }.lapse().as_str())
            .join(" ")
    };
    assert_eq!(lapses(false), "cancel cancel cancel cancel cancel fail return nothing");
    assert_eq!(lapses(true), "cancel cancel cancel cancel cancel return return nothing");
}
