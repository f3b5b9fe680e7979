//! Runs the operator's command, and copies its output to the log.

use core::time::Duration;
use std::io::{self, PipeWriter};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use super::caller::{FOLDER, HEARTBEAT, PRIVATE, RELEASE, UNDO, VIEWER};
use super::log::{self, LOG_PATH};
use super::turn::Progress;
use crate::check::attempt::Exit;
use crate::driver::children;
use crate::driver::disk::files;
use crate::driver::os::clock;
use crate::text::typed;

/// How long to wait for the rest of the output after the command has ended. A daemon that the command has started may
/// keep the pipe open for ever.
const OUTPUT_WAIT: Duration = Duration::from_secs(1);

/// The operator's command, once it was started or has failed to start.
pub struct RunningCommand {
    program: String,
    child: io::Result<Child>,
    /// The `cat` processes that copy the command's output to the log.
    copiers: Vec<Child>,
}

impl RunningCommand {
    pub fn start(command: &[String]) -> Self {
        let mut copiers = Vec::new();
        let child = spawn(command, &mut copiers);
        Self { program: command[0].clone(), child, copiers }
    }

    /// The ID of the command's process group, unless it has failed to start.
    pub fn process_group(&self) -> Option<u32> {
        self.child.as_ref().ok().map(Child::id)
    }

    /// Says whether the command still runs, has succeeded or has failed.
    pub fn progress(&mut self) -> Progress {
        let Some(exit) = self.exit() else { return Progress::Pending(String::new()) };
        clock::wait_until(OUTPUT_WAIT, &mut || self.copiers.iter_mut().all(has_ended));

        match exit {
            Exit::Code(0) => Progress::Done,
            // `deploy --publish` sets this variable. The command is then deploy's own, and its name would tell the operator
            // nothing.
            exit if std::env::var_os(FOLDER).is_some() => {
                Progress::Failed(format!("the release failed ({exit})"))
            }
            exit => Progress::Failed(format!("the command {} failed ({exit})", typed(&self.program))),
        }
    }

    /// How the command has ended, or `None` while it runs.
    fn exit(&mut self) -> Option<Exit> {
        let child = match &mut self.child {
            Ok(child) => child,
            Err(error) => return Some(Exit::NotStarted(files::reason(error).into())),
        };
        match child.try_wait() {
            Ok(status) => status.map(children::exit),
            Err(error) => Some(Exit::NotStarted(files::reason(&error).into())),
        }
    }
}

fn has_ended(child: &mut Child) -> bool {
    !matches!(child.try_wait(), Ok(None))
}

/// Starts the command in a process group of its own, and adds the processes that copy its output to `copiers`.
fn spawn(words: &[String], copiers: &mut Vec<Child>) -> io::Result<Child> {
    let output = pipe_to(io::stdout().into(), copiers)?;
    let errors = if log::has_separate_errors() {
        pipe_to(io::stderr().into(), copiers)?
    } else {
        output.try_clone()?
    };

    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).process_group(0).stdout(output).stderr(errors);
    // These variables are the instructions for this turn. A `picored` that the command starts must not take them for its
    // own.
    for name in [VIEWER, HEARTBEAT, RELEASE, FOLDER, UNDO, PRIVATE, LOG_PATH] {
        command.env_remove(name);
    }
    command.spawn()
}

/// Starts a `cat` that copies from a new pipe to the log, and returns the pipe's end for writing.
///
/// The command does not write to the log directly, for two reasons. A `>/dev/stderr` in it would truncate the log, and
/// a full disk would make its writes fail. If the first `cat` cannot write, a second one discards the rest, so that the
/// command goes on.
fn pipe_to(log: Stdio, copiers: &mut Vec<Child>) -> io::Result<PipeWriter> {
    let (reader, writer) = io::pipe()?;
    let script = "command -p cat || command -p cat >/dev/null";
    copiers.push(Command::new("/bin/sh").args(["-c", script]).stdin(reader).stdout(log).spawn()?);
    Ok(writer)
}
