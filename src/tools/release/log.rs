//! The files that keep the output and the result of each `maint run`.
//!
//! The *worker*, the process that takes the turn, writes them. The *viewer*, which the operator has started, reads and
//! shows them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::driver::os::clock;
use crate::text::rfc3339;

/// The worker's variable with the path of its log.
pub const LOG_PATH: &str = "PICORED_TURN_LOG";
/// The start of each log's file name.
const PREFIX: &str = "maint-run-";
/// How many logs are kept in a folder.
const FILES_MAX: usize = 20;

/// One log file, as the viewer has created it.
pub struct TurnLog {
    pub path: PathBuf,
    /// The handle that becomes the worker's standard output or standard error.
    pub writer: File,
    /// The viewer's handle on the same file. It starts after the heading with the command line.
    pub reader: File,
}

impl TurnLog {
    /// Creates the log in the first of the `folders` where that succeeds. A full disk must not prevent the turn,
    /// because the command may be the one that frees space. `command` goes into the heading.
    pub fn create(folders: &[&Path], extension: &str, command: &[String]) -> io::Result<Self> {
        let time = rfc3339(clock::unix_now()).replace(':', "");
        let name = format!("{PREFIX}{time}-{}.{extension}", std::process::id());

        let mut result = Err(io::ErrorKind::NotFound.into());
        for folder in folders {
            result = Self::create_at(folder.join(&name), command);
            remove_oldest(folder);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    fn create_at(path: PathBuf, command: &[String]) -> io::Result<Self> {
        let mut writer = OpenOptions::new().append(true).create_new(true).mode(0o600).open(&path)?;
        writeln!(writer, "$ {}", command.join(" "))?;

        let mut reader = File::open(&path)?;
        reader.seek(SeekFrom::End(0))?;
        Ok(Self { path, writer, reader })
    }
}

/// Deletes all but the newest [`FILES_MAX`] logs. Their names sort by time.
fn remove_oldest(folder: &Path) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| name.starts_with(PREFIX));
    names.sort_unstable();

    for name in names.iter().rev().skip(FILES_MAX) {
        let _ = fs::remove_file(folder.join(name));
    }
}

/// Whether standard error goes elsewhere than standard output, as in a cron line with `>/dev/null`. Each then gets its
/// own log. Otherwise both share one, which keeps their lines in order.
pub fn has_separate_errors() -> bool {
    let identity = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
    rustix::fs::fstat(io::stdout()).map(identity) != rustix::fs::fstat(io::stderr()).map(identity)
}
