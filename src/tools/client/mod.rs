//! Sends a request to the daemon's control socket, and reads the reply.
//!
//! A request is one line of JSON, and the reply is one or more. Most commands only need [`reply_to`]. Those that read
//! several lines keep a [`Connection`]. `paths.rs` finds the socket.

mod failure;
mod paths;
mod reply;

use core::time::Duration;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;

use crate::control::Request;
use crate::driver::os::exit;
use crate::driver::tasks::control::connect;
use crate::limits::{CLIENT_BACKLOG_MAX, REQUEST_MAX};
use crate::text::visible;
pub use failure::Failure;
pub use paths::{DaemonPaths, named, require_config};
pub use reply::Reply;

/// The default wait for a line. The daemon never blocks, so a longer silence means that it is stuck.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a reply that comes only once a running handler has ended.
pub const END_TIMEOUT: Duration = Duration::from_hours(1);
/// The pause between two attempts to reach a daemon that is restarting.
pub const RESTART_POLL: Duration = Duration::from_millis(50);
/// How long to retry after the daemon closed the connection, in case it is restarting.
const RECONNECT_MAX: Duration = Duration::from_secs(2);

/// Sends a request whose reply is a single line.
pub fn reply_to(socket: &Path, request: &Request) -> Result<Reply, Failure> {
    Connection::begin(socket, request).map(|(_, reply)| reply)
}

/// A connection on which the request was sent.
pub struct Connection<'a> {
    stream: BufReader<UnixStream>,
    socket: &'a Path,
    /// The read timeout for each line.
    timeout: Duration,
}

impl<'a> Connection<'a> {
    /// Sends the request and reads the first line. Retries if the daemon closes the connection, because it
    /// may be restarting.
    pub fn begin(socket: &'a Path, request: &Request) -> Result<(Self, Reply), Failure> {
        let start = std::time::Instant::now();
        // Set once the daemon has closed a connection. From then on a missing socket is retried too, because a
        // restarting daemon has none for a moment.
        let mut first_failure = None;
        loop {
            let failure = match Self::begin_once(socket, request) {
                Ok(begun) => return Ok(begun),
                Err(failure) => failure,
            };
            let was_closed = failure.is_gone || first_failure.is_some();
            let may_be_restarting = was_closed && failure.code == exit::NO_DAEMON;
            if !may_be_restarting {
                return Err(failure);
            }
            if start.elapsed() >= RECONNECT_MAX {
                return Err(first_failure.unwrap_or(failure));
            }
            first_failure.get_or_insert(failure);
            std::thread::sleep(RESTART_POLL);
        }
    }

    /// Sends the request and reads the first line, without a retry.
    fn begin_once(socket: &'a Path, request: &Request) -> Result<(Self, Reply), Failure> {
        let mut connection = Self::ask(socket, request)?;
        let reply = connection.reply()?;
        Ok((connection, reply))
    }

    /// Connects, and sends the request.
    fn ask(socket: &'a Path, request: &Request) -> Result<Self, Failure> {
        let line = request.to_line();
        // The daemon closes the connection without an explanation if a request is too long, so that is reported here.
        if line.len() >= REQUEST_MAX {
            let text = format!(
                "the command is too long: the request has {} bytes and must be under {REQUEST_MAX}",
                line.len()
            );
            return Err(Failure::new(exit::USAGE, text));
        }
        let failed = |error: io::Error| Failure::of(&error, "connect to", socket, Duration::ZERO);
        let mut stream = connect(socket).map_err(failed)?;
        let failed = |error: io::Error| Failure::of(&error, "write to", socket, TIMEOUT);
        stream.set_read_timeout(Some(TIMEOUT)).map_err(failed)?;
        stream.set_write_timeout(Some(TIMEOUT)).map_err(failed)?;
        stream.write_all(format!("{line}\n").as_bytes()).map_err(failed)?;
        Ok(Self { stream: BufReader::new(stream), socket, timeout: TIMEOUT })
    }

    /// Sets how long to wait for each line. `None` waits for ever.
    pub fn set_timeout(&mut self, timeout: Option<Duration>) -> Result<(), Failure> {
        self.timeout = timeout.unwrap_or(Duration::MAX);
        let set = self.stream.get_ref().set_read_timeout(timeout);
        set.map_err(|error| self.failed(&error))
    }

    /// The failure for an error while reading the reply.
    fn failed(&self, error: &io::Error) -> Failure {
        Failure::of(error, "read from", self.socket, self.timeout)
    }

    /// Waits until the daemon sends more, and returns true. It returns false as soon as standard output is closed, as
    /// in `events -f | head`.
    pub fn wait_for_line(&self) -> bool {
        let output = io::stdout();
        let mut both =
            [PollFd::new(self.stream.get_ref(), PollFlags::IN), PollFd::new(&output, PollFlags::empty())];
        // Unless data is buffered already, wait for the socket or the output. A signal interrupts `poll`, which is then
        // repeated.
        while self.stream.buffer().is_empty() && poll(&mut both, None) == Err(Errno::INTR) {}
        let is_output_closed = both[1].revents().intersects(PollFlags::ERR | PollFlags::HUP);
        !is_output_closed
    }

    /// Returns the next line without its newline, or `None` at the end.
    pub fn line(&mut self) -> Result<Option<String>, Failure> {
        let mut line = String::new();
        // Limit the memory that a misbehaving peer can make us use.
        let limit = 2 * CLIENT_BACKLOG_MAX as u64;
        let got = (&mut self.stream).take(limit).read_line(&mut line);
        let got = got.map_err(|error| self.failed(&error))?;
        line.truncate(line.trim_end_matches('\n').len());
        Ok((got > 0).then_some(line))
    }

    /// Reads the next line. A refusal or the end of the stream is an error.
    pub fn reply(&mut self) -> Result<Reply, Failure> {
        let gone = io::Error::from(io::ErrorKind::UnexpectedEof);
        let line = self.line()?.ok_or_else(|| self.failed(&gone))?;
        let reply = Reply::new(line)?;
        match reply.value["error"].as_str() {
            Some(error) => {
                let lines: Vec<_> = error.lines().map(visible).collect();
                Err(Failure::new(exit::REFUSED, lines.join("\n")))
            }
            None => Ok(reply),
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;
    use std::path::PathBuf;

    /// Starts a mock daemon that reads one line and sends `reply`.
    pub fn daemon(name: &str, reply: &'static str) -> PathBuf {
        let path = std::env::temp_dir().join(format!("picored-client-{}-{name}", std::process::id()));
        let _ = std::fs::remove_file(&path);
        let listener = UnixListener::bind(&path).unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line).unwrap();
            stream.write_all(reply.as_bytes()).unwrap();
        });
        path
    }

    fn asked(path: &Path, request: &Request) -> Result<String, u8> {
        let reply = Connection::ask(path, request).and_then(|mut connection| connection.reply());
        reply.map(|reply| reply.line).map_err(|failure| failure.code)
    }

    #[test]
    fn replies_refusals_and_closed_connections_are_distinguished() {
        let path = daemon("done", "{\"ok\":true,\"message\":\"here\"}\n");
        assert_eq!(asked(&path, &Request::Ping).as_deref(), Ok("{\"ok\":true,\"message\":\"here\"}"));
        let path = daemon("refused", "{\"error\":\"no\"}\n");
        assert_eq!(asked(&path, &Request::Ping), Err(exit::REFUSED));
        let path = daemon("gone", "");
        assert_eq!(asked(&path, &Request::Ping), Err(exit::NO_DAEMON));
    }

    #[test]
    fn a_timeout_error_states_the_actual_timeout() {
        let path = std::env::temp_dir().join(format!("picored-client-{}-mute", std::process::id()));
        let _ = std::fs::remove_file(&path);
        let _mute = UnixListener::bind(&path).unwrap();
        let failure = Connection::ask(&path, &Request::Ping).and_then(|mut connection| {
            connection.set_timeout(Some(Duration::from_secs(1)))?;
            connection.reply()
        });
        let failure = failure.expect_err("nobody answers");
        assert!(failure.text.ends_with("gave no answer within 1 s"), "{}", failure.text);
        assert_eq!(failure.code, exit::NO_DAEMON);
    }
}
