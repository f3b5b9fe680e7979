//! Makes one attempt or one run and waits for its end. This is for `doctor`; the daemon never blocks.

use core::time::Duration;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Instant;

use mio::unix::pipe::Receiver;
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, Signal, kill_process_group};

use super::children::{Job, trampoline};
use super::net::error_text;
use crate::check::attempt::{Exit, HttpTarget, Outcome, Target, exec_outcome};
use crate::check::http::Exchange;
use crate::text::duration;

/// How much of a program's output is kept.
const KEPT_MAX: usize = 1 << 20;
const POLL: Duration = Duration::from_millis(10);

pub fn attempt(target: &Target, timeout: Duration) -> Outcome {
    let connected = |()| Outcome::Pass("connected".into());
    let result = match target {
        Target::Tcp(addr) => TcpStream::connect_timeout(addr, timeout).map(drop).map(connected),
        Target::Unix(path) => UnixStream::connect(&**path).map(drop).map(connected),
        Target::Http(http) => request(http, timeout),
        Target::Exec(exec) => {
            run(Job::check(exec), timeout).map(|(exit, output)| exec_outcome(exec, &exit, &output))
        }
    };
    result.unwrap_or_else(|error| Outcome::Fail(why(&error, timeout).into()))
}

/// An error of this module in words.
pub fn why(error: &io::Error, timeout: Duration) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => {
            format!("no answer within {}", duration(timeout))
        }
        _ => error_text(error),
    }
}

fn request(target: &HttpTarget, timeout: Duration) -> io::Result<Outcome> {
    let (start, mut exchange) = (Instant::now(), Exchange::new(target));
    let mut stream = TcpStream::connect_timeout(&target.addr, timeout)?;
    stream.set_write_timeout(Some(timeout))?;
    stream.write_all(exchange.request())?;
    let mut buffer = [0; 4_096];
    loop {
        let left = timeout.checked_sub(start.elapsed()).filter(|left| !left.is_zero());
        stream.set_read_timeout(Some(left.ok_or(io::ErrorKind::TimedOut)?))?;
        let outcome = match stream.read(&mut buffer)? {
            0 => Some(exchange.end()),
            count => exchange.feed(&buffer[..count]),
        };
        if let Some(outcome) = outcome {
            return Ok(outcome);
        }
    }
}

/// Runs the program as the daemon would. Returns how it ended, and its output.
pub fn run(job: Job<'_>, timeout: Duration) -> io::Result<(Exit, Vec<u8>)> {
    let (read, write) = pipe_with(PipeFlags::CLOEXEC)?;
    let mut child =
        job.command(&trampoline()).stdin(Stdio::piped()).stdout(write.try_clone()?).stderr(write).spawn()?;
    // The input of a dry run fits into the pipe, and the program need not read it.
    let _ = child.stdin.take().map(|mut stdin| stdin.write_all(&job.stdin));
    let (pipe, mut output, start) = (Receiver::from(read), Vec::new(), Instant::now());
    pipe.set_nonblocking(true)?;
    loop {
        let status = child.try_wait()?;
        let _ = (&pipe).take((KEPT_MAX - output.len()) as u64).read_to_end(&mut output);
        if let Some(status) = status {
            return Ok((
                status.code().map_or(Exit::Signal(status.signal().unwrap_or(0)), Exit::Code),
                output,
            ));
        }
        if start.elapsed() > timeout {
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            return Err(io::ErrorKind::TimedOut.into());
        }
        std::thread::sleep(POLL);
    }
}
