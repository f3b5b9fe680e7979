//! Starts the daemon: loads the configuration, opens its files and sockets, and hands over to the driver's loop.

use core::mem::take;
use std::io;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

use crate::agent::state::Saved;
use crate::agent::{self, Agent, LogEvent};
use crate::config::address::is_private;
use crate::config::{self, Config};
use crate::driver::disk::files::LoadError;
use crate::driver::disk::lock::{self, Lock, StateLock};
use crate::driver::disk::statefile::{LoadedState, StateFile};
use crate::driver::disk::{files, keyfile};
use crate::driver::log::{self, Level, logwriter};
use crate::driver::os::console::{complain, fail};
use crate::driver::os::{clock, exit};
use crate::driver::parsers::Parsers;
use crate::driver::{
    ConfigFile, ConfigReader, Driver, End, Ended, Failure, Opened, Poller, Reloader, Sources, children,
    program,
};
use crate::membership::Target;
use crate::rng::Seed;

/// The internal command that runs the detached daemon: `__daemon CONFIG`.
pub const DETACHED: &str = "__daemon";

/// Runs the daemon and returns the exit code. `socket` is the value of `--socket`.
pub fn run(config_path: &Path, socket: Option<&Path>, parsers: Parsers) -> u8 {
    let (Ok(code) | Err(code)) = serve(config_path, socket, parsers);
    code
}

/// Returns the configuration for a start. If it was not loaded, prints the problems and returns the exit code.
pub fn accept_config(
    loaded: Result<Config, LoadError>,
    config_path: &Path,
    socket: Option<&Path>,
) -> Result<Config, u8> {
    let config = loaded.map_err(|failure| fail(exit::CONFIGURATION, &failure.text(", not started")))?;
    // Warn only when the daemon really starts. Otherwise cron would send a mail every minute.
    if socket.is_some_and(|socket| socket != Path::new(&*config.control)) {
        complain(&format!(
            "run ignores --socket, and listens at {}; to change that, set \"control\" in {}",
            config.control,
            config_path.display()
        ));
    }
    Ok(config)
}

/// Detaches from cron's session and runs the daemon.
pub fn run_detached(config_path: &Path, parsers: Parsers) -> u8 {
    // Fails only if we lead a session already.
    let _ = rustix::process::setsid();
    let _ = rustix::process::chdir("/");
    run(config_path, None, parsers)
}

/// Starts the daemon and runs it. Both variants hold the exit code; `Err` means that it did not start.
fn serve(config_path: &Path, socket: Option<&Path>, parsers: Parsers) -> Result<u8, u8> {
    // Exceeding a file size limit should fail the write, not kill the process. The handler outlives `Signals`.
    drop(Signals::new([Signal::XFSZ.as_raw()]));
    let program = program::path();
    program::name_process(&program);
    children::reap_inherited();
    let config_file = ConfigFile { path: config_path, parsers };
    // The start-up begins again if the configuration is reloaded, or the host name changes, while it waits for the network.
    let mut poller = None;
    let (ended, lock) = loop {
        let host_name = files::host_name();
        let mut config = accept_config(parsers.load_config(config_path), config_path, socket)?;
        let logs_to_file = config.log.file.is_some();
        let not_started = |Failure { code, text }| {
            log::error(LogEvent::NotStarted, &text);
            // The operator who started the daemon is watching stderr.
            if logs_to_file { fail(code, &text) } else { code }
        };
        let (lock, mut state) = open_files(&mut config)?;
        let saved = read_state(&mut state, parsers).map_err(not_started)?;
        let join = known_peers(&config, saved.as_ref());
        let current = match poller {
            Some(kept) => kept,
            None => Poller::new().map_err(not_started)?,
        };
        match Sources::open(current, config_file, &config, host_name, &join).map_err(not_started)? {
            Opened::StartOver(kept) => poller = Some(kept),
            Opened::Ended(ended) => break (ended, lock),
            Opened::Ready(sources, advertise) => {
                config.agent.membership.advertise = advertise;
                break (drive(config_file, config, saved, state, *sources).map_err(not_started)?, lock);
            }
        }
    };
    let code = finish(ended.how, &program);
    // The lock goes first, because a client that waits for the exit may start the next daemon at once.
    drop(lock);
    drop(ended.clients);
    Ok(code)
}

/// Opens the log and locks the state. A file whose disk hangs is skipped.
fn open_files(config: &mut Config) -> Result<(StateLock, StateFile), u8> {
    let logs_to_file = config.log.file.is_some();
    let log_file = Path::new(config.log.file.as_deref().unwrap_or("/dev/null"));
    let path = PathBuf::from(&*config.state);
    let [log_hangs, state_hangs] = children::find_hung_disks([(logwriter::LOG, log_file), ("state", &path)]);
    open_log(config, log_hangs);
    let (lock, state) = match state_hangs {
        true => (StateLock::none(&path), StateFile::hanging(path)),
        false => (lock_state(&path)?, StateFile::new(path)),
    };
    if let Some(warning) = &lock.warning {
        log::warn(LogEvent::Lock, &warning);
        if logs_to_file {
            complain(warning); // the log is usually on the same disk
        }
    }
    for note in &config.notes {
        log::event(Level::Warn, LogEvent::Config, &[("path", &note.path)], &note.text);
    }
    if let Some(path) = &config.agent.keys_file {
        keyfile::remove_temp_file(Path::new(&**path));
    }
    Ok((lock, state))
}

fn open_log(config: &mut Config, log_hangs: bool) {
    if log_hangs {
        log::switch_to(&config.log);
        let file = config.log.file.as_deref().unwrap_or_default();
        complain(&format!("log.file {file}: the disk hangs; logging resumes when it responds"));
    } else if let Err(error) = log::init(&config.log) {
        log::init_unopened(&config.log);
        // No valid configuration has these values, so the next reload sees a change and tries the file again.
        let file = config.log.file.take().unwrap_or_default();
        config.log.max_size = 0;
        let text = format!("{error}; logging to standard error");
        log::event(Level::Warn, LogEvent::LogFailed, &[("file", &file)], &text);
        complain(&format!("log.file {file}: {error}; nothing is logged there until you fix this"));
    }
    if std::process::id() == 1 {
        let text = "picored is process 1 and does not reap orphaned processes; run it under an init, for \
             example with docker run --init";
        log::warn(LogEvent::NoInit, &text);
    }
}

fn lock_state(path: &Path) -> Result<StateLock, u8> {
    match lock::lock_state(path).map_err(|text| fail(exit::SYSTEM, &text))? {
        Lock::Locked(lock) => Ok(lock),
        Lock::Held { pid } => {
            let process = pid.map_or(String::new(), |pid| format!(" (process {pid})"));
            let text = format!("another picored{process} runs with the state {}", path.display());
            Err(fail(exit::ALREADY_RUNNING, &text))
        }
    }
}

fn read_state(state: &mut StateFile, parsers: Parsers) -> Result<Option<Saved>, Failure> {
    if let Some(text) = state.problem() {
        return Err(Failure { code: exit::CONFIGURATION, text });
    }
    let LoadedState { saved, warnings } = state.read(&|text| parsers.parse_state(text));
    let event = if state.is_unread() { LogEvent::StateUnread } else { LogEvent::StateDamaged };
    for warning in warnings {
        log::warn(event, &warning);
    }
    Ok(saved)
}

/// Returns the peers that decide which address to advertise: those in `join`, and at most one from the state file.
///
/// A machine with a private default route advertises its public address only if all of these are public. So one saved peer
/// with a private address is added, which keeps a cluster that formed on a private network there.
fn known_peers(config: &Config, saved: Option<&Saved>) -> Vec<Target> {
    let private = saved.iter().flat_map(|saved| saved.membership.addrs()).find(|addr| is_private(addr.ip()));
    config.agent.membership.join.iter().cloned().chain(private.map(Target::Addr)).collect()
}

/// Creates the agent and runs the driver's loop.
///
/// If this were inlined, its large frame would already be on the stack while the parser runs. The stack would grow
/// deeper, and its pages are never given back.
#[inline(never)]
fn drive(
    ConfigFile { path, parsers }: ConfigFile<'_>,
    mut config: Config,
    saved: Option<Saved>,
    state: StateFile,
    sources: Sources,
) -> Result<Ended, Failure> {
    let agent = new_agent(&mut config, saved)?;
    let reader = ConfigReader { reload: reloader(config), path: path.into(), parsers };
    Ok(Driver::new(sources, agent, state, reader).run())
}

/// Creates the agent, and moves the apps and handlers out of `config` into it. A second copy of them would cost memory.
fn new_agent(config: &mut Config, saved: Option<Saved>) -> Result<Agent, Failure> {
    // For a configured address, this warning is already among the configuration's notes.
    if config.advertise.is_none()
        && let Some(text) = config::private_default(&config.agent, config.agent.membership.advertise.ip())
    {
        log::event(Level::Warn, LogEvent::Config, &[("path", "publish")], &text);
    }
    let seed = seed()
        .map_err(|error| Failure { code: exit::SYSTEM, text: format!("no random numbers: {error}") })?;
    let (apps, handlers) = (take(&mut config.agent.apps), take(&mut config.agent.handlers));
    let settings = agent::Config { apps, handlers, ..config.agent.clone() };
    Ok(Agent::with_state(settings, seed, clock::now(), clock::unix_now(), saved))
}

/// Returns the function that compares a reloaded file with the running configuration.
fn reloader(mut running: Config) -> Reloader {
    Box::new(move |new, agent| {
        let log = (new.log != running.log).then(|| new.log.clone());
        // Only the agent keeps the apps and handlers, so copy them back for the comparison, and drop them after it.
        running.agent.apps = agent.app_configs();
        running.agent.handlers = agent.delivery().configs().cloned().collect();
        let reload = running.reload(new);
        (running.agent.apps, running.agent.handlers) = Default::default();
        if let Some(log) = log {
            log::switch_to(&log);
        }
        Box::new(reload)
    })
}

/// Flushes the log and returns the exit code, or restarts the process. After a successful restart it does not return.
fn finish(ended: io::Result<End>, program: &Path) -> u8 {
    let code = match ended {
        Ok(End::Exit(code)) => code,
        Ok(End::Restart(which)) => {
            log::finish();
            let error = program::replace(which, program);
            log::error(LogEvent::Ended, &format_args!("the program cannot be started again: {error}"));
            exit::SYSTEM
        }
        Err(error) => {
            log::error(LogEvent::Ended, &error);
            exit::SYSTEM
        }
    };
    log::finish();
    code
}

fn seed() -> Result<Seed, getrandom::Error> {
    let mut nonce = [0; 12];
    getrandom::fill(&mut nonce)?;
    Ok(Seed { rng: getrandom::u64()?, nonce })
}
