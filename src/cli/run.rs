//! `picored run`: from the configuration file to the loop, in the foreground or for cron.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use mio::unix::pipe::Receiver;
use rustix::process::{Pid, Signal};
use signal_hook_mio::v1_0::Signals;

use crate::agent::Agent;
use crate::cli::client::{self, Named};
use crate::cli::hanging::{answers, ask, end_hanging, hanging, silent, still_holds};
use crate::cli::{complain, exit};
use crate::config::address::is_private;
use crate::config::{self, Config};
use crate::driver::control::connect;
use crate::driver::files;
use crate::driver::lock::{self, Lock, StateLock};
use crate::driver::statefile::{Found, StateFile};
use crate::driver::{
    Driver, End, Ended, Failure, Opened, Reader, Reloader, Sources, children, clock, keyfile, log, logwriter,
    notify, program,
};
use crate::membership::Target;
use crate::rng::Seed;

/// The word for the detached daemon: `__daemon CONFIG`.
pub const DAEMON: &str = "__daemon";

/// A detached daemon that has not failed by then waits for the network, or runs.
const START_MAX: Duration = Duration::from_secs(3);
const START_POLL: Duration = Duration::from_millis(20);
/// As much of its complaints as is passed on.
const COMPLAINT_MAX: u64 = 64 * 1024;

/// Runs the daemon until it ends, or, for cron, starts one in the background unless there is one.
/// Gives the exit code; what a person must know was printed.
pub fn run(config_path: &Path, cron: bool) -> u8 {
    if cron {
        return run_for_cron(config_path);
    }
    match load(config_path) {
        Ok(config) => serve(config_path, config),
        Err(code) => code,
    }
}

/// `Err`: the exit code; what is wrong was printed.
fn load(config_path: &Path) -> Result<Config, u8> {
    files::load(config_path).map_err(|failure| {
        // Complete, and several lines if there are several problems.
        let _ = writeln!(io::stderr(), "{}", failure.text(", not started"));
        exit::CONFIGURATION
    })
}

/// What [`run`] started for cron: cuts itself loose and is the daemon.
pub fn daemon(config_path: &Path) -> u8 {
    // Fails only if we lead a session already.
    let _ = rustix::process::setsid();
    let _ = rustix::process::chdir("/");
    run(config_path, false)
}

/// Says why, and gives the exit code.
fn fail(code: u8, text: &str) -> u8 {
    complain(text);
    code
}

fn serve(config_path: &Path, mut config: Config) -> u8 {
    // Where files may not grow beyond a limit, a write is to fail, not to end us. Whoever listens may go: the signal has a
    // handler from now on.
    drop(Signals::new([Signal::XFSZ.as_raw()]));
    let program = program::path();
    children::reap_inherited();
    let to_file = config.log.file.is_some();
    let (log_file, state_file) = (config.log.file.clone(), config.state.clone());
    let log_file = Path::new(log_file.as_deref().unwrap_or("/dev/null"));
    let [log_hangs, state_hangs] =
        children::hang([(logwriter::LOG, log_file), ("state", Path::new(&*state_file))]);
    if log_hangs {
        log::turn_to(&config.log);
        complain(&format!(
            "log.file {}: the disk hangs; logging resumes when it responds",
            log_file.display()
        ));
    } else if let Err(error) = log::init(&config.log) {
        log::init_without(&config.log);
        // Not in effect, and like no other one, so that the next reload takes up what the file says then.
        let file = config.log.file.take().unwrap_or_default();
        config.log.max_size = 0;
        ::log::warn!("event=log-failed file={file} {error}; logging to standard error");
        complain(&format!("log.file {file}: {error}; nothing is logged there until you fix this"));
    }
    if std::process::id() == 1 {
        ::log::warn!(
            "event=no-init picored is process 1 and does not reap orphaned processes; run it under an \
             init, for example with docker run --init"
        );
    }
    // Held until all is over.
    let state = Path::new(&*config.state);
    let lock =
        match if state_hangs { Ok(Lock::Locked(StateLock::none(state))) } else { lock::lock_state(state) } {
            Ok(Lock::Locked(lock)) => lock,
            Ok(Lock::Held { pid }) => return fail(exit::ALREADY_RUNNING, &held(&config, pid)),
            Err(text) => return fail(exit::SYSTEM, &text),
        };
    if let Some(warning) = &lock.warning {
        ::log::warn!("event=lock {warning}");
        if to_file {
            complain(warning); // the log's disk is mostly the same one
        }
    }
    for note in &config.notes {
        ::log::warn!("event=config path={} {}", note.path, note.text);
    }
    match open(config_path, config, state_hangs) {
        Ok(opened) => {
            let Ended { how, clients } = match opened {
                Begun::Runs(driver) => driver.run(),
                Begun::Ended(ended) => ended,
            };
            let code = finish(how, &program);
            // In this order: who waits for our end may start the next one at once.
            drop(lock);
            drop(clients);
            code
        }
        Err(Failure { code, text }) => {
            ::log::error!("event=not-started {text}");
            // Whoever started it looks here, not into the log.
            if to_file { fail(code, &text) } else { code }
        }
    }
}

fn held(config: &Config, pid: Option<u32>) -> String {
    let who = pid.map_or(String::new(), |pid| format!(" (process {pid})"));
    format!("another picored{who} runs with the state {}", config.state)
}

/// What comes of starting.
enum Begun {
    Runs(Box<Driver>),
    /// It was told something else while it waited.
    Ended(Ended),
}

/// Everything between the configuration and the loop.
fn open(config_path: &Path, mut config: Config, state_hangs: bool) -> Result<Begun, Failure> {
    let check = checker(config_path.to_owned());
    let host_name = files::host_name();
    let state = PathBuf::from(&*config.state);
    let mut state = if state_hangs { StateFile::hanging(state) } else { StateFile::new(state) };
    if let Some(text) = state.problem() {
        return Err(Failure { code: exit::CONFIGURATION, text });
    }
    if let Some(path) = &config.agent.keys_file {
        keyfile::clear_rest(Path::new(&**path));
    }
    let Found { saved, warnings } = state.read();
    let event = if state.is_unread() { "state-unread" } else { "state-damaged" };
    for warning in warnings {
        ::log::warn!("event={event} {warning}");
    }
    // Servers that met on a private network stay there, whatever address `join` has of each.
    let mut join = config.agent.membership.join.clone();
    let met = saved.iter().flat_map(|saved| saved.membership.addrs());
    join.extend(met.filter(|addr| is_private(addr.ip())).take(1).map(Target::Addr));
    let control = Path::new(&*config.control);
    let (sources, advertise) =
        match Sources::open(&config.bind, config.advertise, &join, control, &mut || check())? {
            Opened::Ready(sources, advertise) => (*sources, advertise),
            Opened::Stop(clients) => {
                return Ok(Begun::Ended(Ended { how: Ok(End::Exit(exit::DONE)), clients }));
            }
            Opened::Restart(clients) => {
                ::log::info!("event=restart the configuration was reloaded during startup");
                return Ok(Begun::Ended(Ended { how: Ok(End::Restart), clients }));
            }
        };
    // Often it comes with the address, and the state is kept for a node by its name.
    if files::host_name() != host_name {
        ::log::info!("event=restart the host name changed while picored waited for its address");
        return Ok(Begun::Ended(Ended { how: Ok(End::Restart), clients: Vec::new() }));
    }
    config.agent.membership.advertise = advertise;
    // Where it is configured, that is among the notes.
    if let Some(text) =
        config::private_default(&config.agent, advertise.ip()).filter(|_| config.advertise.is_none())
    {
        ::log::warn!("event=config path=publish {text}");
    }
    let seed = seed()
        .map_err(|error| Failure { code: exit::SYSTEM, text: format!("no random numbers: {error}") })?;
    let now = clock::now();
    let agent = Agent::with_state(config.agent.clone(), seed, now, clock::unix_now(), saved);
    let path = config_path.to_owned();
    let reader = Reader { reload: reloader(path.clone(), config), check: Box::new(move || Ok(path.clone())) };
    Ok(Begun::Runs(Box::new(Driver::new(sources, agent, children::trampoline(), state, reader))))
}

/// Whether the file as it is then is one to start with.
fn checker(config_path: PathBuf) -> impl Fn() -> Result<(), String> {
    move || files::load(&config_path).map(drop).map_err(|failure| failure.without_name(""))
}

/// What `reload` takes over: the file as it was just read, held against what runs.
fn reloader(config_path: PathBuf, mut running: Config) -> Reloader {
    Box::new(move |(mut disk, words)| {
        let new = files::load_from(&config_path, &mut disk)
            .map_err(|failure| failure.without_name(", nothing was changed"))?;
        // Before anything is taken over: all or nothing.
        if let Some(problem) = running.reload_problem(&new, words) {
            return Err(format!("{}: {problem}; nothing was changed", config_path.display()));
        }
        log::try_file(new.log.file.as_deref(), "", &mut disk)
            .map_err(|why| format!("{}: log.file: {why}; nothing was changed", config_path.display()))?;
        let log = (new.log != running.log).then(|| new.log.clone());
        let reload = running.reload(new);
        if let Some(log) = log {
            log::turn_to(&log);
        }
        Ok(Box::new(reload))
    })
}

/// Does not return if the process goes on as another program.
fn finish(ended: io::Result<End>, program: &Path) -> u8 {
    let code = match ended {
        Ok(End::Exit(code)) => code,
        Ok(End::Restart) => {
            log::finish();
            let error = program::replace(program);
            ::log::error!("event=ended the program cannot be started again: {error}");
            exit::SYSTEM
        }
        Err(error) => {
            ::log::error!("event=ended {error}");
            exit::SYSTEM
        }
    };
    log::finish();
    code
}

/// From the kernel.
fn seed() -> Result<Seed, getrandom::Error> {
    let mut nonce = [0; 12];
    getrandom::fill(&mut nonce)?;
    Ok(Seed { rng: getrandom::u64()?, nonce })
}

/// Silent and well if a daemon runs and answers; starts one if there is none or it hangs.
///
/// What is wrong with the file matters to one that is to start, not to one that runs. One that hangs is ended only for
/// a file that another can start with.
fn run_for_cron(config_path: &Path) -> u8 {
    let named = client::named(config_path);
    // First, since the lock is on a disk that may hang under a healthy daemon.
    if answers(&named) {
        return exit::DONE;
    }
    let mut hangs = None;
    // Nothing is made for what may only be a guess.
    if lock::lock_path(&named.state).exists() {
        match lock::lock_state(&named.state) {
            Ok(Lock::Locked(lock)) => drop(lock), // the daemon takes it; of two started at once the second one ends
            Ok(Lock::Held { pid }) => match hanging(&named, pid) {
                Some(pid) => hangs = Some(pid),
                None => return exit::DONE,
            },
            Err(text) => return fail(exit::SYSTEM, &text),
        }
    }
    // One that runs without its lock: its state was removed, or has another place in the file since.
    if hangs.is_none() && connect(&named.control).and_then(ask).is_ok_and(|answered| answered) {
        return exit::DONE;
    }
    let config = match load(config_path) {
        Ok(config) => config,
        Err(code) => {
            if let Some(pid) = hangs {
                complain(&format!("{}; it was left running, because a new one could not start", silent(pid)));
            }
            return code;
        }
    };
    if let Some(pid) = hangs {
        // The file was changed while the daemon was asked, which was perhaps another one's: cron comes again.
        if (Path::new(&*config.control), Path::new(&*config.state)) != (&named.control, &named.state) {
            return exit::DONE;
        }
        if !end_hanging(&named, pid) {
            return fail(exit::SYSTEM, &format!("{}, and it cannot be killed", silent(pid)));
        }
        complain(&format!("{}; it was killed, and a new one is starting", silent(pid)));
    }
    let named =
        Named { control: Path::new(&*config.control).into(), state: Path::new(&*config.state).into() };
    let started = std::path::absolute(config_path).and_then(|path| start_detached(path.as_os_str()));
    match started {
        Ok(child) => watch_start(child, &named),
        Err(error) => fail(exit::SYSTEM, &format!("cannot start in the background: {error}")),
    }
}

fn start_detached(config_path: &OsStr) -> io::Result<Child> {
    let mut command = Command::new(children::trampoline());
    // Cron's own manager, if it tells its children of it, has nothing to do with us.
    for name in notify::VARIABLES {
        command.env_remove(name);
    }
    command
        .arg0(program::path())
        .args([OsStr::new(DAEMON), config_path])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped()) // heard only until it has started
        .spawn()
}

/// What keeps it from starting is said here, where cron mails it.
fn watch_start(mut child: Child, named: &Named) -> u8 {
    let start = Instant::now();
    while start.elapsed() < START_MAX {
        match child.try_wait() {
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(exit::SYSTEM);
                return pass_on(child, code);
            }
            // The socket alone says little: what it listens to besides is opened after that.
            Ok(None) if connect(&named.control).and_then(ask).is_ok_and(|answered| answered) => break,
            _ => thread::sleep(START_POLL),
        }
    }
    // Who answered may be another cron job's, and ours be about to end, for that reason and no other.
    if Pid::from_raw(child.id().cast_signed()).is_some_and(|pid| still_holds(named, pid)) {
        pass_complaints_on(child);
    }
    exit::DONE
}

/// What it complained of and runs nevertheless; its log, if that goes there as well, is not for a mail.
fn pass_complaints_on(child: Child) {
    let Some(stderr) = child.stderr else { return };
    let pipe = Receiver::from(stderr);
    // It has the other end: there is no end of file to wait for.
    if pipe.set_nonblocking(true).is_err() {
        return;
    }
    let mut text = Vec::new();
    let _ = pipe.take(COMPLAINT_MAX).read_to_end(&mut text);
    for line in text.split_inclusive(|&byte| byte == b'\n').filter(|line| line.starts_with(b"picored: ")) {
        let _ = io::stderr().write_all(line);
    }
}

fn pass_on(child: Child, code: u8) -> u8 {
    // Another cron job was faster: nothing is wrong.
    if code == exit::DONE || code == exit::ALREADY_RUNNING {
        return exit::DONE;
    }
    let mut text = Vec::new();
    if let Some(stderr) = child.stderr {
        let _ = stderr.take(COMPLAINT_MAX).read_to_end(&mut text);
    }
    let _ = io::stderr().write_all(&text);
    code
}
