//! The operator's command.

use core::time::Duration;
use std::io::{self, PipeWriter};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use super::caller::{FOLDER, HEARTBEAT, PRIVATE, RELEASE, UNDO, VIEWER};
use super::log::{self, LOG_PATH};
use super::machine::Progress;
use crate::check::attempt::Exit;
use crate::driver::children;
use crate::driver::disk::files;
use crate::driver::os::clock;
use crate::text::typed;

/// A server that the command has started may keep its output open for ever.
const OUTPUT_WAIT: Duration = Duration::from_secs(1);

pub struct Running {
    program: String,
    child: io::Result<Child>,
    copiers: Vec<Child>,
}

impl Running {
    pub fn start(command: &[String]) -> Self {
        let mut copiers = Vec::new();
        let child = spawn(command, &mut copiers);
        Self { program: command[0].clone(), child, copiers }
    }

    pub fn process_group(&self) -> Option<u32> {
        self.child.as_ref().ok().map(Child::id)
    }

    pub fn progress(&mut self) -> Progress {
        let exit = match self.child.as_mut().map(Child::try_wait) {
            Ok(Ok(None)) => return Progress::Pending(String::new()),
            Ok(Ok(Some(status))) => children::exit(status),
            Ok(Err(ref error)) | Err(&mut ref error) => Exit::NotStarted(files::reason(error).into()),
        };

        let has_ended = |copier: &mut Child| !matches!(copier.try_wait(), Ok(None));
        clock::wait_until(OUTPUT_WAIT, &mut || self.copiers.iter_mut().all(has_ended));

        match exit {
            Exit::Code(0) => Progress::Done,
            exit if std::env::var_os(FOLDER).is_some() => {
                Progress::Failed(format!("the release failed ({exit})"))
            }
            exit => Progress::Failed(format!("the command {} failed ({exit})", typed(&self.program))),
        }
    }
}

fn spawn(words: &[String], copiers: &mut Vec<Child>) -> io::Result<Child> {
    let output = pipe_to(io::stdout().into(), copiers)?;
    let errors = if log::has_separate_errors() {
        pipe_to(io::stderr().into(), copiers)?
    } else {
        output.try_clone()?
    };

    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).process_group(0).stdout(output).stderr(errors);
    for name in [VIEWER, HEARTBEAT, RELEASE, FOLDER, UNDO, PRIVATE, LOG_PATH] {
        command.env_remove(name);
    }
    command.spawn()
}

/// The command does not get the log itself: `>/dev/stderr` would empty it, and a full disk would fail its writes.
fn pipe_to(log: Stdio, copiers: &mut Vec<Child>) -> io::Result<PipeWriter> {
    let (reader, writer) = io::pipe()?;
    let script = "command -p cat || command -p cat >/dev/null";
    copiers.push(Command::new("/bin/sh").args(["-c", script]).stdin(reader).stdout(log).spawn()?);
    Ok(writer)
}
