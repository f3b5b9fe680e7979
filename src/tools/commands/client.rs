//! Finds the daemon's control socket, sends a request and reads the reply.

use core::time::Duration;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::config::schema::{CONTROL_DEFAULT, STATE_DEFAULT, top};
use crate::control::Request;
use crate::driver::disk::files::head_of;
use crate::driver::os::console::without_number;
use crate::driver::os::exit;
use crate::driver::tasks::control::connect;
use crate::encoding::json;
use crate::limits::{CLIENT_BACKLOG_MAX, CONFIG_FILE_MAX, REQUEST_MAX};
use crate::text::{typed, visible};

/// The default wait for a line. The daemon never blocks, so a longer silence means that it is stuck.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a reply that depends on a running handler.
pub const END_TIMEOUT: Duration = Duration::from_secs(3_600);
pub const RESTART_POLL: Duration = Duration::from_millis(50);
/// How long to retry after the daemon closed the connection, in case it is restarting.
const RECONNECT_MAX: Duration = Duration::from_secs(2);

/// The paths that identify a configuration's daemon.
pub struct DaemonPaths {
    pub control: PathBuf,
    pub state: PathBuf,
}

/// Reads the daemon's paths from a configuration, without validating it. Returns the defaults if the file is
/// unreadable.
pub fn named(config: &Path) -> DaemonPaths {
    let bytes = head_of(config, CONFIG_FILE_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let text = text.trim_start_matches('\u{feff}');
    let found = json::read::<Value>(text).ok().filter(Value::is_object);
    let path = |key: &str, default: &str| {
        let value = match &found {
            Some(value) => value.get(key).and_then(Value::as_str).map(str::to_owned),
            // The file may have been broken by an edit after the daemon started.
            None => find_string_value(text, key),
        };
        PathBuf::from(value.as_deref().unwrap_or(default))
    };
    DaemonPaths {
        control: path(top::CONTROL.name(), CONTROL_DEFAULT),
        state: path(top::STATE.name(), STATE_DEFAULT),
    }
}

/// Checks that the file given with `--config` looks like a configuration. Otherwise a mistyped path would
/// send the command to the daemon at the default socket.
pub fn require_config(config: &Path) -> Result<(), String> {
    let reason = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => "there is no such file".to_owned(),
        _ => without_number(&error),
    };
    let metadata = std::fs::metadata(config).map_err(reason)?;
    if !metadata.is_file() {
        return Err(if metadata.is_dir() { "is a directory" } else { "is not a regular file" }.into());
    }
    let head = head_of(config, CONFIG_FILE_MAX).map_err(reason)?;
    let text = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&head).trim_ascii_start();
    let hint = match text {
        [b'{', ..] => return Ok(()),
        [b'#', ..] | [b'/', b'/' | b'*', ..] => ", and JSON has no comments (see `picored check-config`)",
        _ => "",
    };
    Err(["is not a configuration: it must begin with {", hint].concat())
}

/// Finds the string value of a top-level `key` in text that is not valid JSON. The same key may also occur deeper, for
/// example in `tags`, so the braces are counted and the least deeply nested match wins.
fn find_string_value(text: &str, key: &str) -> Option<String> {
    let mut depth = 0i32;
    let mut in_string_until = 0;
    // The least deeply nested match so far, as its depth and its value.
    let mut found: Option<(i32, String)> = None;
    let quoted = format!("\"{key}\"");
    for (at, mark) in text.match_indices(['{', '}', '"']) {
        let rest = &text[at..];
        // Look at every quote, because a missing one turns the strings inside out.
        let value = rest.strip_prefix(&quoted).and_then(|it| it.trim_start().strip_prefix(':'));
        if let Some((value, _)) = value.and_then(|it| leading_string(it.trim_start()))
            && found.as_ref().is_none_or(|(before, _)| depth < *before)
        {
            found = Some((depth, value));
        }
        match mark {
            _ if at < in_string_until => {}
            "{" => depth += 1,
            "}" => depth -= 1,
            _ => in_string_until = at + leading_string(rest).map_or(0, |(_, length)| length),
        }
    }
    // Each brace that is never closed may have put the key one level deeper.
    let top_level_max = 1 + depth.max(0);
    let (found_depth, value) = found?;
    if found_depth <= top_level_max { Some(value) } else { None }
}

/// The JSON string that `text` begins with, and its length there.
fn leading_string(text: &str) -> Option<(String, usize)> {
    let mut strings = serde_json::Deserializer::from_slice(text.as_bytes()).into_iter();
    Some((strings.next()?.ok()?, strings.byte_offset()))
}

/// The exit code and message of a failed command.
pub struct Failure {
    pub code: u8,
    pub text: String,
    /// Whether the daemon accepted the connection and then closed it.
    pub is_gone: bool,
}

impl Failure {
    pub fn new(code: u8, text: String) -> Self {
        Self { code, text, is_gone: false }
    }

    pub fn system(text: String) -> Self {
        Self::new(exit::SYSTEM, text)
    }

    /// The failure for an I/O error on the socket. `doing` is a phrase such as "read from". `waited` is the timeout,
    /// which is zero for connecting.
    fn of(error: &io::Error, doing: &str, socket: &Path, waited: Duration) -> Self {
        use io::ErrorKind::*;
        let (place, secs) = (typed(&socket.to_string_lossy()), waited.as_secs());
        let is_gone = matches!(error.kind(), ConnectionReset | BrokenPipe | UnexpectedEof);
        let text = match error.kind() {
            NotFound | ConnectionRefused => format!("no daemon answers at {place}: is picored running?"),
            WouldBlock | TimedOut if waited.is_zero() => {
                format!("the daemon at {place} accepts no connections: it hangs")
            }
            WouldBlock | TimedOut => format!("the daemon at {place} gave no answer within {secs} s"),
            _ if is_gone => format!("the daemon at {place} closed the connection"),
            PermissionDenied => {
                let advice = "run the command as root or as the socket's owner";
                return Self::new(exit::SYSTEM, format!("not allowed to {doing} {place}: {advice}"));
            }
            _ => {
                return Self::new(exit::SYSTEM, format!("cannot {doing} {place}: {}", without_number(error)));
            }
        };
        Self { code: exit::NO_DAEMON, text, is_gone }
    }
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
        // The first failure by a closed connection. After it, a missing socket is retried too.
        let mut gone = None;
        loop {
            let begun = Self::ask(socket, request).and_then(|mut connection| {
                // Version 0.1.0 runs the handler before it replies.
                if matches!(request, Request::TestHandler { .. }) {
                    connection.set_timeout(Some(END_TIMEOUT))?;
                }
                let reply = connection.reply()?;
                Ok((connection, reply))
            });
            match begun {
                Err(failure) if failure.code == exit::NO_DAEMON && (failure.is_gone || gone.is_some()) => {
                    if start.elapsed() >= RECONNECT_MAX {
                        return Err(gone.unwrap_or(failure));
                    }
                    gone.get_or_insert(failure);
                    std::thread::sleep(RESTART_POLL);
                }
                begun => return begun,
            }
        }
    }

    fn ask(socket: &'a Path, request: &Request) -> Result<Self, Failure> {
        let line = request.to_line();
        // The daemon would close the connection without an explanation.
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

    fn failed(&self, error: &io::Error) -> Failure {
        Failure::of(error, "read from", self.socket, self.timeout)
    }

    /// Waits for the next line. Returns false as soon as standard output is closed, as in `events -f | head`.
    pub fn wait_for_line(&self) -> bool {
        let output = io::stdout();
        let mut both =
            [PollFd::new(self.stream.get_ref(), PollFlags::IN), PollFd::new(&output, PollFlags::empty())];
        while self.stream.buffer().is_empty() && poll(&mut both, None) == Err(Errno::INTR) {}
        !both[1].revents().intersects(PollFlags::ERR | PollFlags::HUP)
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

/// One line from the daemon.
#[derive(Debug)]
pub struct Reply {
    /// The text as it was received, which `--json` prints.
    pub line: String,
    pub value: Value,
}

impl Reply {
    pub fn new(line: String) -> Result<Self, Failure> {
        match json::read(&line) {
            Ok(value @ Value::Object(_)) => Ok(Self { line, value }),
            Ok(_) => Err(invalid("not a JSON object")),
            Err(error) => Err(invalid(&error.to_string())),
        }
    }

    /// Rejects a reply that lacks `field`. Use this where the field's default would look like success.
    pub fn require(self, field: &str) -> Result<Self, Failure> {
        if self.value[field].is_null() {
            return Err(invalid(&format!("missing field `{field}`")));
        }
        Ok(self)
    }

    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        json::read(&self.line).map_err(|error| invalid(&error.to_string()))
    }
}

fn invalid(error: &str) -> Failure {
    Failure::new(exit::SYSTEM, format!("invalid answer from the daemon: {error}"))
}

/// Sends a request whose reply is a single line.
pub fn reply_to(socket: &Path, request: &Request) -> Result<Reply, Failure> {
    Connection::begin(socket, request).map(|(_, reply)| reply)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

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

    #[test]
    fn the_socket_is_found_in_an_invalid_configuration() {
        let path = std::env::temp_dir().join(format!("picored-client-{}.json", std::process::id()));
        std::fs::write(&path, r#"{"control":"/tmp/x.sock","nonsense":[1]}"#).unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/x.sock"));
        let broken =
            r#"{"node": "control", "control" : "/tmp/y.sock" "state": "/tmp/\u0079.json", "apps": {"#;
        std::fs::write(&path, broken).unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/y.sock"));
        assert_eq!(named(&path).state, PathBuf::from("/tmp/y.json"));
        std::fs::write(&path, b"\xef\xbb\xbf{\"// z\xfcrich\": 1, \"control\": \"/tmp/z.sock\"}").unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/z.sock"), "a byte order mark, and Latin-1");
        for (text, control) in [
            ("\u{feff}{\"tags\": {\"control\": \"yes\"}}", CONTROL_DEFAULT),
            ("\u{feff}{\"tags\": {\"control\": \"yes\"}, \"control\": \"/tmp/t.sock\"}", "/tmp/t.sock"),
            (r#"{"tags": {"control": "yes"},}"#, CONTROL_DEFAULT),
            (r#"{"tags": {"a": "}", "control": "yes"} "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
            (r#"{"log": {"level": "info", "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
            (r#"{"node": "fra1, "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(named(&path).control, PathBuf::from(control), "{text}");
        }
        std::fs::write(&path, "{").unwrap();
        assert_eq!(named(&path).control, PathBuf::from(CONTROL_DEFAULT));
        assert_eq!(named(&path).state, PathBuf::from(STATE_DEFAULT));
        std::fs::remove_file(&path).unwrap();
        assert_eq!(named(&path).control, PathBuf::from(CONTROL_DEFAULT));
    }
}
