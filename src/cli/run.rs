//! `picored run`: starts the daemon, in the foreground or from cron.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use mio::unix::pipe::Receiver;
use rustix::process::{Pid, Signal};
use signal_hook_mio::v1_0::Signals;

use crate::agent::state::Saved;
use crate::agent::{Agent, LogEvent};
use crate::check::attempt;
use crate::cli::client::{self, DaemonPaths};
use crate::cli::stuck_daemon::{ANSWER_MAX, PROMPT_MAX, answers, end_hanging, hanging, silent, still_holds};
use crate::cli::{complain, exit, fail};
use crate::config::address::is_private;
use crate::config::{self, Config};
use crate::driver::disk::lock::{self, Lock, StateLock};
use crate::driver::disk::statefile::{Found, StateFile};
use crate::driver::disk::{files, keyfile};
use crate::driver::log::{self, Level, logwriter};
use crate::driver::os::{clock, notify};
use crate::driver::{
    Driver, End, Ended, Failure, Opened, Poller, Reader, Reloader, Sources, children, program,
};
use crate::membership::Target;
use crate::rng::Seed;

/// The internal command that runs the detached daemon: `__daemon CONFIG`.
pub const DAEMON: &str = "__daemon";

/// How long `run --cron` watches a new daemon. One that has not failed by then is running or waiting for the network.
const START_MAX: Duration = Duration::from_secs(3);
const START_POLL: Duration = Duration::from_millis(20);
/// The most bytes of the daemon's stderr that are passed on to cron.
const STDERR_MAX: u64 = 64 * 1024;

/// Runs the daemon and returns the exit code. With `cron`, starts one in the background unless one is running.
/// `socket` is the value of `--socket`.
pub fn run(config_path: &Path, cron: bool, socket: Option<&Path>) -> u8 {
    let (Ok(code) | Err(code)) =
        if cron { run_for_cron(config_path, socket) } else { serve(config_path, socket) };
    code
}

/// On failure, prints the problems and returns the exit code.
fn load(config_path: &Path, socket: Option<&Path>) -> Result<Config, u8> {
    let config = files::load(config_path)
        .map_err(|failure| fail(exit::CONFIGURATION, &failure.text(", not started")))?;
    // Only a start warns, or cron would send a mail every minute.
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
pub fn daemon(config_path: &Path) -> u8 {
    // Fails only if we lead a session already.
    let _ = rustix::process::setsid();
    let _ = rustix::process::chdir("/");
    run(config_path, false, None)
}

/// Starts the daemon and runs it. Both variants hold the exit code; `Err` means that it did not start.
fn serve(config_path: &Path, socket: Option<&Path>) -> Result<u8, u8> {
    // Exceeding a file size limit should fail the write, not kill the process. The handler outlives `Signals`.
    drop(Signals::new([Signal::XFSZ.as_raw()]));
    let program = program::path();
    program::name_process(&program);
    children::reap_inherited();
    let mut poller = None;
    let (ended, lock) = loop {
        let host_name = files::host_name();
        let mut config = load(config_path, socket)?;
        let logs_to_file = config.log.file.is_some();
        let not_started = |Failure { code, text }| {
            log::error(LogEvent::NotStarted, &text);
            // The operator who started the daemon is watching stderr.
            if logs_to_file { fail(code, &text) } else { code }
        };
        let (lock, mut state) = open_files(&mut config)?;
        let saved = read_state(&mut state).map_err(not_started)?;
        let join = known_peers(&config, saved.as_ref());
        let current = poller.map_or_else(Poller::new, Ok).map_err(not_started)?;
        match Sources::open(current, config_path, &config, host_name, &join).map_err(not_started)? {
            Opened::StartOver(kept) => poller = Some(kept),
            Opened::Ended(ended) => break (ended, lock),
            Opened::Ready(sources, advertise) => {
                config.agent.membership.advertise = advertise;
                break (drive(config_path, config, saved, state, *sources).map_err(not_started)?, lock);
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

fn read_state(state: &mut StateFile) -> Result<Option<Saved>, Failure> {
    if let Some(text) = state.problem() {
        return Err(Failure { code: exit::CONFIGURATION, text });
    }
    let Found { saved, warnings } = state.read();
    let event = if state.is_unread() { LogEvent::StateUnread } else { LogEvent::StateDamaged };
    for warning in warnings {
        log::warn(event, &warning);
    }
    Ok(saved)
}

/// Returns the peers that decide which address to advertise. A saved peer with a private address counts too, so that a
/// cluster that formed on a private network stays there.
fn known_peers(config: &Config, saved: Option<&Saved>) -> Vec<Target> {
    let private = saved.iter().flat_map(|saved| saved.membership.addrs()).find(|addr| is_private(addr.ip()));
    config.agent.membership.join.iter().cloned().chain(private.map(Target::Addr)).collect()
}

/// Runs the daemon. Inlined, its large frame would lie under the parser's, and a page of the stack is never given back.
#[inline(never)]
fn drive(
    path: &Path,
    config: Config,
    saved: Option<Saved>,
    state: StateFile,
    sources: Sources,
) -> Result<Ended, Failure> {
    let agent = new_agent(&config, saved)?;
    let reader = Reader { reload: reloader(path.into(), config), path: path.into() };
    Ok(Driver::new(sources, agent, state, reader).run())
}

fn new_agent(config: &Config, saved: Option<Saved>) -> Result<Agent, Failure> {
    // For a configured address, this warning is already among the configuration's notes.
    if config.advertise.is_none()
        && let Some(text) = config::private_default(&config.agent, config.agent.membership.advertise.ip())
    {
        log::event(Level::Warn, LogEvent::Config, &[("path", "publish")], &text);
    }
    let seed = seed()
        .map_err(|error| Failure { code: exit::SYSTEM, text: format!("no random numbers: {error}") })?;
    let mut copy = config.agent.clone();
    // `make_mut` copies the shared parts too, which would otherwise keep the parser's pages resident.
    for app in &mut copy.apps {
        if let Some(verify) = &mut app.policy.verify {
            Rc::make_mut(verify);
        }
        for check in &mut app.check.checks {
            if let attempt::Target::Http(http) = &mut check.target {
                Rc::make_mut(http);
            }
        }
    }
    Ok(Agent::with_state(copy, seed, clock::now(), clock::unix_now(), saved))
}

/// Returns the function that compares a reloaded file with the running configuration. Only the agent keeps the apps
/// and handlers between two reloads, to save their memory.
fn reloader(config_path: PathBuf, mut running: Config) -> Reloader {
    (running.agent.apps, running.agent.handlers) = Default::default();
    Box::new(move |mut disk, agent| {
        let new = files::load_from(&config_path, &mut disk)
            .map_err(|failure| failure.text(", nothing was changed"))?;
        // Check everything first, so that a failed reload changes nothing.
        log::try_file(new.log.file.as_deref(), "", &mut disk)
            .map_err(|why| format!("{}: log.file: {why}; nothing was changed", config_path.display()))?;
        let log = (new.log != running.log).then(|| new.log.clone());
        running.agent.apps = agent.app_configs();
        running.agent.handlers = agent.delivery().configs().cloned().collect();
        let reload = running.reload(new);
        (running.agent.apps, running.agent.handlers) = Default::default();
        if let Some(log) = log {
            log::switch_to(&log);
        }
        Ok(Box::new(reload))
    })
}

/// Returns the exit code. After a successful restart it does not return.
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

/// Starts a daemon if none is running, and replaces one that hangs. Prints nothing if all is well.
///
/// An invalid configuration matters only when a daemon must start. A hung daemon is then left running.
fn run_for_cron(config_path: &Path, socket: Option<&Path>) -> Result<u8, u8> {
    let named = client::named(config_path);
    // Ask before touching the lock, because its disk may hang while the daemon is healthy.
    if answers(&named, PROMPT_MAX) {
        return Ok(exit::DONE);
    }
    // The path may be a guess, so do not create the lock file. A free lock is released again for the daemon.
    let mut hung = None;
    if lock::lock_path(&named.state).exists()
        && let Lock::Held { pid } =
            lock::lock_state(&named.state).map_err(|text| fail(exit::SYSTEM, &text))?
    {
        let Some(pid) = hanging(&named, pid) else { return Ok(exit::DONE) };
        hung = Some(pid);
    } else if answers(&named, ANSWER_MAX) {
        return Ok(exit::DONE); // a daemon runs without this lock: its state was removed or moved
    }
    let config = load(config_path, socket).inspect_err(|_| {
        if let Some(pid) = hung {
            complain(&format!("{}; it was left running, because a new one could not start", silent(pid)));
        }
    })?;
    let loaded =
        DaemonPaths { control: PathBuf::from(&*config.control), state: PathBuf::from(&*config.state) };
    if let Some(pid) = hung {
        // The file changed meanwhile, so this may be the wrong daemon. Leave it to the next cron run.
        if (&loaded.control, &loaded.state) != (&named.control, &named.state) {
            return Ok(exit::DONE);
        }
        if !end_hanging(&named, pid) {
            return Err(fail(exit::SYSTEM, &format!("{}, and it cannot be killed", silent(pid))));
        }
        complain(&format!("{}; it was killed, and a new one is starting", silent(pid)));
    }
    let child = std::path::absolute(config_path)
        .and_then(|path| start_detached(path.as_os_str()))
        .map_err(|error| fail(exit::SYSTEM, &format!("cannot start in the background: {error}")))?;
    Ok(watch_start(child, &loaded))
}

fn start_detached(config_path: &OsStr) -> io::Result<Child> {
    let mut command = Command::new(children::trampoline());
    // These variables are meant for cron itself.
    for name in notify::VARIABLES {
        command.env_remove(name);
    }
    command.arg0(program::path()).args([OsStr::new(DAEMON), config_path]);
    // Standard error is read only during start-up.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
}

/// Prints start-up errors, so that cron mails them.
fn watch_start(mut child: Child, named: &DaemonPaths) -> u8 {
    let start = Instant::now();
    while start.elapsed() < START_MAX {
        match child.try_wait() {
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(exit::SYSTEM);
                return forward_failure(child, code);
            }
            // Wait for an answer, because the control socket opens before the gossip port does.
            Ok(None) if answers(named, ANSWER_MAX) => break,
            _ => thread::sleep(START_POLL),
        }
    }
    // The answer may have come from another cron job's daemon. Ours is then about to exit, which is not worth a mail.
    if Pid::from_raw(child.id().cast_signed()).is_some_and(|pid| still_holds(named, pid)) {
        forward_warnings(child);
    }
    exit::DONE
}

/// Prints the warnings of a daemon that did start. Log lines on its stderr are left out.
fn forward_warnings(child: Child) {
    let Some(stderr) = child.stderr else { return };
    let pipe = Receiver::from(stderr);
    // The daemon keeps the pipe open, so a blocking read would never end.
    if pipe.set_nonblocking(true).is_err() {
        return;
    }
    let mut text = Vec::new();
    let _ = pipe.take(STDERR_MAX).read_to_end(&mut text);
    for line in text.split_inclusive(|&byte| byte == b'\n').filter(|line| line.starts_with(b"picored: ")) {
        let _ = io::stderr().write_all(line);
    }
}

fn forward_failure(child: Child, code: u8) -> u8 {
    // Another cron job was faster: nothing is wrong.
    if code == exit::DONE || code == exit::ALREADY_RUNNING {
        return exit::DONE;
    }
    let mut text = Vec::new();
    if let Some(stderr) = child.stderr {
        let _ = stderr.take(STDERR_MAX).read_to_end(&mut text);
    }
    let _ = io::stderr().write_all(&text);
    code
}
