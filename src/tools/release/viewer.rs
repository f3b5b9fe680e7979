//! Starts the worker, shows its log, and exits as it does.
//!
//! `maint run` is two processes. The operator starts this one, the *viewer*. It starts the same program again as the
//! *worker*, which takes the turn and runs the command. So Control-C or a lost connection ends only the viewer, and never
//! the command.

use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::Command;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::caller::VIEWER;
use super::log::{self, LOG_PATH, TurnLog};
use super::options::TurnOptions;
use crate::driver::children::trampoline;
use crate::driver::os::console::{complain, without_number};
use crate::driver::os::exit;
use crate::tools::client::{self, Failure};

/// The pause between two looks at the log: 50 ms.
const POLL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// Runs the viewer, and returns the exit code. The log goes into the folder of the state file, or else into that of the
/// control socket, or else into the temporary folder.
pub fn run(socket: &Path, file: &Path, options: &TurnOptions) -> Result<u8, Failure> {
    let state = client::named(file).state;
    let temporary = std::env::temp_dir();
    let folders: Vec<&Path> =
        [state.parent(), socket.parent(), Some(&temporary)].into_iter().flatten().collect();

    view(&folders, &options.command).map_err(|error| {
        Failure::system(format!("cannot start the turn or write its log: {}", without_number(&error)))
    })
}

/// Creates the logs, starts the worker, and copies the logs to the terminal until the worker ends.
fn view(folders: &[&Path], command: &[String]) -> io::Result<u8> {
    let mut output = TurnLog::create(folders, "log", command)?;
    let mut errors =
        if log::has_separate_errors() { Some(TurnLog::create(folders, "err", command)?) } else { None };

    let mut worker = Command::new(trampoline())
        .arg0("picored")
        .args(std::env::args_os().skip(1))
        .env(VIEWER, std::process::id().to_string())
        .env(LOG_PATH, &output.path)
        .stdout(output.writer.try_clone()?)
        .stderr(errors.as_ref().unwrap_or(&output).writer.try_clone()?)
        .spawn()?;

    loop {
        // Look for the exit before reading the log, so that the last lines are shown too.
        let ended = worker.try_wait()?;
        show_news(&mut output, &mut io::stdout());
        if let Some(errors) = &mut errors {
            show_news(errors, &mut io::stderr());
        }

        if let Some(signal) = ended.and_then(|status| status.signal()) {
            complain(&format!("the turn's process was ended by signal {signal}; see `picored status`"));
            return Ok(128 + signal as u8); // as a shell reports a signal
        }
        if let Some(code) = ended.and_then(|status| status.code()) {
            return Ok(code as u8);
        }
        if output_closes_within(&POLL) {
            return Ok(exit::REFUSED);
        }
    }
}

/// Copies what was added to the log since the last call.
fn show_news(log: &mut TurnLog, to: &mut dyn Write) {
    let mut buffer = [0; 8192];
    while let Ok(length @ 1..) = log.reader.read(&mut buffer) {
        let _ = to.write_all(&buffer[..length]).and_then(|()| to.flush());
    }
}

/// Waits up to `time`, and returns whether standard output was closed. Without a terminal, sshd sends no signal when
/// its connection ends. It only closes the pipes.
fn output_closes_within(time: &Timespec) -> bool {
    let output = io::stdout();
    let mut watched = [PollFd::new(&output, PollFlags::empty())];
    let _ = poll(&mut watched, Some(time));
    watched[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
