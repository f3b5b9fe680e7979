//! One running child process: starts it, feeds its input, reads its output, signals it and reaps it.
//!
//! Stdout and stderr share one pipe. Handlers and checks put themselves into a new session, so a signal also reaches
//! their descendants. A child is finished when it exits, and not when its output ends, because a grandchild may keep the
//! pipe open.

use core::time::Duration;
use std::io;
use std::path::Path;
use std::process::Stdio;

use mio::unix::pipe::{Receiver, Sender};
use mio::{Interest, Registry, Token};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid};

use super::command::ChildCommand;
use super::output::KeptOutput;
use super::purpose::Purpose;
use super::results::exit;
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::driver::os::clock::wait_until;
use crate::driver::os::nonblocking::{Unsent, read_some};
use crate::time::Instant;

/// Limits the output read in one round of the loop, so that a child that prints endlessly cannot delay the loop.
const READ_PER_ROUND: usize = 256 * 1024;
/// The most bytes that can remain in the pipe after an exit: the kernel's limit for the size of a pipe.
const REST_MAX: usize = 1024 * 1024;

/// A running child.
pub struct Child {
    pub purpose: Purpose,
    /// When the driver gives up on the child. `None` for checks and handlers, because the agent enforces their
    /// timeouts.
    pub deadline: Option<Instant>,
    /// Whether the child has missed its deadline.
    pub is_late: bool,
    process: std::process::Child,
    input: Option<PendingInput>,
    output: Option<Receiver>,
    kept: KeptOutput,
}

/// What is still to be written to stdin.
struct PendingInput {
    pipe: Sender,
    bytes: Unsent,
}

impl Child {
    /// Starts the child. `trampoline` is the path of this program. An error leaves no process or descriptor behind.
    pub fn spawn(trampoline: &Path, job: ChildCommand<'_>, purpose: Purpose) -> io::Result<Self> {
        let (read, write) = pipe_with(PipeFlags::CLOEXEC)?;
        let mut command = job.command(trampoline);
        if let Purpose::Resolve { .. } = purpose {
            // glibc waits 5 s per name server by default, so two dead ones would use up the whole deadline.
            command.env("RES_OPTIONS", "timeout:2");
        }
        command.stdout(write.try_clone()?).stderr(write);
        // Use a closed pipe for empty input, because a minimal container may have no /dev/null.
        command.stdin(match job.stdin.is_empty() {
            true => Stdio::from(pipe_with(PipeFlags::CLOEXEC)?.0),
            false => Stdio::piped(),
        });
        let output = Receiver::from(read);
        output.set_nonblocking(true)?;
        let mut process = command.spawn()?;
        let input = process.stdin.take().map(Sender::from).and_then(|pipe| {
            // Drop the input rather than block the loop.
            pipe.set_nonblocking(true).ok()?;
            Some(PendingInput { pipe, bytes: job.stdin.into() })
        });
        let kept = KeptOutput::for_purpose(&purpose);
        Ok(Self { purpose, deadline: None, is_late: false, process, input, output: Some(output), kept })
    }

    /// Registers both pipes with the same token.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        if let Some(output) = &mut self.output {
            registry.register(output, token, Interest::READABLE)?;
        }
        if let Some(input) = &mut self.input {
            registry.register(&mut input.pipe, token, Interest::WRITABLE)?;
        }
        Ok(())
    }

    /// Writes input and reads output without blocking. After [`READ_PER_ROUND`] bytes it stops, and registers the pipe
    /// again so that the next round of the event loop reads the rest.
    pub fn handle_ready(&mut self, registry: &Registry, token: Token, scratch: &mut [u8]) {
        self.write_input();
        let may_have_more = self.read_output(scratch, READ_PER_ROUND);
        if may_have_more && let Some(output) = &mut self.output {
            // Cannot fail for a descriptor that is registered.
            let _ = registry.reregister(output, token, Interest::READABLE);
        }
    }

    /// Feeds and reads the child until it exits or `limit` has passed. Returns whether it has exited.
    pub(in crate::driver) fn wait(&mut self, limit: Duration) -> bool {
        let mut scratch = [0; 1024];
        wait_until(limit, &mut || {
            self.write_input();
            self.read_output(&mut scratch, READ_PER_ROUND);
            self.reap(&mut scratch).is_some()
        })
    }

    /// Writes pending input without blocking, and closes the child's stdin after the last byte.
    fn write_input(&mut self) {
        let Some(input) = &mut self.input else { return };
        // An error means that the child has closed its stdin, which is fine.
        let is_done = input.bytes.write_to(&mut input.pipe).unwrap_or(true);
        if is_done {
            self.input = None;
        }
    }

    /// Reads about `budget` bytes of output at most, and closes the pipe at its end. Returns whether the budget is used
    /// up.
    fn read_output(&mut self, scratch: &mut [u8], mut budget: usize) -> bool {
        while budget > 0
            && let Some(output) = &mut self.output
        {
            match read_some(output, scratch) {
                Ok(None) => break,
                Ok(Some([])) | Err(_) => self.output = None,
                Ok(Some(data)) => {
                    budget = budget.saturating_sub(data.len());
                    self.kept.push(data);
                }
            }
        }
        budget == 0
    }

    /// Signals the child's process group.
    pub fn signal(&self, signal: Signal) {
        let signal = match signal {
            Signal::Term => rustix::process::Signal::TERM,
            Signal::Kill => rustix::process::Signal::KILL,
        };
        let pid = Pid::from_child(&self.process);
        // A child that has just started has no group yet, and no descendants either.
        if kill_process_group(pid, signal).is_err() {
            let _ = kill_process(pid, signal);
        }
    }

    /// If the child has exited, kills the rest of its group, reads the remaining output and returns the status.
    pub fn reap(&mut self, scratch: &mut [u8]) -> Option<Exit> {
        let pid = Pid::from_child(&self.process);
        // Only look whether the child has exited. `NOWAIT` leaves it unreaped.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if let Ok(None) = waitid(WaitId::Pid(pid), options) {
            return None;
        }
        // Kill before reaping, while the process id cannot be reused.
        let _ = kill_process_group(pid, rustix::process::Signal::KILL);
        let exit = match self.process.try_wait() {
            Ok(Some(status)) => exit(status),
            Ok(None) => return None,
            Err(error) => Exit::NotStarted(format!("lost: {}", error.kind()).into()),
        };
        self.read_output(scratch, REST_MAX);
        self.input = None;
        self.output = None;
        Some(exit)
    }

    /// Returns the end of a handler's output, or the start of any other child's.
    pub fn output(&mut self) -> &[u8] {
        self.kept.bytes()
    }
}

/// Kills the child, because nothing would enforce its timeout any more.
impl Drop for Child {
    fn drop(&mut self) {
        if is_running(&mut self.process) {
            self.signal(Signal::Kill);
        }
    }
}

/// Whether the process still runs. If it has exited, this also reaps it.
pub(in crate::driver) fn is_running(process: &mut std::process::Child) -> bool {
    matches!(process.try_wait(), Ok(None))
}
