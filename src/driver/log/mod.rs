//! The log: one line per event, to a file of limited size or to stderr.
//!
//! Lines look like `2026-11-23T02:41:13.123Z INFO event=… key=value …`. They pass through the `log` crate and env_logger
//! into the one global [`Lines`], which writes them to its `destination`. This file has the functions that log an event,
//! and those that set up and change that global.
//!
//! Because a disk may hang, a child process ([`logwriter`]) writes to files once the event loop runs. When its queue
//! fills up, the loop waits once, for at most 100 ms. After that, lines are dropped and counted until there is room.

mod destination;
mod lines;
pub mod logfile;
mod logqueue;
pub mod logwriter;

use core::fmt::Display;
use core::time::Duration;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Mutex;

pub use log::Level;
use log::LevelFilter;

use super::disk::files::reason;
use super::os::clock;
use crate::agent::{LogEvent, log_head};
use crate::config;
use crate::text::rfc3339;
use destination::{Destination, write_stderr};
pub use lines::Lines;
use logfile::LogFile;

/// The process's log. It writes to stderr until the configured log is installed.
static LINES: Mutex<Lines> = Mutex::new(Lines::new(Destination::Stderr(None)));

/// Logs an event of the driver or of the start-up. The agent's events arrive as [`crate::agent::Action::Log`] instead.
pub fn event(level: Level, name: LogEvent, fields: &[(&str, &str)], text: &dyn Display) {
    log::log!(level, "{}", line_text(name, fields, text));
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

/// An event's text, such as `event=stop reason=second-signal exiting at once`.
fn line_text(name: LogEvent, fields: &[(&str, &str)], text: &dyn Display) -> String {
    format!("{} {text}", log_head(name.into(), &mut fields.iter().copied()))
}

/// Writes a whole line: the time, the level and the text.
fn format(out: &mut dyn Write, now: Duration, level: Level, text: &str) -> io::Result<()> {
    // The text may come from a peer. It must not add lines or send escape sequences to a terminal.
    writeln!(out, "{} {level} {}", rfc3339(now), text.replace(char::is_control, " "))
}

/// Opens the configured log and starts using it. Fails if the file cannot be opened.
pub fn init(config: &config::Log) -> io::Result<()> {
    let output = match &config.file {
        Some(path) => Destination::File(LogFile::open(Path::new(&**path), config.max_size)?),
        None => Destination::stderr(),
    };
    let mut lines = Lines::new(output);
    lines.opened.clone_from(&config.file);
    install(config, lines);
    Ok(())
}

/// Starts logging without opening the file. Each line tries to open it, and goes to stderr if that fails.
pub fn init_unopened(config: &config::Log) {
    install(config, Lines::to(config.file.as_deref().map(|path| (Path::new(path), config.max_size))));
}

/// Switches to another log at a reload. The log writer opens the new file, so this does not touch the disk.
pub fn switch_to(config: &config::Log) {
    init_unopened(config);
    if let Some(mut lines) = lock() {
        lines.opened.clone_from(&config.file);
        lines.use_writer();
    }
}

/// Makes `new` the global log, connects the `log` crate to it, and sets the configured level.
fn install(config: &config::Log, new: Lines) {
    if let Some(mut lines) = lock() {
        lines.switch_to(new);
    }
    // A logger can be installed only once, but a reload may change the level. So env_logger lets all levels pass, and
    // `set_max_level` does the filtering.
    let _ = env_logger::Builder::new()
        .filter_module(env!("CARGO_CRATE_NAME"), LevelFilter::Trace)
        .format(|out, record| format(out, clock::unix_now(), record.level(), &record.args().to_string()))
        .target(env_logger::Target::Pipe(Box::new(Sink)))
        .try_init();
    log::set_max_level(config.level);
}

/// Checks that a reload can switch to the log `file`, by opening it. That is skipped if it is `opened`, the file
/// already in use, whose disk may hang.
pub fn try_file(file: Option<&str>, opened: &str) -> Result<(), String> {
    let Some(path) = file.filter(|path| *path != opened) else { return Ok(()) };
    LogFile::open(Path::new(path), u64::MAX)
        .map(drop)
        .map_err(|error| format!("{path} cannot be opened: {error}"))
}

/// Returns the path of the log file in use. `None` means that there is none, or that it could not be opened.
pub fn opened() -> Option<Box<str>> {
    lock()?.opened.clone()
}

/// Makes the log writer do all further writes to a file. Call this when the loop starts.
pub fn use_writer() {
    if let Some(mut lines) = lock() {
        lines.use_writer();
    }
}

/// Reaps log writers after a SIGCHLD, and starts a new one if lines are waiting.
pub fn handle_child() {
    if let Some(mut lines) = lock() {
        lines.handle_child();
    }
}

/// Waits briefly for queued lines to be written. Call this before the process exits or restarts.
pub fn finish() {
    if let Some(mut lines) = lock()
        && let Destination::Queue(queue) = &mut lines.output
    {
        queue.finish();
    }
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
    if let Some((path, error)) = lines.write_failure() {
        let (path, why) = (path.display(), reason(error));
        let text =
            format!("picored: {path}: cannot be written: {why}; log lines are lost until this is fixed\n");
        let _ = write_stderr(text.as_bytes());
    }
}

fn lock() -> Option<std::sync::MutexGuard<'static, Lines>> {
    LINES.lock().ok()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_time_level_and_text_without_control_characters() {
        let mut line = Vec::new();
        format(&mut line, Duration::ZERO, Level::Warn, "event=other\nand\x1b[0m more").unwrap();
        assert_eq!(line, b"1970-01-01T00:00:00.000Z WARN event=other and [0m more\n");
    }
}
