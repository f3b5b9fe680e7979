//! Drives the turn's state machine: it observes, and carries out each step.

use core::time::Duration;
use std::path::Path;

use super::caller::{CallerWatch, release_number, switched_folder, tests_private_files, undo_command};
use super::command::Running;
use super::comparison::Comparison;
use super::log::LOG_PATH;
use super::machine::{
    COMMAND_ALARM, Drain, Hold, Machine, Observation, Outcome, Progress, State, Step, Times,
};
use super::options::Options;
use super::quick::Quick;
use super::server::{Obstacle, Server};
use super::standby::StandbyCopies;
use crate::config::Config;
use crate::control::{LEASE_SECS, Lapse, Request, WhyApp};
use crate::driver::disk::files;
use crate::driver::os::console::print;
use crate::driver::os::{clock, exit};
use crate::text::{duration, visible};
use crate::tools::commands::client::Failure;
use crate::tools::commands::withdraw;
use crate::tools::lookup;

pub fn run(
    socket: &Path,
    file: &Path,
    mut request: Request,
    options: &Options,
    caller: CallerWatch,
) -> Result<u8, Failure> {
    let _ = rustix::process::setsid();
    let mut config = files::load(file).map_err(|error| Failure::new(exit::CONFIGURATION, error.text("")))?;
    // `load` drops these to save the daemon's memory.
    config.servers = files::load_parts(file).map(|(whole, _)| whole.servers).unwrap_or_default();

    let server = Server { socket, app: options.app.clone(), run: std::process::id().into() };
    if let Request::TakeTurn { run, release, .. } = &mut request {
        *run = Some(server.run);
        *release = release_number().is_some() || switched_folder().is_some();
    }

    let mut worker = Worker {
        machine: Machine::new(clock::now(), options.reboots, undo_command().is_some()),
        server,
        config: &config,
        file,
        quick: Quick::default(),
        options,
        request,
        caller,
        apps: Vec::new(),
        zones: None,
        last_visitors: Duration::ZERO,
        copies: None,
        command: None,
        comparison: Comparison::new(&config, &[], false),
        has_failed_before: false,
        is_undoing: false,
        has_lease: false,
        last_obstacle: String::new(),
        exit_code: exit::REFUSED,
    };
    // This refuses an unknown TTL at once, and not after the wait.
    worker.choose_apps()?;
    let outcome = worker.take_turn();
    worker.finish(outcome)
}

struct Worker<'a> {
    machine: Machine,
    server: Server<'a>,
    config: &'a Config,
    file: &'a Path,
    quick: Quick,
    options: &'a Options,
    request: Request,
    caller: CallerWatch,
    /// The apps that the turn answers for.
    apps: Vec<String>,
    /// `None` with `--drain`, or if no visitor leaves.
    zones: Option<lookup::drain::Drain<'a>>,
    /// For how long visitors may still come to the apps that were out before the turn.
    last_visitors: Duration,
    copies: Option<StandbyCopies<'a>>,
    command: Option<Running>,
    comparison: Comparison<'a>,
    /// An earlier turn has left this server out.
    has_failed_before: bool,
    is_undoing: bool,
    has_lease: bool,
    /// The last one that was printed in this state.
    last_obstacle: String,
    /// For a turn that is called off.
    exit_code: u8,
}

impl Worker<'_> {
    fn take_turn(&mut self) -> Outcome {
        loop {
            let seen = self.observe();
            self.break_silence(&seen.progress);
            match self.machine.handle_observation(clock::now(), self.times(), seen) {
                Step::Stay => std::thread::sleep(self.pause()),
                Step::Enter(state) => {
                    self.last_obstacle.clear();
                    self.announce(state);
                }
                Step::Alarm => {
                    let _ = self
                        .server
                        .end_turn(Some(format!("its command still runs after {}", duration(COMMAND_ALARM))));
                }
                Step::Undo(why) => self.undo(why),
                Step::End(outcome) => return outcome,
            }
        }
    }

    /// The caller comes last, because the rest may take seconds.
    fn observe(&mut self) -> Observation {
        let (progress, hold) = match self.work() {
            Ok(seen) => seen,
            Err(failure) if self.machine.state() < State::Running => {
                self.exit_code = failure.code;
                (Progress::Failed(failure.text), Hold::Held)
            }
            // The command may have stopped the daemon, which its supervisor starts again.
            Err(failure) => (Progress::Pending(failure.text), Hold::Held),
        };
        Observation { progress, hold, caller: self.caller.look(clock::now()) }
    }

    fn work(&mut self) -> Result<(Progress, Hold), Failure> {
        let mut hold = self.renew_lease();
        let spent = self.machine.time_in_state(clock::now());

        let obstacle = match self.machine.state() {
            State::Waiting => self.ask_for_turn()?,
            State::Draining(Drain::Provider) if self.options.is_quick => self.not_handed_over(spent)?,
            State::Draining(Drain::Provider) => self.still_published(spent, &mut hold)?,
            State::Draining(Drain::NameServers) => self.still_answered(spent)?,
            State::Draining(Drain::Caches) => {
                while self.comparison.visit_before() {
                    hold = self.renew_lease();
                }
                None
            }
            State::Copying => return Ok((self.copy_data(), hold?)),
            State::Running => return Ok((self.run_command(), Hold::Held)),
            State::Checking => return Ok((self.check(spent)?, hold?)),
            State::Returning => self.server.not_back(&self.apps)?,
        };
        Ok((obstacle.map_or(Progress::Done, Progress::Pending), hold?))
    }

    fn renew_lease(&self) -> Result<Hold, Failure> {
        if !self.has_lease {
            return Ok(Hold::NotHeld);
        }

        let may_reboot = self.options.reboots && self.machine.state() == State::Running;
        let time = if may_reboot {
            REBOOT_WAIT + time_to_scheduled_reboot()
        } else {
            Duration::from_secs(LEASE_SECS)
        };
        // The daemon knows only the checks.
        let lapse = if self.comparison.has_fault { Lapse::Fail } else { self.machine.lapse() };
        Ok(match self.server.keep_turn(time, lapse, self.machine.may_serve(clock::now(), self.times()))? {
            Hold::Needed(_) if self.options.force => Hold::Held,
            hold => hold,
        })
    }

    fn ask_for_turn(&mut self) -> Obstacle {
        // The turn starts a new test. If that fails, the turn is called off.
        if self.options.is_quick {
            self.quick = Quick::new(&self.server.status()?, &self.server.working_apps()?);
        }
        let obstacle = self.server.take_turn(&self.request)?;
        self.show(&obstacle);
        if obstacle.is_none() {
            self.has_lease = true;
            self.choose_apps()?;
            self.has_failed_before = self.server.turns()?.iter().any(|turn| turn.failed);
            if !self.options.any_page {
                self.comparison = Comparison::new(self.config, &self.apps, self.has_failed_before);
            }
            if !self.server.is_out(&self.apps)? {
                self.zones = None;
            }
            if self.options.drain.is_none() {
                self.last_visitors = self.time_for_last_visitors()?;
            }
        }
        Ok(obstacle)
    }

    /// An unknown TTL must not hold up a repair.
    fn time_for_last_visitors(&self) -> Result<Duration, Failure> {
        let (apps, ages): (Vec<_>, Vec<_>) = self.server.apps_that_left(&self.apps)?.into_iter().unzip();
        let Some(age) = ages.into_iter().min() else { return Ok(Duration::ZERO) };
        let ttl = lookup::drain::Drain::new(self.config, &apps).map(|zones| zones.ttl() + MARGIN);
        Ok(ttl.unwrap_or_default().saturating_sub(age))
    }

    fn choose_apps(&mut self) -> Result<(), Failure> {
        let apps = self.server.working_apps()?;
        if self.options.drain.is_none() && apps != self.apps {
            let zones = lookup::drain::Drain::new(self.config, &apps);
            self.zones = Some(zones.map_err(|why| refused(&format!("{why}; give the time with --drain")))?);
        }
        self.apps = apps;
        Ok(())
    }

    /// The server is needed if a safety rule keeps one of its addresses.
    fn still_published(&mut self, spent: Duration, hold: &mut Result<Hold, Failure>) -> Obstacle {
        let mut why = self.server.why(&self.apps)?;
        let is_decided = spent >= DECISION_TIME;
        if is_decided && self.options.force {
            let is_kept = |app: &WhyApp| {
                app.addresses.iter().any(|own| own.node == why.node && withdraw::is_desired(own))
            };
            why.apps.retain(|app| !is_kept(app));
        }

        let Some((_, address)) = withdraw::still_published(self.server.socket, &why, None, &why.node)? else {
            return Ok(None);
        };
        let text = withdraw::still_published_text(&why, address);
        if is_decided && withdraw::is_desired(address) {
            *hold = Ok(Hold::Needed(format!("{text}; --force runs the command anyway")));
        }
        Ok(Some(text))
    }

    fn not_handed_over(&mut self, spent: Duration) -> Obstacle {
        let obstacle = self.quick.obstacle(self.file, spent);
        if spent < self.quick.delay {
            self.show(&obstacle);
        }

        let is_overdue = spent >= self.quick.delay + HAND_OVER_MAX;
        match obstacle {
            Some(_) if is_overdue && self.options.force => Ok(None),
            Some(why) if is_overdue => Err(refused(&why)),
            obstacle => Ok(obstacle),
        }
    }

    fn still_answered(&mut self, spent: Duration) -> Obstacle {
        let Some(zones) = &mut self.zones else { return Ok(None) };
        let obstacle = zones.still_answered(&self.server.why(&self.apps)?);
        if spent >= MARGIN {
            self.show(&obstacle);
        }
        Ok(obstacle.map(|text| text + "; --drain replaces this wait"))
    }

    fn copy_data(&mut self) -> Progress {
        let start = || StandbyCopies::new(self.config, self.file, self.options.app.as_deref());
        self.copies.get_or_insert_with(start).progress()
    }

    /// Reports the failure at once, so that it is mailed even if the server returns.
    fn undo(&mut self, why: String) {
        say(&format!("going back to the release before: {why}"));
        let _ = self.server.end_turn(Some(why));
        self.command = undo_command().map(|words| Running::start(&words));
        self.is_undoing = true;
    }

    fn run_command(&mut self) -> Progress {
        let start = || {
            let log = std::env::var(LOG_PATH).unwrap_or_default();
            say(&format!("running the command. It goes on after Control-C, and writes to {log}"));
            Running::start(&self.options.command)
        };
        let command = self.command.get_or_insert_with(start);
        let progress = command.progress();

        let is_slow = self.machine.time_in_state(clock::now()) >= SLOW_COMMAND;
        if let Some(group) = command.process_group().filter(|_| is_slow) {
            self.show(&Some(format!(
                "the command is still running; `kill -- -{group}` on this server stops it"
            )));
        }
        if progress == Progress::Done {
            self.comparison.handle_command_end(switched_folder().as_ref());
        }
        progress
    }

    fn check(&mut self, spent: Duration) -> Result<Progress, Failure> {
        if self.is_undoing && self.has_failed_before {
            return Ok(Progress::Failed("the release has failed, and so had the turn before it".into()));
        }
        if let Some(why) = self.server.failing_check(&self.apps, spent)? {
            return Ok(Progress::Pending(why));
        }

        loop {
            match self.comparison.visit_after() {
                Ok(true) => self.renew_lease()?,
                Ok(false) => break,
                Err(why) => {
                    self.show(&Some(why.clone()));
                    return Ok(Progress::Pending(why));
                }
            };
        }

        // The command has tested this too, but an application that serves its own files has only started since.
        if let Some(folder) = switched_folder().filter(|_| tests_private_files() && !self.is_undoing) {
            match folder.test_private_files(self.config) {
                Ok(warning) => print(&warning),
                Err(why) => return Ok(Progress::Failed(why)),
            };
        }

        self.server.note_release();
        self.server.end_turn(None)?;
        Ok(Progress::Done)
    }

    fn announce(&self, state: State) {
        match state {
            State::Draining(Drain::Provider) => {
                say("it is this server's turn");
                let turns = self.server.turns().unwrap_or_default();
                let down: Vec<String> =
                    turns.into_iter().filter(|turn| turn.was_down).filter_map(|turn| turn.app).collect();
                if !down.is_empty() {
                    say(&format!("already down, and so not waited for: {}", down.join(", ")));
                }
            }
            State::Draining(Drain::Caches) if self.options.is_quick => {
                if !self.quick.unprotected.is_empty() {
                    let apps = self.quick.unprotected.join(", ");
                    say(&format!(
                        "no server takes over {apps} now: its visitors get errors while the application is down"
                    ));
                }
                say(&format!("waiting {} for running requests", duration(self.times().drain)))
            }
            State::Draining(Drain::Caches) => {
                if let Some(warning) = self.zones.as_ref().and_then(|zones| zones.warning()) {
                    say(&warning);
                }
                say(&format!("waiting {} for the last visitors", duration(self.times().drain)))
            }
            State::Checking if self.is_undoing => say("waiting for the checks"),
            State::Checking => say("the command has succeeded; waiting for the checks"),
            State::Returning => say("ending the maintenance"),
            State::Waiting | State::Draining(Drain::NameServers) | State::Copying | State::Running => {}
        }
    }

    /// A wait that has said nothing yet names its cause once.
    fn break_silence(&mut self, progress: &Progress) {
        let is_silent =
            self.last_obstacle.is_empty() && self.machine.time_in_state(clock::now()) >= SILENCE_MAX;
        if let Progress::Pending(why) = progress
            && is_silent
            && self.machine.state() != State::Running
        {
            self.show(&Some(why.clone()));
        }
    }

    fn show(&mut self, obstacle: &Option<String>) {
        if let Some(text) = obstacle.as_ref().filter(|text| **text != self.last_obstacle) {
            say(&format!("waiting: {text}"));
            self.last_obstacle = text.clone();
        }
    }

    fn finish(&self, outcome: Outcome) -> Result<u8, Failure> {
        let is_held = self.renew_lease().is_ok_and(|hold| hold != Hold::NotHeld);
        let result = match outcome {
            Outcome::Rebooting => {
                self.server.note_release();
                let wait = duration(REBOOT_WAIT + time_to_scheduled_reboot());
                say(&format!("this server returns by itself after the reboot, or in {wait} if none comes"));
                return Ok(exit::DONE);
            }
            Outcome::Back if self.is_undoing => Err(refused(
                "the release has failed. This server has gone back to the one before, and its turn is over",
            )),
            Outcome::Back => {
                say("the turn is over");
                Ok(exit::DONE)
            }
            Outcome::CalledOff(why) => Err(self.call_off(&why, is_held)?),
            Outcome::Failed(why) if is_held => {
                self.server.end_turn(Some(why.clone()))?;
                let stays = if self.server.is_out(&self.apps)? { "stays out" } else { "keeps the turn" };
                Err(refused(&format!("{why}. This server {stays}, and no other gets a turn. {REPAIR}")))
            }
            Outcome::Failed(why) | Outcome::NotBack(why) => Err(refused(&why)),
        };

        if self.has_lease {
            let _ = self.server.keep_turn(Duration::ZERO, Lapse::Nothing, false);
        }
        result
    }

    /// Returns the message for the operator.
    fn call_off(&self, why: &str, is_held: bool) -> Result<Failure, Failure> {
        let mut text = format!("{why}. The command was not run");
        if is_held {
            self.server.cancel_turn()?;
            text += if self.server.turns()?.is_empty() {
                ", and this server returns"
            } else {
                ", and this server stays out after its earlier failure"
            };
        }
        Ok(Failure { code: self.exit_code, ..refused(&text) })
    }

    fn times(&self) -> Times {
        let zones = self.zones.as_ref();
        Times {
            wait: self.options.wait,
            spread: zones.map(|zones| zones.spread_max()).unwrap_or_default(),
            drain: self
                .options
                .drain
                .or(zones.map(|zones| zones.ttl() + MARGIN))
                .unwrap_or_default()
                .max(self.last_visitors),
            checks: checks_time(self.config),
        }
    }

    /// The slower pace is for requests that grow with the number of sites.
    fn pause(&self) -> Duration {
        match self.machine.state() {
            State::Waiting | State::Draining(Drain::Caches) | State::Copying | State::Running => {
                Duration::from_millis(300)
            }
            State::Draining(_) | State::Checking | State::Returning => Duration::from_secs(1),
        }
    }
}

/// An app gets as long to come up as after a boot.
fn checks_time(config: &Config) -> Duration {
    let mut longest = Duration::ZERO;
    for app in &config.agent.apps {
        for check in &app.check.checks {
            let rise = check.interval * u32::from(check.rise) + check.timeout;
            longest = longest.max(app.check.grace + rise);
        }
    }
    longest + MARGIN
}

/// systemd-logind notes the time of `shutdown -r +10` in this file (`update_schedule_file` in logind-dbus.c).
fn time_to_scheduled_reboot() -> Duration {
    let text = std::fs::read_to_string("/run/systemd/shutdown/scheduled").unwrap_or_default();
    let micros = text.lines().find_map(|line| line.strip_prefix("USEC=")?.parse().ok());
    Duration::from_micros(micros.unwrap_or_default()).saturating_sub(clock::unix_now())
}

/// A full disk under the log must not change the result.
fn say(text: &str) {
    print(&format!("{}\n", visible(text)));
}

fn refused(text: &str) -> Failure {
    Failure::new(exit::REFUSED, visible(text).into())
}

/// Added to the TTL, for caches that round up and for requests that are under way.
const MARGIN: Duration = Duration::from_secs(5);
/// For the minute that `shutdown -r` waits, or the 90 s that systemd gives a service to stop.
const REBOOT_WAIT: Duration = Duration::from_secs(120);
/// The longest rest of the daemon between two passes.
const DECISION_TIME: Duration = Duration::from_secs(2);
const HAND_OVER_MAX: Duration = Duration::from_secs(15);
const SILENCE_MAX: Duration = Duration::from_secs(7);
const SLOW_COMMAND: Duration = Duration::from_secs(30);
const REPAIR: &str = "Repeat or correct the command, or run `picored maint off` on this server";
