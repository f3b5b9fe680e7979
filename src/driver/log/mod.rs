//! The log: one line per event, to a file of limited size or to stderr.
//!
//! Lines look like `2026-11-23T02:41:13.123Z INFO event=… key=value …`. The agent throttles frequent events before they
//! get here.
//!
//! Because a disk may hang, a child process ([`logwriter`]) writes to files once the loop runs. When its queue
//! fills up, the loop waits once, for at most 100 ms. After that, lines are dropped and counted until there is room.

pub mod logfile;
mod logqueue;
pub mod logwriter;

use core::fmt::Display;
use core::time::Duration;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Mutex;

pub use log::Level;
use log::LevelFilter;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};

use super::children::is_running;
use super::disk::files::reason;
use super::disk::{Answer, Disk};
use super::os::clock;
use crate::agent::{LogEvent, log_head};
use crate::config;
use crate::text::rfc3339;
use logfile::{LogFile, is_pipe, nonblocking_options, write_all_or_fail};
use logqueue::LogQueue;

static LINES: Mutex<Lines> = Mutex::new(Lines::new(Destination::Stderr(None)));

/// Logs an event of the driver or of the start-up. The agent's events arrive as [`crate::agent::Action::Log`] instead.
pub fn event(level: Level, name: LogEvent, fields: &[(&str, &str)], text: &dyn Display) {
    log::log!(level, "{}", line(name, fields, text));
}

pub fn info(name: LogEvent, text: &dyn Display) {
    event(Level::Info, name, &[], text);
}

pub fn warn(name: LogEvent, text: &dyn Display) {
    event(Level::Warn, name, &[], text);
}

pub fn error(name: LogEvent, text: &dyn Display) {
    event(Level::Error, name, &[], text);
}

fn line(name: LogEvent, fields: &[(&str, &str)], text: &dyn Display) -> String {
    format!("{} {text}", log_head(name.into(), &mut fields.iter().copied()))
}

/// Opens the configured log and starts using it. Fails if the file cannot be opened.
pub fn init(config: &config::Log) -> io::Result<()> {
    let output = match &config.file {
        Some(path) => Destination::File(LogFile::open(Path::new(&**path), config.max_size)?),
        None => Destination::stderr(),
    };
    install(config, Lines { opened: config.file.clone(), ..Lines::new(output) });
    Ok(())
}

/// Starts logging without opening the file. Each line tries to open it, and goes to stderr if that fails.
pub fn init_unopened(config: &config::Log) {
    install(config, Lines::to(config.file.as_deref().map(|path| (Path::new(path), config.max_size))));
}

/// Returns the path of the log file in use. `None` means that there is none, or that it could not be opened.
pub fn opened() -> Option<Box<str>> {
    lock()?.opened.clone()
}

/// Checks that a reload can switch to `file`. The file in use is not checked, because its disk may hang.
pub fn try_file(file: Option<&str>, opened: &str, disk: &mut Disk) -> Answer {
    disk.ask(|| {
        if let Some(path) = file
            && path != opened
        {
            LogFile::open(Path::new(path), u64::MAX)
                .map_err(|error| format!("{path} cannot be opened: {error}"))?;
        }
        Ok(String::new())
    })
}

/// Switches to another log without touching the disk.
pub fn switch_to(config: &config::Log) {
    init_unopened(config);
    if let Some(mut lines) = lock() {
        lines.opened.clone_from(&config.file);
        lines.use_writer();
    }
}

fn install(config: &config::Log, new: Lines) {
    if let Some(mut lines) = lock() {
        lines.switch_to(new);
    }
    // A logger can be installed only once, so it admits all levels. The `log` crate filters by the configured one.
    let _ = env_logger::Builder::new()
        .filter_module(env!("CARGO_CRATE_NAME"), LevelFilter::Trace)
        .format(|out, record| format(out, clock::unix_now(), record.level(), &record.args().to_string()))
        .target(env_logger::Target::Pipe(Box::new(Sink)))
        .try_init();
    log::set_max_level(config.level);
}

fn format(out: &mut dyn Write, now: Duration, level: Level, text: &str) -> io::Result<()> {
    // The text may come from a peer. It must not add lines or send escape sequences to a terminal.
    writeln!(out, "{} {level} {}", rfc3339(now), text.replace(char::is_control, " "))
}

/// Waits briefly for queued lines to be written. Call this before the process exits or restarts.
pub fn finish() {
    if let Some(mut lines) = lock()
        && let Destination::Queue(queue) = &mut lines.output
    {
        queue.finish();
    }
}

/// Hands file writes over to the log writer. Call this when the loop starts.
pub fn use_writer() {
    if let Some(mut lines) = lock() {
        lines.use_writer();
    }
}

/// Reaps log writers after a SIGCHLD, and starts a new one if lines are waiting.
pub fn handle_child() {
    if let Some(mut lines) = lock() {
        lines.old_writers.retain_mut(is_running);
        if let Destination::Queue(queue) = &mut lines.output {
            queue.start();
        }
    }
}

fn lock() -> Option<std::sync::MutexGuard<'static, Lines>> {
    LINES.lock().ok()
}

/// Returns the log writer's current error.
pub fn problem() -> Option<String> {
    match &mut lock()?.output {
        Destination::Queue(queue) => queue.problem(),
        _ => None,
    }
}

/// Reports on stderr if lines were lost during start-up.
pub fn report_lost_lines() {
    let Some(lines) = lock() else { return };
    if lines.has_lost()
        && let Some(why) = &lines.last_error
        && let Destination::File(log) = &lines.output
    {
        let path = log.path.display();
        let why = reason(why);
        let text =
            format!("picored: {path}: cannot be written: {why}; log lines are lost until this is fixed\n");
        let _ = write_stderr(text.as_bytes());
    }
}

/// Passes lines to [`LINES`]. env_logger writes each record with one call.
struct Sink;

impl Write for Sink {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if let Some(mut lines) = lock() {
            lines.put(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes lines to the current output, and counts those that are lost.
pub struct Lines {
    output: Destination,
    /// How many lines were lost since the last successful write.
    lost: u32,
    /// The most recent error.
    last_error: Option<io::Error>,
    /// The configured file and its size limit, while it is not open.
    missing: Option<(PathBuf, u64)>,
    /// The path of the log file in use, for [`opened`].
    opened: Option<Box<str>>,
    /// Writers that are still finishing a previous log.
    old_writers: Vec<Child>,
}

impl Lines {
    const fn new(output: Destination) -> Self {
        Self { output, lost: 0, last_error: None, missing: None, opened: None, old_writers: Vec::new() }
    }

    /// Writes to `file`, or to stderr while that cannot be opened.
    pub fn to(file: Option<(&Path, u64)>) -> Self {
        let missing = file.map(|(path, max_size)| (path.to_owned(), max_size));
        Self { missing, ..Self::new(Destination::stderr()) }
    }

    /// Switches to `new`, which inherits the count of lost lines.
    fn switch_to(&mut self, new: Self) {
        let old = core::mem::replace(self, new);
        self.lost = old.lost;
        self.old_writers = old.old_writers;
        if let Destination::Queue(queue) = old.output {
            self.old_writers.extend(queue.into_process());
        }
    }

    fn use_writer(&mut self) {
        // `file` is what the log writer will write to: the open log, or the one that could not be opened yet. `None` means
        // stderr, which needs a writer only if it is redirected to a file.
        let file = match &self.output {
            // Writes to a named pipe never block, so they need no log writer.
            Destination::File(log) if !is_pipe(&log.path) => Some((log.path.clone(), log.max_size)),
            Destination::Stderr(_) if self.missing.is_some() => self.missing.take(),
            Destination::Stderr(None) if is_file(io::stderr()) => None,
            _ => return,
        };
        // If the queue cannot be created, keep writing directly.
        if let Ok(queue) = LogQueue::new(file) {
            self.output = Destination::Queue(queue);
        }
    }

    fn put(&mut self, line: &[u8]) {
        if let Some((path, max_size)) = &self.missing {
            match LogFile::open(path, *max_size) {
                Ok(file) => {
                    self.output = Destination::File(file);
                    self.missing = None;
                }
                Err(error) => self.last_error = Some(error),
            }
        }
        match self.output.write(self.lost, line) {
            Ok(()) => self.lost = 0,
            Err(error) => {
                // An empty line is only another attempt to report earlier losses.
                self.lost = self.lost.saturating_add(u32::from(!line.is_empty()));
                self.last_error = Some(error);
            }
        }
    }

    /// Writes a line from the daemon's queue. The daemon dropped `lost` lines before it.
    pub fn put_queued(&mut self, lost: u32, line: &[u8]) {
        self.lost = self.lost.saturating_add(lost);
        self.put(line);
    }

    pub fn has_lost(&self) -> bool {
        self.lost > 0
    }

    /// Returns the file's name and the reason why it cannot be written.
    pub fn problem(&self) -> Option<String> {
        let (path, why) = match (&self.missing, &self.output) {
            (Some((path, _)), _) => (path, &self.last_error),
            (None, Destination::File(log)) if log.reopen_error.is_some() => (&log.path, &log.reopen_error),
            (None, Destination::File(log)) if self.has_lost() => (&log.path, &self.last_error),
            _ => return None,
        };
        Some(format!("{}: {}", path.display(), reason(why.as_ref()?)))
    }
}

enum Destination {
    /// Standard error. If that is a terminal, this holds a second handle to it, so that non-blocking mode does not
    /// affect other programs.
    Stderr(Option<File>),
    File(LogFile),
    /// A file that the log writer writes.
    Queue(LogQueue),
}

impl Destination {
    fn stderr() -> Self {
        let reopen = || nonblocking_options().write(true).open("/proc/self/fd/2").ok();
        Self::Stderr(if io::stderr().is_terminal() { reopen() } else { None })
    }

    /// Writes `line`, after a notice if lines were lost before it.
    fn write(&mut self, lost: u32, line: &[u8]) -> io::Result<()> {
        let mut text = Vec::new();
        if lost > 0 {
            let notice =
                self::line(LogEvent::LogLost, &[("lines", &lost.to_string())], &"lines could not be written");
            format(&mut text, clock::unix_now(), Level::Warn, &notice)?;
        }
        text.extend_from_slice(line);
        match self {
            Self::File(file) => file.write(&text),
            Self::Stderr(Some(terminal)) => write_all_or_fail(terminal, &text).0,
            Self::Stderr(None) => write_stderr(&text),
            // The log writer adds the notice itself.
            Self::Queue(queue) => queue.write(lost, line),
        }
    }
}

fn is_file(output: impl AsFd) -> bool {
    fstat(output).is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_file())
}

/// Writes only if that will not block. A writable pipe accepts at least 4 KiB, so longer lines are cut to that size.
fn write_stderr(line: &[u8]) -> io::Result<()> {
    const ATOMIC_MAX: usize = 4096; // PIPE_BUF
    let stderr = io::stderr();
    let mut fds = [PollFd::new(&stderr, PollFlags::OUT)];
    let ready = poll(&mut fds, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
    if ready == 0 {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    let mut stderr = stderr.lock();
    match line.get(..ATOMIC_MAX) {
        None => stderr.write_all(line),
        Some(start) => stderr.write_all(&start[..ATOMIC_MAX - 1]).and_then(|()| stderr.write_all(b"\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(name: &str, max_size: u64) -> (Lines, PathBuf) {
        let path = std::env::temp_dir().join(format!("picored-log-{}-{name}", std::process::id()));
        let _ = std::fs::remove_file(&path);
        (Lines::new(Destination::File(LogFile::open(&path, max_size).unwrap())), path)
    }

    #[test]
    fn a_line_has_time_level_and_text_without_control_characters() {
        let mut line = Vec::new();
        format(&mut line, Duration::ZERO, Level::Warn, "event=other\nand\x1b[0m more").unwrap();
        assert_eq!(line, b"1970-01-01T00:00:00.000Z WARN event=other and [0m more\n");
    }

    #[test]
    fn a_file_that_was_missing_is_used_when_it_can_be() {
        let folder = std::env::temp_dir().join(format!("picored-log-{}-without", std::process::id()));
        let path = folder.join("log");
        let mut lines = Lines::to(Some((&path, 1 << 20)));
        lines.put(b"event=one\n");
        std::fs::create_dir(&folder).unwrap();
        lines.put(b"event=two\n");
        lines.put(b"event=three\n");
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::remove_dir_all(&folder).unwrap();
        assert_eq!(text.matches("event=").count(), 2, "{text}");
    }

    #[test]
    fn the_file_is_rotated_at_its_size_limit() {
        let (mut lines, path) = lines("size", 1_000);
        for n in 0..200 {
            lines.put(format!("event=line n={n}\n").as_bytes());
        }
        let old = PathBuf::from(format!("{}.1", path.display()));
        let (new_size, old_size) =
            (std::fs::metadata(&path).unwrap().len(), std::fs::metadata(&old).unwrap().len());
        assert!(new_size <= 1_000 && (900..=1_000).contains(&old_size), "{new_size} {old_size}");
        assert!(std::fs::read_to_string(&path).unwrap().ends_with("n=199\n"));
        let _ = std::fs::remove_file(path);
        let _ = std::fs::remove_file(old);
    }

    #[test]
    fn lost_lines_are_counted_and_reported() {
        let full = LogFile::open(Path::new("/dev/full"), u64::MAX).unwrap();
        let (good, path) = lines("full", 1 << 20);
        let mut lines = Lines::new(Destination::File(full));
        lines.put(b"one\n");
        lines.put(b"two\n");
        lines.switch_to(good);
        lines.put(b"three\n");
        let text = std::fs::read_to_string(&path).unwrap();
        let _ = std::fs::remove_file(path);
        assert!(text.contains("event=log-lost lines=2"), "{text}");
        assert!(text.ends_with("written\nthree\n"), "{text}");
    }
}
