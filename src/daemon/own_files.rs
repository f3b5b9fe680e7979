//! Opens the daemon's log and state file at start-up.
//!
//! DNS failover must not depend on a disk. So the daemon starts even if the log cannot be opened or a disk hangs. It does
//! not start if another daemon has locked the same state file. An error of type `u8` is the exit code.

use std::path::{Path, PathBuf};

use crate::agent::LogEvent;
use crate::agent::state::Saved;
use crate::config::Config;
use crate::driver::disk::keyfile;
use crate::driver::disk::lock::{self, Lock, StateLock};
use crate::driver::disk::statefile::{LoadedState, StateFile};
use crate::driver::log::{self, Level, logwriter};
use crate::driver::os::console::{complain, fail};
use crate::driver::os::exit;
use crate::driver::parsers::Parsers;
use crate::driver::{Failure, children};

/// Opens the log and locks the state file. A file whose disk hangs is skipped. Once the log is open, this also logs the
/// configuration's warnings.
pub(super) fn open_files(config: &mut Config) -> Result<(StateLock, StateFile), u8> {
    let logs_to_file = config.log.file.is_some();
    // Without a log file there is no disk to test, so `/dev/null` stands in. The first part of each pair below names
    // the kind of file.
    let log_file = Path::new(config.log.file.as_deref().unwrap_or("/dev/null"));
    let path = PathBuf::from(&*config.state);
    let [log_hangs, state_hangs] = children::find_hung_disks([(logwriter::LOG, log_file), ("state", &path)]);
    open_log(config, log_hangs);
    let (lock, state) = match state_hangs {
        true => (StateLock::none(&path), StateFile::hanging(path)),
        false => (lock_state(&path)?, StateFile::new(path)),
    };
    if let Some(warning) = &lock.warning {
        log::warn(LogEvent::Lock, &warning);
        if logs_to_file {
            complain(warning); // the log is usually on the same disk
        }
    }
    for note in &config.notes {
        log::event(Level::Warn, LogEvent::Config, &[("path", &note.path)], &note.text);
    }
    // An interrupted write of the key file may have left a temporary file with keys behind.
    if let Some(path) = &config.agent.keys_file {
        keyfile::remove_temp_file(Path::new(&**path));
    }
    Ok((lock, state))
}

/// Starts logging, even if the log file cannot be opened. Also warns if picored is process 1.
fn open_log(config: &mut Config, log_hangs: bool) {
    if log_hangs {
        // `switch_to` selects the file without touching the disk.
        log::switch_to(&config.log);
        let file = config.log.file.as_deref().unwrap_or_default();
        complain(&format!("log.file {file}: the disk hangs; logging resumes when it responds"));
    } else if let Err(error) = log::init(&config.log) {
        // From here on, each line tries to open the file, and goes to stderr if that fails.
        log::init_unopened(&config.log);
        // Make the running configuration differ from any valid file, by a `max_size` of 0. The next reload then sees a
        // change in `log`, and sets up the log again.
        let file = config.log.file.take().unwrap_or_default();
        config.log.max_size = 0;
        let text = format!("{error}; logging to standard error");
        log::event(Level::Warn, LogEvent::LogFailed, &[("file", &file)], &text);
        complain(&format!("log.file {file}: {error}; nothing is logged there until you fix this"));
    }
    if std::process::id() == 1 {
        let text = "picored is process 1 and does not reap orphaned processes; run it under an init, for \
             example with docker run --init";
        log::warn(LogEvent::NoInit, &text);
    }
}

/// Takes the lock that keeps a second daemon from using the same state file.
fn lock_state(path: &Path) -> Result<StateLock, u8> {
    match lock::lock_state(path).map_err(|text| fail(exit::SYSTEM, &text))? {
        Lock::Locked(lock) => Ok(lock),
        Lock::Held { pid } => {
            let process = pid.map_or(String::new(), |pid| format!(" (process {pid})"));
            let text = format!("another picored{process} runs with the state {}", path.display());
            Err(fail(exit::ALREADY_RUNNING, &text))
        }
    }
}

/// Reads the saved state, and logs why if it cannot be used.
pub(super) fn read_state(state: &mut StateFile, parsers: Parsers) -> Result<Option<Saved>, Failure> {
    // The path exists, but is not a regular file.
    if let Some(text) = state.problem() {
        return Err(Failure { code: exit::CONFIGURATION, text });
    }
    let LoadedState { saved, warnings } = state.read(&|text| parsers.parse_state(text));
    // The warnings are either about a file that could not be read, or about one with damaged content.
    let event = if state.is_unread() { LogEvent::StateUnread } else { LogEvent::StateDamaged };
    for warning in warnings {
        log::warn(event, &warning);
    }
    Ok(saved)
}
