//! The part of the history of uptime that waits to be written to its file, as lines of text.
//!
//! Each line is a span. A child writes the file and may fail, so the lines are kept until it has reported success.

use crate::collections::long_buffer;
use crate::limits::HISTORY_JOURNAL_MAX;

/// The lines that are not known to be in the history file yet.
#[derive(Default)]
pub(super) struct Journal {
    /// The lines of the write in progress. They are kept until it has succeeded.
    writing: String,
    /// The lines that were added since that write began.
    waiting: String,
    /// When the write in progress began, in Unix seconds by the process's clock.
    write_began_at: u32,
    /// When the last successful write began, in Unix seconds by the process's clock.
    pub written_at: u32,
}

impl Journal {
    /// Adds the lines of spans that have ended. If too many are waiting because the file cannot be written, the waiting
    /// ones are dropped. The peers have recorded those times too.
    pub(super) fn append(&mut self, lines: &str) {
        if self.waiting.len() > HISTORY_JOURNAL_MAX {
            self.waiting = String::new();
        }
        self.waiting += lines;
    }

    /// All lines that are not known to be in the file, oldest first.
    pub(super) fn text(&self) -> String {
        // `long_buffer` is an empty buffer whose memory goes back to the system when it is dropped.
        String::from_utf8(long_buffer()).unwrap_or_default() + &self.writing + &self.waiting
    }

    /// Notes that a write of `lines` begins, and keeps them until it has ended. They replace all earlier lines, so they
    /// must begin with [`Journal::text`].
    pub(super) fn begin_write(&mut self, time: u32, lines: String) {
        self.writing = lines;
        self.waiting = String::new();
        self.write_began_at = time;
    }

    /// Drops the lines of a write that has succeeded.
    pub(super) fn commit(&mut self) {
        self.writing = String::new();
        self.written_at = self.write_began_at;
    }

    /// Puts the lines of a failed write back, ahead of the newer ones.
    pub(super) fn roll_back(&mut self) {
        let newer = core::mem::take(&mut self.waiting);
        self.waiting = core::mem::take(&mut self.writing);
        self.append(&newer);
    }
}
