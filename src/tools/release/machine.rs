//! The states of a turn, without I/O. etc/docs/releases.md has the same rules as a table.
//!
//! Before the command, any doubt calls the turn off. Once the command has begun, only its result counts. A command that
//! can be undone is undone after a failure, which leads through `Running` and `Checking` once more.

use core::time::Duration;

use super::options::QUICK_DRAIN;
use crate::control::Lapse;
use crate::text::duration;
use crate::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// For the turn.
    Waiting,
    Draining(Drain),
    /// A standby copies the primary's data.
    Copying,
    Running,
    Checking,
    /// The work is done, and the handlers publish the server again.
    Returning,
}

/// Who still has this server's addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Drain {
    Provider,
    NameServers,
    Caches,
}

pub struct Machine {
    state: State,
    entered: Instant,
    started: Instant,
    /// Since when the server has been needed without a break.
    needed_since: Option<Instant>,
    reboots: bool,
    can_undo: bool,
    has_alarmed: bool,
}

/// How long each state may last.
#[derive(Clone, Copy)]
pub struct Times {
    pub wait: Duration,
    pub spread: Duration,
    pub drain: Duration,
    pub checks: Duration,
}

pub struct Observation {
    pub progress: Progress,
    pub hold: Hold,
    pub caller: Caller,
}

/// Of the current state's own work.
#[derive(Clone, Debug, PartialEq)]
pub enum Progress {
    /// With what is in the way.
    Pending(String),
    Done,
    Failed(String),
}

/// What the daemon says about the turn.
#[derive(Clone, Debug, PartialEq)]
pub enum Hold {
    Held,
    /// It is held, but a site cannot do without this server.
    Needed(String),
    NotHeld,
}

/// Whoever has started `maint run`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Caller {
    Present,
    /// Its connection may be cut.
    Silent,
    Gone,
}

#[derive(Debug, PartialEq)]
pub enum Step {
    Stay,
    Enter(State),
    /// It stays, but the command has run for [`COMMAND_ALARM`].
    Alarm,
    /// Enters `Running` again, because of this failure.
    Undo(String),
    End(Outcome),
}

#[derive(Debug, PartialEq)]
pub enum Outcome {
    /// The command has not begun, and the server returns.
    CalledOff(String),
    /// The server stays out.
    Failed(String),
    Rebooting,
    Back,
    /// The work has succeeded, but the server is not published.
    NotBack(String),
}

impl Machine {
    pub fn new(now: Instant, reboots: bool, can_undo: bool) -> Self {
        Self {
            state: State::Waiting,
            entered: now,
            started: now,
            needed_since: None,
            reboots,
            can_undo,
            has_alarmed: false,
        }
    }

    pub fn state(&self) -> State {
        self.state
    }

    pub fn time_in_state(&self, now: Instant) -> Duration {
        now.since(self.entered)
    }

    /// Whether a primary may still take its standby's visitors. The end of the drain is for their running requests.
    pub fn may_serve(&self, now: Instant, times: Times) -> bool {
        match self.state {
            State::Draining(Drain::Caches) => self.time_in_state(now) + QUICK_DRAIN < times.drain,
            state => state < State::Copying,
        }
    }

    /// What the daemon is to do if this process dies now.
    pub fn lapse(&self) -> Lapse {
        match self.state {
            State::Waiting | State::Draining(_) | State::Copying => Lapse::Cancel,
            State::Running if self.reboots => Lapse::Return,
            State::Running => Lapse::Fail,
            State::Checking => Lapse::Return,
            State::Returning => Lapse::Nothing,
        }
    }

    pub fn handle_observation(&mut self, now: Instant, times: Times, seen: Observation) -> Step {
        if let Some(why) = self.why_call_off(now, &seen) {
            return Step::End(Outcome::CalledOff(why));
        }

        let step = match &seen.progress {
            Progress::Done => self.advance(now, times, &seen),
            Progress::Failed(why) => self.fail(why.clone()),
            Progress::Pending(_) if self.may_hang(now) => Step::Alarm,
            Progress::Pending(_) if !self.is_overdue(now, times) => Step::Stay,
            Progress::Pending(why) if self.state == State::Waiting => {
                self.fail(format!("gave up after {}: {why}", duration(times.wait)))
            }
            Progress::Pending(why) => self.fail(why.clone()),
        };

        match step {
            Step::Stay | Step::End(_) => return step,
            Step::Alarm => {
                self.has_alarmed = true;
                return step;
            }
            Step::Enter(state) => self.state = state,
            Step::Undo(_) => {
                self.state = State::Running;
                self.reboots = false;
                self.can_undo = false;
            }
        }
        self.entered = now;
        step
    }

    fn why_call_off(&mut self, now: Instant, seen: &Observation) -> Option<String> {
        if self.state >= State::Running {
            return None;
        }
        if seen.caller == Caller::Gone {
            return Some("it was interrupted, disconnected or taken over".into());
        }
        if self.state == State::Waiting {
            return None;
        }

        match &seen.hold {
            Hold::Held => self.needed_since = None,
            Hold::Needed(why) => {
                if now.since(*self.needed_since.get_or_insert(now)) >= NEEDED_MAX {
                    return Some(format!("this server is needed: {why}"));
                }
            }
            Hold::NotHeld => return Some("the maintenance has ended meanwhile".into()),
        }
        None
    }

    fn advance(&self, now: Instant, times: Times, seen: &Observation) -> Step {
        let is_sure = seen.hold == Hold::Held && seen.caller == Caller::Present;
        match self.state {
            State::Waiting => Step::Enter(State::Draining(Drain::Provider)),
            State::Draining(Drain::Provider) => Step::Enter(State::Draining(Drain::NameServers)),
            State::Draining(Drain::NameServers) => Step::Enter(State::Draining(Drain::Caches)),
            State::Draining(Drain::Caches) if is_sure && self.time_in_state(now) >= times.drain => {
                Step::Enter(State::Copying)
            }
            State::Copying if is_sure => Step::Enter(State::Running),
            State::Draining(Drain::Caches) | State::Copying => Step::Stay,
            State::Running if self.reboots => Step::End(Outcome::Rebooting),
            State::Running => Step::Enter(State::Checking),
            State::Checking => Step::Enter(State::Returning),
            State::Returning => Step::End(Outcome::Back),
        }
    }

    fn fail(&self, why: String) -> Step {
        Step::End(match self.state {
            State::Waiting | State::Draining(_) | State::Copying => Outcome::CalledOff(why),
            State::Running | State::Checking if self.can_undo => return Step::Undo(why),
            State::Running | State::Checking => Outcome::Failed(why),
            State::Returning => Outcome::NotBack(why),
        })
    }

    fn may_hang(&self, now: Instant) -> bool {
        self.state == State::Running && !self.has_alarmed && self.time_in_state(now) >= COMMAND_ALARM
    }

    fn is_overdue(&self, now: Instant, times: Times) -> bool {
        let spent = self.time_in_state(now);
        match self.state {
            State::Waiting => spent >= times.wait,
            State::Draining(Drain::Provider) => spent >= REMOVAL_MIN && now.since(self.started) >= times.wait,
            State::Draining(Drain::NameServers) => spent >= times.spread,
            State::Draining(Drain::Caches) | State::Running => false,
            State::Copying => spent >= times.wait.max(COPY_MIN),
            State::Checking => spent >= times.checks,
            State::Returning => spent >= RETURN_MAX,
        }
    }
}

/// The command is not stopped, because it may be a long migration.
pub const COMMAND_ALARM: Duration = Duration::from_secs(600);
/// A peer refutes a false suspicion within this time.
const NEEDED_MAX: Duration = Duration::from_secs(3);
/// The handlers get this long even if `--wait` is used up.
const REMOVAL_MIN: Duration = Duration::from_secs(30);
/// A standby's copy gets this long even if `--wait` is shorter.
const COPY_MIN: Duration = Duration::from_secs(600);
/// The longest `hold_up` of a flapping app, and then a handler's run.
const RETURN_MAX: Duration = Duration::from_secs(720);

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const TIMES: Times = Times { wait: MINUTE, spread: MINUTE, drain: MINUTE, checks: MINUTE };
    const STATES: [State; 8] = [
        State::Waiting,
        State::Draining(Drain::Provider),
        State::Draining(Drain::NameServers),
        State::Draining(Drain::Caches),
        State::Copying,
        State::Running,
        State::Checking,
        State::Returning,
    ];

    fn well() -> Observation {
        Observation { progress: Progress::Done, hold: Hold::Held, caller: Caller::Present }
    }

    /// Plays a turn in which `spoil` applies from the state `from` on. It gets the seconds since the start.
    fn play(from: State, spoil: &dyn Fn(u64, &mut Observation)) -> &'static str {
        let mut machine = Machine::new(Instant::ZERO, false, false);
        for second in 0..3_600 {
            let mut seen = well();
            if machine.state() >= from {
                spoil(second, &mut seen);
            }

            let now = Instant::ZERO + Duration::from_secs(second);
            let Step::End(outcome) = machine.handle_observation(now, TIMES, seen) else { continue };
            assert_eq!(machine.state() < State::Running, matches!(outcome, Outcome::CalledOff(_)));
            return match outcome {
                Outcome::CalledOff(_) => "off",
                Outcome::Failed(_) => "failed",
                Outcome::Rebooting => "rebooting",
                Outcome::Back => "back",
                Outcome::NotBack(_) => "not-back",
            };
        }
        if machine.state() < State::Running { "waits" } else { "runs" }
    }

    fn in_each_state(spoil: fn(&mut Observation)) -> String {
        STATES.map(|from| play(from, &|_, seen| spoil(seen))).join(" ")
    }

    #[test]
    fn a_disturbance_calls_the_turn_off_only_before_the_command() {
        let expected = "off off off off off back back back";
        assert_eq!(in_each_state(|seen| seen.caller = Caller::Gone), expected);
        assert_eq!(in_each_state(|seen| seen.hold = Hold::NotHeld), expected);
        assert_eq!(in_each_state(|seen| seen.hold = Hold::Needed("".into())), expected);
    }

    #[test]
    fn the_command_does_not_begin_while_the_caller_is_silent() {
        assert_eq!(
            in_each_state(|seen| seen.caller = Caller::Silent),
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
        let failure = || Observation { progress: Progress::Failed("why".into()), ..well() };
        for state in [State::Running, State::Checking] {
            let mut machine = Machine { state, ..Machine::new(Instant::ZERO, true, true) };
            let steps = [failure(), well(), failure()]
                .map(|seen| machine.handle_observation(Instant::ZERO, TIMES, seen));
            let end = Step::End(Outcome::Failed("why".into()));
            assert_eq!(steps, [Step::Undo("why".into()), Step::Enter(State::Checking), end]);
        }
    }

    #[test]
    fn a_short_suspicion_only_delays_the_command_and_a_failure_at_the_last_moment_prevents_it() {
        let needed_during = |seconds: core::ops::Range<u64>| {
            play(State::Waiting, &|second, seen| {
                if seconds.contains(&second) {
                    seen.hold = Hold::Needed("".into());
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
        let mut machine = Machine { state: State::Running, ..Machine::new(Instant::ZERO, false, true) };
        let steps = [9, 10, 11, 60].map(|minute| {
            let progress = if minute < 60 { Progress::Pending("".into()) } else { Progress::Done };
            machine.handle_observation(
                Instant::ZERO + MINUTE * minute,
                TIMES,
                Observation { progress, ..well() },
            )
        });
        assert_eq!(steps, [Step::Stay, Step::Alarm, Step::Stay, Step::Enter(State::Checking)]);
    }

    #[test]
    fn a_killed_process_keeps_the_server_out_only_while_the_result_is_unknown() {
        let lapses = |reboots| {
            STATES
                .map(|state| {
                    Machine { state, ..Machine::new(Instant::ZERO, reboots, false) }.lapse().as_str()
                })
                .join(" ")
        };
        assert_eq!(lapses(false), "cancel cancel cancel cancel cancel fail return nothing");
        assert_eq!(lapses(true), "cancel cancel cancel cancel cancel return return nothing");
    }
}
