//! Writes the log's lines, and keeps going when that fails.
//!
//! A line that cannot be written is counted, and the next successful write begins with a notice of how many were lost. If
//! the log file cannot be opened, lines go to stderr, and each new line tries the file again. The daemon has one
//! [`Lines`], and so has the *log writer*, the child process that writes the file for it.

use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Child;

use rustix::fs::{FileType, fstat};

use super::destination::Destination;
use super::logfile::{LogFile, is_pipe};
use super::logqueue::LogQueue;
use crate::driver::children::is_running;
use crate::driver::disk::files::reason;

/// Writes lines to the current output, and counts those that are lost.
pub struct Lines {
    pub(super) output: Destination,
    /// How many lines were lost since the last successful write.
    lost: u32,
    /// The most recent error.
    last_error: Option<io::Error>,
    /// The path and the size limit of the configured log file, until it has been opened.
    missing: Option<(PathBuf, u64)>,
    /// The path of the log file in use, for [`super::opened`].
    pub(super) opened: Option<Box<str>>,
    /// The log writers that were replaced when the log changed. They write their remaining lines, and must then be
    /// reaped.
    old_writers: Vec<Child>,
}

impl Lines {
    pub(super) const fn new(output: Destination) -> Self {
        Self { output, lost: 0, last_error: None, missing: None, opened: None, old_writers: Vec::new() }
    }

    /// Creates a log that writes to `file`, a path with its size limit. Lines go to stderr if there is none, or while
    /// it cannot be opened.
    pub fn to(file: Option<(&Path, u64)>) -> Self {
        let missing = file.map(|(path, max_size)| (path.to_owned(), max_size));
        Self { missing, ..Self::new(Destination::stderr()) }
    }

    /// Writes a line, or counts it as lost. It first tries again to open a missing file.
    pub(super) fn put(&mut self, line: &[u8]) {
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
                // An empty `line` is passed only to get the notice of lost lines written, so it is not a lost line
                // itself.
                self.lost = self.lost.saturating_add(u32::from(!line.is_empty()));
                self.last_error = Some(error);
            }
        }
    }

    /// In the log writer: writes a line from the daemon's queue. `lost` is how many lines the daemon had to drop before
    /// it.
    pub fn put_queued(&mut self, lost: u32, line: &[u8]) {
        self.lost = self.lost.saturating_add(lost);
        self.put(line);
    }

    /// Switches to `new`, which inherits the count of lost lines.
    pub(super) fn switch_to(&mut self, new: Self) {
        let old = core::mem::replace(self, new);
        self.lost = old.lost;
        self.old_writers = old.old_writers;
        if let Destination::Queue(queue) = old.output {
            self.old_writers.extend(queue.into_process());
        }
    }

    /// Sends further lines through the queue to the log writer, if writing them directly could block.
    pub(super) fn use_writer(&mut self) {
        // `file` is what the log writer will write to: the open log, or the one that could not be opened yet. `None` means
        // stderr, which needs a writer only if it is redirected to a file.
        let file = match &self.output {
            // A named pipe is opened in non-blocking mode, so only other files need the log writer.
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

    /// Reaps the old log writers, and starts a new one if lines are waiting.
    pub(super) fn handle_child(&mut self) {
        self.old_writers.retain_mut(is_running);
        if let Destination::Queue(queue) = &mut self.output {
            queue.start();
        }
    }

    pub fn has_lost(&self) -> bool {
        self.lost > 0
    }

    /// The open log file and its error, if the last line could not be written to it.
    pub(super) fn write_failure(&self) -> Option<(&Path, &io::Error)> {
        match &self.output {
            Destination::File(log) if self.has_lost() => Some((&log.path, self.last_error.as_ref()?)),
            _ => None,
        }
    }

    /// Says why the log file cannot be opened or written, as `PATH: REASON`. `None` if it works.
    pub fn problem(&self) -> Option<String> {
        let (path, why) = match (&self.missing, &self.output) {
            // The file could not be opened at all.
            (Some((path, _)), _) => (path, &self.last_error),
            // The file was moved away, and a new one could not be opened.
            (None, Destination::File(log)) if log.reopen_error.is_some() => (&log.path, &log.reopen_error),
            // The file is open, but the last write has failed.
            (None, Destination::File(log)) if self.has_lost() => (&log.path, &self.last_error),
            _ => return None,
        };
        Some(format!("{}: {}", path.display(), reason(why.as_ref()?)))
    }
}

fn is_file(output: impl AsFd) -> bool {
    fstat(output).is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_file())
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
