//! Drives the turn's state machine: it observes, and carries out each step.
//!
//! This is the process of `maint run` that does the work. It waits for the turn, *drains* the server (waits until its
//! visitors have left), lets a standby copy its data, runs the operator's command, and tests the sites. In each *round* it
//! tries the current state's work once, and the machine chooses the next step. An *obstacle* is the reason why that work is
//! not done yet. The *caller* is the operator or the script that has started `maint run`.
//!
//! The daemon grants the turn as a *lease*, which each round renews. The answer is a [`Hold`]: whether this server still
//! holds the turn. Each renewal also names a [`Lapse`], which is what the daemon does if this process dies.

use core::time::Duration;
use std::path::Path;

use super::caller::{CallerWatch, release_number, switched_folder, tests_private_files, undo_command};
use super::client::{Obstacle, TurnClient};
use super::command::RunningCommand;
use super::comparison::PageComparison;
use super::log::LOG_PATH;
use super::machine::{
    COMMAND_ALARM, Drain, Hold, Machine, Progress, Times, TurnObservation, TurnOutcome, TurnState, TurnStep,
};
use super::options::TurnOptions;
use super::quick::Quick;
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

/// Takes the turn from its start to its end, and returns the exit code. `file` is the configuration, and `request` asks the
/// daemon for the turn.
pub fn run(
    socket: &Path,
    file: &Path,
    mut request: Request,
    options: &TurnOptions,
    caller: CallerWatch,
) -> Result<u8, Failure> {
    let _ = rustix::process::setsid();
    let mut config = files::load(file).map_err(|error| Failure::new(exit::CONFIGURATION, error.text("")))?;
    // `load` drops these to save the daemon's memory.
    config.servers = files::load_parts(file).map(|(whole, _)| whole.servers).unwrap_or_default();

    let daemon = TurnClient { socket, app: options.app.clone(), run: std::process::id().into() };
    if let Request::TakeTurn { run, release, .. } = &mut request {
        *run = Some(daemon.run);
        *release = release_number().is_some() || switched_folder().is_some();
    }

    let mut worker = Worker {
        machine: Machine::new(clock::now(), options.reboots, undo_command().is_some()),
        daemon,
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
        comparison: PageComparison::new(&config, &[], false),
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
    daemon: TurnClient<'a>,
    config: &'a Config,
    file: &'a Path,
    /// The wait of `--quick`, which is for the hand-over instead of DNS.
    quick: Quick,
    options: &'a TurnOptions,
    /// The request for the turn. It is repeated until the daemon grants it.
    request: Request,
    caller: CallerWatch,
    /// The apps that must work after the command.
    apps: Vec<String>,
    /// The DNS zones that the drain watches. `None` with `--drain`, or if the server stays published.
    zones: Option<lookup::drain::Drain<'a>>,
    /// For how long visitors may still come to the apps that were out before the turn.
    last_visitors: Duration,
    copies: Option<StandbyCopies<'a>>,
    command: Option<RunningCommand>,
    /// Visits the home pages before the command and after it.
    comparison: PageComparison<'a>,
    /// Whether an earlier turn has failed, and left this server out.
    has_failed_before: bool,
    /// Whether the release has failed, so that `command` is now the one that undoes it.
    is_undoing: bool,
    /// Whether the daemon has granted the turn. From then on, each round renews the lease.
    has_lease: bool,
    /// The reason for waiting that was last printed in this state. It is empty if none was.
    last_obstacle: String,
    /// The exit code in case the turn is cancelled.
    exit_code: u8,
}

impl Worker<'_> {
    fn take_turn(&mut self) -> TurnOutcome {
        loop {
            let seen = self.observe();
            self.break_silence(&seen.progress);
            match self.machine.handle_observation(clock::now(), self.times(), seen) {
                TurnStep::Stay => std::thread::sleep(self.pause()),
                TurnStep::Enter(state) => {
                    self.last_obstacle.clear();
                    self.announce(state);
                }
                TurnStep::Alarm => {
                    let _ = self
                        .daemon
                        .end_turn(Some(format!("its command still runs after {}", duration(COMMAND_ALARM))));
                }
                TurnStep::Undo(why) => self.undo(why),
                TurnStep::End(outcome) => return outcome,
            }
        }
    }

    /// Does one round of the current state's work. It looks at the caller last, because the work may take seconds.
    fn observe(&mut self) -> TurnObservation {
        let (progress, hold) = match self.work() {
            Ok(seen) => seen,
            Err(failure) if self.machine.state() < TurnState::Running => {
                self.exit_code = failure.code;
                (Progress::Failed(failure.text), Hold::Held)
            }
            // The command may have stopped the daemon, which its supervisor starts again.
            Err(failure) => (Progress::Pending(failure.text), Hold::Held),
        };
        TurnObservation { progress, hold, caller: self.caller.look(clock::now()) }
    }

    /// Renews the lease, and tries the current state's work once.
    fn work(&mut self) -> Result<(Progress, Hold), Failure> {
        let mut hold = self.renew_lease();
        let spent = self.machine.time_in_state(clock::now());

        let obstacle = match self.machine.state() {
            TurnState::Waiting => self.ask_for_turn()?,
            TurnState::Draining(Drain::Provider) if self.options.is_quick => self.not_handed_over(spent)?,
            TurnState::Draining(Drain::Provider) => self.still_published(spent, &mut hold)?,
            TurnState::Draining(Drain::NameServers) => self.still_answered(spent)?,
            TurnState::Draining(Drain::Caches) => {
                while self.comparison.visit_before() {
                    hold = self.renew_lease();
                }
                None
            }
            TurnState::Copying => return Ok((self.copy_data(), hold?)),
            TurnState::Running => return Ok((self.run_command(), Hold::Held)),
            TurnState::Checking => return Ok((self.check(spent)?, hold?)),
            TurnState::Returning => self.daemon.not_back(&self.apps)?,
        };
        Ok((obstacle.map_or(Progress::Done, Progress::Pending), hold?))
    }

    fn renew_lease(&self) -> Result<Hold, Failure> {
        if !self.has_lease {
            return Ok(Hold::NotHeld);
        }

        let may_reboot = self.options.reboots && self.machine.state() == TurnState::Running;
        let time = if may_reboot {
            REBOOT_WAIT + time_to_scheduled_reboot()
        } else {
            Duration::from_secs(LEASE_SECS)
        };
        // The daemon knows only the checks, so it must be told to fail the turn if the home page has a fault.
        let lapse = if self.comparison.has_fault { Lapse::Fail } else { self.machine.lapse() };
        Ok(match self.daemon.keep_turn(time, lapse, self.machine.may_serve(clock::now(), self.times()))? {
            Hold::Needed(_) if self.options.force => Hold::Held,
            hold => hold,
        })
    }

    /// Asks the daemon for the turn. Once that is granted, it notes what the later states need.
    fn ask_for_turn(&mut self) -> Obstacle {
        // The beginning of the turn starts a new test of the hand-over. If that fails, the turn is cancelled.
        if self.options.is_quick {
            self.quick = Quick::new(&self.daemon.status()?, &self.daemon.working_apps()?);
        }
        let obstacle = self.daemon.take_turn(&self.request)?;
        self.show(&obstacle);
        if obstacle.is_none() {
            self.has_lease = true;
            self.choose_apps()?;
            self.has_failed_before = self.daemon.turns()?.iter().any(|turn| turn.failed);
            if !self.options.any_page {
                self.comparison = PageComparison::new(self.config, &self.apps, self.has_failed_before);
            }
            // With `--force`, the server may stay in DNS. There is then no change to wait for at the name servers.
            if !self.daemon.is_out(&self.apps)? {
                self.zones = None;
            }
            if self.options.drain.is_none() {
                self.last_visitors = self.time_for_last_visitors()?;
            }
        }
        Ok(obstacle)
    }

    /// How long visitors may still come to the apps that were out before the turn. An unknown TTL counts as zero, so that
    /// it does not hold up a repair.
    fn time_for_last_visitors(&self) -> Result<Duration, Failure> {
        let (apps, ages): (Vec<_>, Vec<_>) = self.daemon.apps_that_left(&self.apps)?.into_iter().unzip();
        let Some(age) = ages.into_iter().min() else { return Ok(Duration::ZERO) };
        // The app that left DNS last decides. With a TTL of 60 s, one that left 20 s ago needs 40 s more, plus the margin.
        let ttl = lookup::drain::Drain::new(self.config, &apps).map(|zones| zones.ttl() + MARGIN);
        Ok(ttl.unwrap_or_default().saturating_sub(age))
    }

    /// Updates `apps`, and the `zones` that belong to them.
    fn choose_apps(&mut self) -> Result<(), Failure> {
        let apps = self.daemon.working_apps()?;
        if self.options.drain.is_none() && apps != self.apps {
            let zones = lookup::drain::Drain::new(self.config, &apps);
            self.zones = Some(zones.map_err(|why| refused(&format!("{why}; give the time with --drain")))?);
        }
        self.apps = apps;
        Ok(())
    }

    /// Names an address that the provider still has. If a safety rule keeps it there, `hold` becomes [`Hold::Needed`].
    fn still_published(&mut self, spent: Duration, hold: &mut Result<Hold, Failure>) -> Obstacle {
        let mut why = self.daemon.why(&self.apps)?;
        // By now the daemon has applied the safety rules to the turn. If it still wants this server's address published,
        // waiting will not remove it. `--force` then stops waiting for that app.
        let is_decided = spent >= DECISION_TIME;
        if is_decided && self.options.force {
            let is_kept = |app: &WhyApp| {
                app.addresses.iter().any(|own| own.node == why.node && withdraw::is_desired(own))
            };
            why.apps.retain(|app| !is_kept(app));
        }

        let Some((_, address)) = withdraw::still_published(self.daemon.socket, &why, None, &why.node)? else {
            return Ok(None);
        };
        let text = withdraw::still_published_text(&why, address);
        if is_decided && withdraw::is_desired(address) {
            *hold = Ok(Hold::Needed(format!("{text}; --force runs the command anyway")));
        }
        Ok(Some(text))
    }

    /// The wait of `--quick`: says why the web server does not hand the visitors over yet.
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

    /// Says which name server still answers with this server's address.
    fn still_answered(&mut self, spent: Duration) -> Obstacle {
        let Some(zones) = &mut self.zones else { return Ok(None) };
        let obstacle = zones.still_answered(&self.daemon.why(&self.apps)?);
        if spent >= MARGIN {
            self.show(&obstacle);
        }
        Ok(obstacle.map(|text| text + "; --drain replaces this wait"))
    }

    fn copy_data(&mut self) -> Progress {
        let start = || StandbyCopies::new(self.config, self.file, self.options.app.as_deref());
        self.copies.get_or_insert_with(start).progress()
    }

    /// Starts the undo. It reports the failure at once, so that it is mailed even if the server returns.
    fn undo(&mut self, why: String) {
        say(&format!("going back to the release before: {why}"));
        let _ = self.daemon.end_turn(Some(why));
        self.command = undo_command().map(|words| RunningCommand::start(&words));
        self.is_undoing = true;
    }

    /// Starts the command at the first call, and says how far it has come.
    fn run_command(&mut self) -> Progress {
        let start = || {
            let log = std::env::var(LOG_PATH).unwrap_or_default();
            say(&format!("running the command. It goes on after Control-C, and writes to {log}"));
            RunningCommand::start(&self.options.command)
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

    /// Tests the checks, the home pages and the private files. If all pass, it tells the daemon that the turn has succeeded.
    fn check(&mut self, spent: Duration) -> Result<Progress, Failure> {
        // The undo has restored the state that an earlier turn left broken, so the server must not return.
        if self.is_undoing && self.has_failed_before {
            return Ok(Progress::Failed("the release has failed, and so had the turn before it".into()));
        }
        if let Some(why) = self.daemon.failing_check(&self.apps, spent)? {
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

        self.daemon.note_release();
        self.daemon.end_turn(None)?;
        Ok(Progress::Done)
    }

    fn announce(&self, state: TurnState) {
        match state {
            TurnState::Draining(Drain::Provider) => {
                say("it is this server's turn");
                let turns = self.daemon.turns().unwrap_or_default();
                let down: Vec<String> =
                    turns.into_iter().filter(|turn| turn.was_down).filter_map(|turn| turn.app).collect();
                if !down.is_empty() {
                    say(&format!("already down, and so not waited for: {}", down.join(", ")));
                }
            }
            TurnState::Draining(Drain::Caches) if self.options.is_quick => {
                if !self.quick.unprotected.is_empty() {
                    let apps = self.quick.unprotected.join(", ");
                    say(&format!(
                        "no server takes over {apps} now: its visitors get errors while the application is down"
                    ));
                }
                say(&format!("waiting {} for running requests", duration(self.times().drain)))
            }
            TurnState::Draining(Drain::Caches) => {
                if let Some(warning) = self.zones.as_ref().and_then(|zones| zones.warning()) {
                    say(&warning);
                }
                say(&format!("waiting {} for the last visitors", duration(self.times().drain)))
            }
            TurnState::Checking if self.is_undoing => say("waiting for the checks"),
            TurnState::Checking => say("the command has succeeded; waiting for the checks"),
            TurnState::Returning => say("ending the maintenance"),
            TurnState::Waiting
            | TurnState::Draining(Drain::NameServers)
            | TurnState::Copying
            | TurnState::Running => {}
        }
    }

    /// Prints the reason for a wait that has been silent for [`SILENCE_MAX`].
    fn break_silence(&mut self, progress: &Progress) {
        let is_silent =
            self.last_obstacle.is_empty() && self.machine.time_in_state(clock::now()) >= SILENCE_MAX;
        if let Progress::Pending(why) = progress
            && is_silent
            && self.machine.state() != TurnState::Running
        {
            self.show(&Some(why.clone()));
        }
    }

    /// Prints the reason for waiting, unless it was the last one printed.
    fn show(&mut self, obstacle: &Option<String>) {
        if let Some(text) = obstacle.as_ref().filter(|text| **text != self.last_obstacle) {
            say(&format!("waiting: {text}"));
            self.last_obstacle = text.clone();
        }
    }

    /// Tells the daemon and the operator how the turn has ended, and returns the exit code.
    fn finish(&self, outcome: TurnOutcome) -> Result<u8, Failure> {
        let is_held = self.renew_lease().is_ok_and(|hold| hold != Hold::NotHeld);
        let result = match outcome {
            TurnOutcome::Rebooting => {
                self.daemon.note_release();
                let wait = duration(REBOOT_WAIT + time_to_scheduled_reboot());
                say(&format!("this server returns by itself after the reboot, or in {wait} if none comes"));
                return Ok(exit::DONE);
            }
            TurnOutcome::Back if self.is_undoing => Err(refused(
                "the release has failed. This server has gone back to the one before, and its turn is over",
            )),
            TurnOutcome::Back => {
                say("the turn is over");
                Ok(exit::DONE)
            }
            TurnOutcome::Cancelled(why) => Err(self.cancel(&why, is_held)?),
            TurnOutcome::Failed(why) if is_held => {
                self.daemon.end_turn(Some(why.clone()))?;
                let stays = if self.daemon.is_out(&self.apps)? { "stays out" } else { "keeps the turn" };
                Err(refused(&format!("{why}. This server {stays}, and no other gets a turn. {REPAIR}")))
            }
            TurnOutcome::Failed(why) | TurnOutcome::NotBack(why) => Err(refused(&why)),
        };

        // Ends the lease, so that the daemon does not take this process's exit for a crash.
        if self.has_lease {
            let _ = self.daemon.keep_turn(Duration::ZERO, Lapse::Nothing, false);
        }
        result
    }

    /// Gives the turn back, and returns the message for the operator.
    fn cancel(&self, why: &str, is_held: bool) -> Result<Failure, Failure> {
        let mut text = format!("{why}. The command was not run");
        if is_held {
            self.daemon.cancel_turn()?;
            text += if self.daemon.turns()?.is_empty() {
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

    /// The rest between two rounds. It is longer in the states whose requests grow with the number of sites.
    fn pause(&self) -> Duration {
        match self.machine.state() {
            TurnState::Waiting
            | TurnState::Draining(Drain::Caches)
            | TurnState::Copying
            | TurnState::Running => Duration::from_millis(300),
            TurnState::Draining(_) | TurnState::Checking | TurnState::Returning => Duration::from_secs(1),
        }
    }
}

/// How long the checks may take to pass after the command. That is as long as after a boot.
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

/// The time until a scheduled reboot, or zero. systemd-logind notes the time of `shutdown -r +10` in a file
/// (`update_schedule_file` in logind-dbus.c).
fn time_to_scheduled_reboot() -> Duration {
    let text = std::fs::read_to_string("/run/systemd/shutdown/scheduled").unwrap_or_default();
    let micros = text.lines().find_map(|line| line.strip_prefix("USEC=")?.parse().ok());
    Duration::from_micros(micros.unwrap_or_default()).saturating_sub(clock::unix_now())
}

/// Prints a line, and ignores a failure: a full disk under the log must not change the result.
fn say(text: &str) {
    print(&format!("{}\n", visible(text)));
}

fn refused(text: &str) -> Failure {
    Failure::new(exit::REFUSED, visible(text).into())
}

/// The time that is added to the TTL, for caches that round up and for requests that are under way.
const MARGIN: Duration = Duration::from_secs(5);
/// How long a reboot may take to begin. It covers the minute that `shutdown -r` waits, or the 90 s that systemd gives
/// a service to stop.
const REBOOT_WAIT: Duration = Duration::from_secs(120);
/// The longest rest of the daemon between two passes.
const DECISION_TIME: Duration = Duration::from_secs(2);
/// The longest wait of `--quick` for the hand-over, after the web server's own delay.
const HAND_OVER_MAX: Duration = Duration::from_secs(15);
/// The time after which a wait prints its reason.
const SILENCE_MAX: Duration = Duration::from_secs(7);
/// The time after which the operator is told how to stop the command.
const SLOW_COMMAND: Duration = Duration::from_secs(30);
const REPAIR: &str = "Repeat or correct the command, or run `picored maint off` on this server";
