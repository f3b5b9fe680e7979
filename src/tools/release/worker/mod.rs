//! The process of `maint run` that does the work: it drives the turn's state machine, and carries out each step.
//!
//! In each *round* it renews its *lease* on the turn at the daemon, and tries the current state's work once. An *obstacle*
//! is the reason why that work is not done yet. The machine then chooses the next step.
//!
//! | File | Its part of the turn |
//! | --- | --- |
//! | `lease.rs` | Gets the turn from the daemon, and keeps it. |
//! | `draining.rs`, `dns_wait.rs` | Waits until the visitors have left this server. |
//! | `running.rs` | Runs the operator's command, tests the sites, and undoes a failed release. |
//! | `ending.rs` | Reports the outcome. |
//! | `output.rs` | Tells the operator what happens. |

mod dns_wait;
mod draining;
mod ending;
mod lease;
mod output;
mod running;

use core::time::Duration;
use std::path::Path;

use super::caller::{CallerWatch, release_number, switched_folder, undo_command};
use super::client::TurnClient;
use super::command::RunningCommand;
use super::comparison::PageComparison;
use super::machine::{Machine, Times};
use super::options::TurnOptions;
use super::quick::Quick;
use super::standby::StandbyCopies;
use super::turn::{Drain, Lease, Progress, TurnObservation, TurnOutcome, TurnState, TurnStep};
use crate::config::Config;
use crate::control::Request;
use crate::driver::disk::files;
use crate::driver::os::{clock, exit};
use crate::tools::client::Failure;
use crate::tools::roster;
use dns_wait::DnsWait;
use output::WaitMessages;

/// The time that is added to a wait, for caches that round up and for requests that are under way.
const MARGIN: Duration = Duration::from_secs(5);

/// Takes the turn from its start to its end, and returns the exit code. `file` is the configuration, and `request` asks the
/// daemon for the turn.
pub fn run(
    socket: &Path,
    file: &Path,
    mut request: Request,
    options: &TurnOptions,
    caller: CallerWatch,
) -> Result<u8, Failure> {
    // In a session of its own, this process gets no signal from the operator's terminal.
    let _ = rustix::process::setsid();
    let mut config = files::load(file).map_err(|error| Failure::new(exit::CONFIGURATION, error.text("")))?;
    // `load` drops the entries of `nodes` to save the daemon's memory, but the worker needs them.
    config.servers = roster::load(file).map(|(whole, _)| whole.servers).unwrap_or_default();

    let daemon = TurnClient { socket, app: options.app.clone(), run: std::process::id().into() };
    // Tell the daemon by which number it will know this worker, and whether the command is a release from deploy.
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
        dns: DnsWait::default(),
        standby_copies: None,
        command: None,
        comparison: PageComparison::new(&config, &[], false),
        has_failed_before: false,
        is_undoing: false,
        has_lease: false,
        wait_messages: WaitMessages::default(),
        exit_code: exit::REFUSED,
    };
    // This looks up the TTLs. If one is unknown, the command fails now, and not after the long wait for the turn.
    worker.choose_apps()?;
    let outcome = worker.take_turn();
    worker.finish(outcome)
}

/// Everything that the worker knows about its turn.
struct Worker<'a> {
    config: &'a Config,
    /// The path of the configuration.
    file: &'a Path,
    options: &'a TurnOptions,
    machine: Machine,
    daemon: TurnClient<'a>,
    /// Watches the operator or the script that has started `maint run`.
    caller: CallerWatch,
    wait_messages: WaitMessages,
    /// The exit code in case the turn is cancelled.
    exit_code: u8,

    // For getting the turn.
    /// The request for the turn. It is repeated until the daemon grants it.
    request: Request,
    /// Whether the daemon has granted the turn. From then on, each round renews the lease.
    has_lease: bool,
    /// The apps that must work after the command.
    apps: Vec<String>,
    /// Whether an earlier turn has failed, and left this server out.
    has_failed_before: bool,

    // For the waits before the command.
    dns: DnsWait<'a>,
    /// The wait of `--quick`, which is for the hand-over instead of DNS.
    quick: Quick,
    /// The copies of the primaries' data, once the state `Copying` has begun.
    standby_copies: Option<StandbyCopies<'a>>,

    // For the command and its tests.
    /// The operator's command, once it has started.
    command: Option<RunningCommand>,
    /// Whether the release has failed, so that `command` is now the one that undoes it.
    is_undoing: bool,
    /// Visits the home pages before the command and after it.
    comparison: PageComparison<'a>,
}

impl Worker<'_> {
    /// Runs round after round, until the machine ends the turn.
    fn take_turn(&mut self) -> TurnOutcome {
        loop {
            let seen = self.observe();
            self.explain_long_wait(&seen.progress);
            match self.machine.handle_observation(clock::now(), self.times(), seen) {
                TurnStep::Stay => std::thread::sleep(self.pause()),
                TurnStep::Enter(state) => {
                    self.wait_messages.reset();
                    self.announce(state);
                }
                TurnStep::Alarm => self.report_slow_command(),
                TurnStep::Undo(why) => self.undo(why),
                TurnStep::End(outcome) => return outcome,
            }
        }
    }

    /// Does one round of the current state's work. It looks at the caller last, because the work may take seconds.
    fn observe(&mut self) -> TurnObservation {
        let (progress, lease) = match self.work() {
            Ok(seen) => seen,
            // Before the command, any error cancels the turn. The lease is unknown after an error, and `Granted` keeps
            // the machine from drawing conclusions from it.
            Err(failure) if self.machine.state().is_before_command() => {
                self.exit_code = failure.code;
                (Progress::Failed(failure.text), Lease::Granted)
            }
            // Later errors are waited out. The command may have stopped the daemon, which its supervisor starts again.
            Err(failure) => (Progress::Pending(failure.text), Lease::Granted),
        };
        TurnObservation { progress, lease, caller: self.caller.look(clock::now()) }
    }

    /// Renews the lease, and tries the current state's work once.
    fn work(&mut self) -> Result<(Progress, Lease), Failure> {
        let mut lease = self.renew_lease();
        let spent = self.machine.time_in_state(clock::now());

        let obstacle = match self.machine.state() {
            TurnState::Waiting => self.ask_for_turn()?,
            TurnState::Draining(Drain::Provider) if self.options.is_quick => self.not_handed_over(spent)?,
            TurnState::Draining(Drain::Provider) => self.still_published(spent, &mut lease)?,
            TurnState::Draining(Drain::NameServers) => self.still_answered(spent)?,
            TurnState::Draining(Drain::Caches) => {
                // The machine times this wait itself. Meanwhile the home pages are recorded, for the comparison after
                // the command.
                while self.comparison.visit_before() {
                    lease = self.renew_lease();
                }
                None
            }
            TurnState::Copying => return Ok((self.copy_data(), lease?)),
            // The lease no longer matters once the command runs, so an error in renewing it is ignored.
            TurnState::Running => return Ok((self.run_command(), Lease::Granted)),
            TurnState::Checking => return Ok((self.check(spent)?, lease?)),
            TurnState::Returning => self.daemon.not_back(&self.apps)?,
        };
        Ok((obstacle.map_or(Progress::Done, Progress::Pending), lease?))
    }

    /// Lets the standbys on this server copy their primaries' data. The first call starts that.
    fn copy_data(&mut self) -> Progress {
        let start = || StandbyCopies::new(self.config, self.file, self.options.app.as_deref());
        self.standby_copies.get_or_insert_with(start).progress()
    }

    /// How long each state may last, by what is known so far.
    fn times(&self) -> Times {
        Times {
            wait: self.options.wait,
            spread: self.dns.spread_max(),
            drain: self.dns.time_for_caches(self.options.drain),
            checks: checks_time(self.config),
        }
    }

    /// The rest between two rounds. It is longer in the states that keep asking about every site, because those
    /// requests cost more with many sites.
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

/// How long the checks may take to pass after the command. They get as long as after a boot: the app's `grace`, and
/// then the time for `rise` passes in a row.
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
