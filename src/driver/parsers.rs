//! Has a child parse the configuration and the state file, so that the parsers take none of the daemon's memory.
//!
//! The child prints the result in the *packed* form (`encoding/packed.rs`), which only the same build can read. If the child
//! fails at start-up, the daemon runs the parser itself. That works just as well, but takes more memory.

use core::time::Duration;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::children::{ChildCommand, output_of};
use super::disk::files::{LoadError, LoadErrorKind};
use super::log;
use crate::agent::VERSION;
use crate::agent::state::Saved;
use crate::config::Config;
use crate::encoding::packed::{self, Pack, packed};

/// How long the start-up waits for a child. The parsing takes milliseconds.
const PARSING_MAX: Duration = Duration::from_secs(5);

/// The parsers for the daemon's own process. They come from `cli/apart.rs`, because a direct call would make their code
/// resident in every daemon.
#[derive(Clone, Copy)]
pub struct Parsers {
    pub config: fn(&Path) -> Result<Config, LoadError>,
    pub state: fn(&str) -> Result<Saved, String>,
}

/// The configuration as a reload has found it.
pub struct NewConfig {
    pub config: Config,
    /// Why the daemon cannot switch to the new log file.
    pub log_problem: Option<String>,
}

packed! {
    struct NewConfig { config, log_problem }
}

impl Parsers {
    /// Loads the configuration. This blocks, so it is for start-up only.
    ///
    /// If the child cannot load the file, the daemon tries itself, and only reports the error of its own attempt. The
    /// child may fail where the daemon does not, for example if `path` is `/dev/stdin`.
    pub fn load_config(self, path: &Path) -> Result<Config, LoadError> {
        match ask_child::<Config>(ChildCommand::parse_config(path)) {
            Some(config) => Ok(config),
            None => (self.config)(path),
        }
    }

    /// Parses the text of a state file. This blocks, so it is for start-up only.
    pub fn parse_state(self, text: &str) -> Result<Saved, String> {
        ask_child::<Result<Saved, String>>(ChildCommand::parse_state(text))
            .unwrap_or_else(|| (self.state)(text))
    }
}

impl NewConfig {
    /// Reads the output of [`ChildCommand::read`] for the file at `path`.
    pub fn unpack(path: &Path, output: &[u8]) -> Result<Self, LoadError> {
        let replaced = "it cannot be loaded, because picored's program was replaced; run `picored restart`";
        packed::read::<Result<Self, LoadErrorKind>>(output)
            .unwrap_or_else(|| Err(LoadErrorKind::Unreadable(replaced.into())))
            .map_err(|kind| LoadError { path: path.into(), kind })
    }

    /// Tests whether the log file that `config` names can be opened, and keeps any error in `log_problem`. The test is
    /// skipped if that file is `open_log`, the one already in use.
    pub fn try_log(config: Config, open_log: &str) -> Self {
        let log_problem = log::try_file(config.log.file.as_deref(), open_log).err();
        Self { config, log_problem }
    }
}

/// Identifies the build of the program at `trampoline`, by a text that changes when that file is replaced.
///
/// Children normally start through /proc/self/exe, which is always the daemon's own build. Without /proc, or under
/// qemu-user, they start from the file on disk, which an upgrade may have replaced.
pub fn build_of(trampoline: &Path) -> Option<String> {
    let file = trampoline.metadata().ok()?;
    Some(format!("{VERSION} {} {}", file.ino(), file.mtime()))
}

/// Runs a parser in a child, and unpacks its result. Returns `None` if the child cannot be started, hangs, or does not
/// print a whole value.
fn ask_child<T: Pack>(job: ChildCommand<'_>) -> Option<T> {
    packed::read(&output_of(job, PARSING_MAX)?)
}
