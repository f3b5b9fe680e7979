//! Makes one attempt of a check, or one run of a handler, and waits for its end. This is for `doctor`; the daemon never
//! blocks.

use core::time::Duration;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use mio::unix::pipe::Receiver;
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, Signal, kill_process_group};

use super::children::{ChildCommand, check_outcome, exit, is_running, trampoline};
use super::net::request::Connection;
use super::net::{advertise, error_text};
use super::os::clock::wait_until;
use crate::check::attempt::{Exit, Outcome, Target};
use crate::check::http::Exchange;
use crate::check::redirect;
use crate::limits::HTTP_BODY_MAX;
use crate::text::duration;

/// How many bytes of a program's output are kept. `picored-https` may print a whole page.
const KEPT_MAX: usize = 3 * HTTP_BODY_MAX;

/// Makes one attempt of a check as the daemon would, and waits for its outcome.
pub fn attempt(target: &Target, timeout: Duration) -> Outcome {
    // Behind NAT, this machine lacks the address that it publishes, so a check of that address goes to localhost.
    let target = &advertise::without_nat(target.clone());
    // Scripts and HTTPS checks need a child. No certificate chain is passed to it as already verified.
    let result = match ChildCommand::check(target, timeout, &Default::default()) {
        Some(job) => run(job, timeout).map(|(exit, output)| check_outcome(target, &exit, &output)),
        None => connect(target, timeout),
    };
    result.unwrap_or_else(|error| Outcome::Fail(why(&error, timeout).into()))
}

/// Makes an attempt that needs no child process, and follows its redirect.
fn connect(target: &Target, timeout: Duration) -> io::Result<Outcome> {
    if let Target::Unix(path) = target {
        UnixStream::connect(&**path)?;
    } else {
        let connection = Connection::open(target, timeout)?;
        if let Target::Http(http) = target {
            let mut exchange = Exchange::new(http);
            let outcome = connection.exchange(&mut &connection, &mut exchange)?;
            drop(connection);

            return match redirect::follow(http, &outcome, exchange.location()) {
                Some(next) => connect(&Target::Http(next.into()), timeout),
                None => Ok(outcome),
            };
        }
    }
    Ok(Outcome::Pass("connected".into()))
}

/// Describes an error of [`run`] or of a connection. `timeout` is the limit that the caller has used.
pub fn why(error: &io::Error, timeout: Duration) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => {
            format!("no answer within {}", duration(timeout))
        }
        _ => error_text(error),
    }
}

/// Runs the program as the daemon would. Returns how it ended, and its output.
pub fn run(job: ChildCommand<'_>, timeout: Duration) -> io::Result<(Exit, Vec<u8>)> {
    let (read, write) = pipe_with(PipeFlags::CLOEXEC)?;
    let mut child =
        job.command(&trampoline()).stdin(Stdio::piped()).stdout(write.try_clone()?).stderr(write).spawn()?;
    // The input of a dry run fits into the pipe, and the program need not read it.
    if let Some(mut stdin) = child.stdin.take() {
        let _ = stdin.write_all(&job.stdin);
    }
    let pipe = Receiver::from(read);
    pipe.set_nonblocking(true)?;
    let mut output = Vec::new();
    // Look for the exit first, and read afterwards, so that the last output is not missed.
    let mut has_ended = || {
        let has_ended = !is_running(&mut child);
        let _ = (&pipe).take((KEPT_MAX - output.len()) as u64).read_to_end(&mut output);
        has_ended
    };
    if !wait_until(timeout, &mut has_ended) {
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        return Err(io::ErrorKind::TimedOut.into());
    }
    Ok((exit(child.wait()?), output))
}
