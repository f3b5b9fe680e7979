//! The keys of `log`. `log.md` describes them.
//!
//! Each static declares one key, with its name in the file and any range and default.

use crate::config::key::{Key, ObjectKind};
use crate::config::setting::{Object, Setting, Size, Text, path, size, word};
use crate::config::units::{GIB, KIB, MIB};
use crate::encoding::names::names;

pub static LEVEL: Setting<Log, Level> = word("level", Level::Info.as_str());

pub static FILE: Setting<Log, Option<Text>> = path("file");

/// The size at which the log file is rotated.
pub static MAX_SIZE: Setting<Log, Size> = size("max_size", 4 * KIB..=GIB).default(MIB);

/// Stands for the `log` object in the types of its keys.
pub struct Log;

impl Object for Log {
    const KIND: ObjectKind = ObjectKind::Log;
    const KEYS: &'static [&'static Key] = &[&LEVEL.key, &FILE.key, &MAX_SIZE.key];
}

names! {
    /// The least severe level that is logged.
    pub enum Level {
        Off = "off",
        Error = "error",
        Warn = "warn",
        Info = "info",
        Debug = "debug",
        Trace = "trace",
    }
}
