//! The states of a turn, without I/O. etc/docs/releases.md has the same rules as a table.
//!
//! The *worker* is the process of `maint run` that does the work. In each round it reports what it has observed, and the
//! machine answers with the next step. The states follow each other in the order of [`TurnState`]. The *drain* is the wait
//! until the visitors have left this server, and the *command* is the operator's program that runs after it.
//!
//! Until the command begins, the turn is cancelled if a wait fails, the caller goes away, or a site needs this server. Once
//! the command has begun, only its result counts. If it fails and there is a command that undoes it, that one leads through
//! `Running` and `Checking` once more.

use core::time::Duration;

use super::options::QUICK_DRAIN;
use crate::control::Lapse;
use crate::text::duration;
use crate::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TurnState {
    /// The server waits for its turn.
    Waiting,
    /// The server waits for its visitors to leave.
    Draining(Drain),
    /// A standby copies the primary's data.
    Copying,
    /// The command runs.
    Running,
    /// The checks and the home page must show that the sites work.
    Checking,
    /// The work is done, and the handlers publish the server again.
    Returning,
}

/// The place that still has this server's addresses, and that the drain waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Drain {
    /// The DNS provider: the handlers have not removed the addresses yet.
    Provider,
    /// The zone's name servers, which get the provider's change with a delay.
    NameServers,
    /// The resolvers' caches, which keep an old answer until its TTL ends.
    Caches,
}

pub struct Machine {
    state: TurnState,
    /// When the current state began.
    entered: Instant,
    started: Instant,
    /// Since when the server has been needed without a break.
    needed_since: Option<Instant>,
    /// Whether the command reboots the server. The worker then ends without waiting for the checks.
    reboots: bool,
    /// Whether a command exists that goes back to the previous release, and has not been used yet.
    can_undo: bool,
    has_alarmed: bool,
}

/// How long each state may last.
#[derive(Clone, Copy)]
pub struct Times {
    /// The longest wait for the turn.
    pub wait: Duration,
    /// The longest wait for all name servers to have the change.
    pub spread: Duration,
    /// The wait for the caches, and so for the last visitors.
    pub drain: Duration,
    /// The longest wait for the checks to pass after the command.
    pub checks: Duration,
}

/// What the worker has found in one round.
pub struct TurnObservation {
    pub progress: Progress,
    pub hold: Hold,
    pub caller: Caller,
}

/// How far the work of the current state has come.
#[derive(Clone, Debug, PartialEq)]
pub enum Progress {
    /// The work is not done yet, for this reason.
    Pending(String),
    Done,
    Failed(String),
}

/// Whether this server still holds the turn, as the daemon says. This is unrelated to the hold of the safety rules.
#[derive(Clone, Debug, PartialEq)]
pub enum Hold {
    Held,
    /// The server has the turn, but a site cannot do without this server.
    Needed(String),
    NotHeld,
}

/// The state of the operator or the script that has started `maint run`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Caller {
    Present,
    /// The caller has sent no heartbeat since the last look, so its connection may be cut.
    Silent,
    Gone,
}

/// What the worker is to do next.
#[derive(Debug, PartialEq)]
pub enum TurnStep {
    Stay,
    Enter(TurnState),
    /// The state stays, but the command has run for [`COMMAND_ALARM`].
    Alarm,
    /// The state is `Running` again, for the command that undoes the release. The text is the failure.
    Undo(String),
    End(TurnOutcome),
}

#[derive(Debug, PartialEq)]
pub enum TurnOutcome {
    /// The command has not begun, and the server returns.
    Cancelled(String),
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
            state: TurnState::Waiting,
            entered: now,
            started: now,
            needed_since: None,
            reboots,
            can_undo,
            has_alarmed: false,
        }
    }

    pub fn state(&self) -> TurnState {
        self.state
    }

    pub fn time_in_state(&self, now: Instant) -> Duration {
        now.since(self.entered)
    }

    /// Whether this server, if it is a site's primary, may still take the visitors that its standby hands over. That ends
    /// [`QUICK_DRAIN`] before the end of the drain, so that the requests that are running can finish before the command.
    pub fn may_serve(&self, now: Instant, times: Times) -> bool {
        match self.state {
            TurnState::Draining(Drain::Caches) => self.time_in_state(now) + QUICK_DRAIN < times.drain,
            state => state < TurnState::Copying,
        }
    }

    /// What the daemon is to do if this process dies now.
    pub fn lapse(&self) -> Lapse {
        match self.state {
            TurnState::Waiting | TurnState::Draining(_) | TurnState::Copying => Lapse::Cancel,
            TurnState::Running if self.reboots => Lapse::Return,
            TurnState::Running => Lapse::Fail,
            TurnState::Checking => Lapse::Return,
            TurnState::Returning => Lapse::Nothing,
        }
    }

    pub fn handle_observation(&mut self, now: Instant, times: Times, seen: TurnObservation) -> TurnStep {
        if let Some(why) = self.why_cancel(now, &seen) {
            return TurnStep::End(TurnOutcome::Cancelled(why));
        }

        let step = match &seen.progress {
            Progress::Done => self.advance(now, times, &seen),
            Progress::Failed(why) => self.fail(why.clone()),
            Progress::Pending(_) if self.may_hang(now) => TurnStep::Alarm,
            Progress::Pending(_) if !self.is_overdue(now, times) => TurnStep::Stay,
            Progress::Pending(why) if self.state == TurnState::Waiting => {
                self.fail(format!("gave up after {}: {why}", duration(times.wait)))
            }
            Progress::Pending(why) => self.fail(why.clone()),
        };

        match step {
            TurnStep::Stay | TurnStep::End(_) => return step,
            TurnStep::Alarm => {
                self.has_alarmed = true;
                return step;
            }
            TurnStep::Enter(state) => self.state = state,
            TurnStep::Undo(_) => {
                self.state = TurnState::Running;
                self.reboots = false;
                self.can_undo = false;
            }
        }
        self.entered = now;
        step
    }

    fn why_cancel(&mut self, now: Instant, seen: &TurnObservation) -> Option<String> {
        if self.state >= TurnState::Running {
            return None;
        }
        if seen.caller == Caller::Gone {
            return Some("it was interrupted, disconnected or taken over".into());
        }
        if self.state == TurnState::Waiting {
            return None;
        }

        match &seen.hold {
            Hold::Held => self.needed_since = None,
            Hold::Needed(why) => {
                let needed_since = *self.needed_since.get_or_insert(now);
                if now.since(needed_since) >= NEEDED_MAX {
                    return Some(format!("this server is needed: {why}"));
                }
            }
            Hold::NotHeld => return Some("the maintenance has ended meanwhile".into()),
        }
        None
    }

    fn advance(&self, now: Instant, times: Times, seen: &TurnObservation) -> TurnStep {
        // A silent caller, or a server that is needed for a moment, does not cancel the turn yet. But the command must not
        // begin until that has cleared up.
        let is_sure = seen.hold == Hold::Held && seen.caller == Caller::Present;
        match self.state {
            TurnState::Waiting => TurnStep::Enter(TurnState::Draining(Drain::Provider)),
            TurnState::Draining(Drain::Provider) => TurnStep::Enter(TurnState::Draining(Drain::NameServers)),
            TurnState::Draining(Drain::NameServers) => TurnStep::Enter(TurnState::Draining(Drain::Caches)),
            TurnState::Draining(Drain::Caches) if is_sure && self.time_in_state(now) >= times.drain => {
                TurnStep::Enter(TurnState::Copying)
            }
            TurnState::Copying if is_sure => TurnStep::Enter(TurnState::Running),
            TurnState::Draining(Drain::Caches) | TurnState::Copying => TurnStep::Stay,
            TurnState::Running if self.reboots => TurnStep::End(TurnOutcome::Rebooting),
            TurnState::Running => TurnStep::Enter(TurnState::Checking),
            TurnState::Checking => TurnStep::Enter(TurnState::Returning),
            TurnState::Returning => TurnStep::End(TurnOutcome::Back),
        }
    }

    fn fail(&self, why: String) -> TurnStep {
        TurnStep::End(match self.state {
            TurnState::Waiting | TurnState::Draining(_) | TurnState::Copying => TurnOutcome::Cancelled(why),
            TurnState::Running | TurnState::Checking if self.can_undo => return TurnStep::Undo(why),
            TurnState::Running | TurnState::Checking => TurnOutcome::Failed(why),
            TurnState::Returning => TurnOutcome::NotBack(why),
        })
    }

    fn may_hang(&self, now: Instant) -> bool {
        self.state == TurnState::Running && !self.has_alarmed && self.time_in_state(now) >= COMMAND_ALARM
    }

    fn is_overdue(&self, now: Instant, times: Times) -> bool {
        let spent = self.time_in_state(now);
        match self.state {
            TurnState::Waiting => spent >= times.wait,
            TurnState::Draining(Drain::Provider) => {
                spent >= REMOVAL_MIN && now.since(self.started) >= times.wait
            }
            TurnState::Draining(Drain::NameServers) => spent >= times.spread,
            TurnState::Draining(Drain::Caches) | TurnState::Running => false,
            TurnState::Copying => spent >= times.wait.max(COPY_MIN),
            TurnState::Checking => spent >= times.checks,
            TurnState::Returning => spent >= RETURN_MAX,
        }
    }
}

/// After this time, a command that still runs raises an alarm. It is not stopped, because it may be a long migration.
pub const COMMAND_ALARM: Duration = Duration::from_secs(600);
/// How long the server may be needed before the turn is cancelled. A peer refutes a false suspicion within this time.
const NEEDED_MAX: Duration = Duration::from_secs(3);
/// The least time that the handlers get to remove the addresses, even if `--wait` is used up.
const REMOVAL_MIN: Duration = Duration::from_secs(30);
/// The least time that a standby's copy gets, even if `--wait` is shorter.
const COPY_MIN: Duration = Duration::from_secs(600);
/// The longest wait for being published again: the longest `hold_up` of a flapping app, and then a handler's run.
const RETURN_MAX: Duration = Duration::from_secs(720);

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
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
        TurnObservation { progress: Progress::Done, hold: Hold::Held, caller: Caller::Present }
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
        let failure = || TurnObservation { progress: Progress::Failed("why".into()), ..well() };
        for state in [TurnState::Running, TurnState::Checking] {
            let mut machine = Machine { state, ..Machine::new(Instant::ZERO, true, true) };
            let steps = [failure(), well(), failure()]
                .map(|seen| machine.handle_observation(Instant::ZERO, TIMES, seen));
            let end = TurnStep::End(TurnOutcome::Failed("why".into()));
            assert_eq!(steps, [TurnStep::Undo("why".into()), TurnStep::Enter(TurnState::Checking), end]);
        }
    }

    #[test]
    fn a_short_suspicion_only_delays_the_command_and_a_failure_at_the_last_moment_prevents_it() {
        let needed_during = |seconds: core::ops::Range<u64>| {
            play(TurnState::Waiting, &|second, seen| {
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
                .map(|state| {
                    Machine { state, ..Machine::new(Instant::ZERO, reboots, false) }.lapse().as_str()
                })
                .join(" ")
        };
        assert_eq!(lapses(false), "cancel cancel cancel cancel cancel fail return nothing");
        assert_eq!(lapses(true), "cancel cancel cancel cancel cancel return return nothing");
    }
}
