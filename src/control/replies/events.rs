//! The reply to `events`: a line with their number, and then one line for each event of the daemon's log.
//!
//! `requires` lists the fields without which a line is not read as that struct.

use super::replies;
use crate::control::word::Word;
use crate::encoding::names::names;

replies! {
    /// The first line of the reply to `events`.
    pub struct Events requires events {
        /// The number of [`EventLine`]s that follow. With `--follow`, further lines come as new events happen.
        pub events: usize,
    }

    /// One event as a line of JSON. Beside these fields it has those of its kind: `node`, `app`, `handler`, `from`, ….
    pub struct EventLine requires time, level, event, message {
        /// RFC 3339, UTC, with milliseconds; empty as long as the date is not known.
        pub time: String,
        pub level: Word<Level>,
        /// The kind: `node-failed`, `app-up`, `handler-failed`, ….
        pub event: String,
        pub message: String,
    }
}

names! {
    /// How serious an event is.
    pub enum Level {
        Error = "error",
        Warn = "warn",
        Info = "info",
    }
}

impl From<Level> for log::Level {
    fn from(level: Level) -> Self {
        match level {
            Level::Error => Self::Error,
            Level::Warn => Self::Warn,
            Level::Info => Self::Info,
        }
    }
}
