//! Starts the daemon, runs the driver's event loop, and exits or restarts when that ends.
//!
//! `serve` has the whole sequence. It loads the configuration, opens the log and the state file (`own_files`), opens the
//! sockets, and then creates the agent and runs the loop (`running`).

mod own_files;
mod running;

use std::io;
use std::path::Path;

use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

use crate::agent::LogEvent;
use crate::agent::state::Saved;
use crate::config::Config;
use crate::config::address::is_private;
use crate::driver::disk::files::{self, LoadError};
use crate::driver::os::console::{complain, fail};
use crate::driver::os::exit;
use crate::driver::parsers::Parsers;
use crate::driver::{ConfigFile, End, Failure, Opened, Poller, Sources, children, log, program};
use crate::membership::Target;
use own_files::{open_files, read_state};
use running::drive;

/// The internal command that runs the detached daemon: `__daemon CONFIG`.
pub const DETACHED: &str = "__daemon";

/// Runs the daemon and returns the exit code. `socket` is the value of `--socket`. `parsers` parses the configuration
/// and the state file.
pub fn run(config_path: &Path, socket: Option<&Path>, parsers: Parsers) -> u8 {
    let (Ok(code) | Err(code)) = serve(config_path, socket, parsers);
    code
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
    // A write beyond the limit on file size (`ulimit -f`) raises SIGXFSZ, which would kill the process. With a signal
    // handler, the write only fails. The handler stays installed after `Signals` is dropped.
    drop(Signals::new([Signal::XFSZ.as_raw()]));
    let program = program::path();
    program::name_process(&program);
    // Collect the exited children from before a restart.
    children::reap_inherited();
    let config_file = ConfigFile { path: config_path, parsers };
    // `Sources::open` may have to wait for the network. If the configuration is reloaded or the host name changes
    // meanwhile, the start-up begins again. The poller is kept for that next round.
    let mut poller = None;
    let (ended, lock) = loop {
        let host_name = files::host_name();
        let mut config = accept_config(parsers.load_config(config_path), config_path, socket)?;
        let logs_to_file = config.log.file.is_some();
        // Logs why the daemon cannot start, and returns the exit code.
        let not_started = |Failure { code, text }| {
            log::error(LogEvent::NotStarted, &text);
            // If the log is a file, print the error too, because the operator who started the daemon is watching
            // stderr.
            if logs_to_file { fail(code, &text) } else { code }
        };
        let (lock, mut state) = open_files(&mut config)?;
        let saved = read_state(&mut state, parsers).map_err(not_started)?;
        let join = known_peers(&config, saved.as_ref());
        let current = match poller {
            Some(kept) => kept,
            None => Poller::new().map_err(not_started)?,
        };
        // Open the sockets, which are the event loop's sources, and find the address to advertise.
        match Sources::open(current, config_file, &config, host_name, &join).map_err(not_started)? {
            Opened::StartOver(kept) => poller = Some(kept),
            // The operator has stopped or restarted the daemon while it waited for the network.
            Opened::Ended(ended) => break (ended, lock),
            // `drive` runs the event loop, and returns when the daemon ends.
            Opened::Ready(sources, advertise) => {
                config.agent.membership.advertise = advertise;
                break (drive(config_file, config, saved, state, *sources).map_err(not_started)?, lock);
            }
        }
    };
    let code = finish(ended.how, &program);
    // Release the state file's lock before closing the clients' connections. `picored stop` returns when its connection
    // closes, and the next daemon may be started at once.
    drop(lock);
    drop(ended.clients);
    Ok(code)
}

/// Returns the configuration for a start. If it was not loaded, prints the problems and returns the exit code.
pub fn accept_config(
    loaded: Result<Config, LoadError>,
    config_path: &Path,
    socket: Option<&Path>,
) -> Result<Config, u8> {
    let config = loaded.map_err(|failure| fail(exit::CONFIGURATION, &failure.text(", not started")))?;
    // This warning is given here, when the daemon really starts. `run --cron` runs every minute, and cron would mail
    // each warning.
    if socket.is_some_and(|socket| socket != Path::new(&*config.control)) {
        complain(&format!(
            "run ignores --socket, and listens at {}; to change that, set \"control\" in {}",
            config.control,
            config_path.display()
        ));
    }
    Ok(config)
}

/// Returns the peers from which the driver detects the address to advertise: those in `join`, and at most one from the
/// state file.
///
/// Take a machine whose default route uses a private address, but which also has a public one. It advertises the public
/// address only if all these peers are public. So one saved peer with a private address is added, if there is one. A
/// cluster that has formed on a private network then stays on that network.
fn known_peers(config: &Config, saved: Option<&Saved>) -> Vec<Target> {
    let private = saved.iter().flat_map(|saved| saved.membership.addrs()).find(|addr| is_private(addr.ip()));
    config.agent.membership.join.iter().cloned().chain(private.map(Target::Addr)).collect()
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
