//! `picored __store …`: reads and writes files for the daemon.
//!
//! The first argument names the task, and [`run`] lists them. If it names none, the task is to write the state file.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::process::parent_id;
use std::path::PathBuf;

use rustix::process::Signal;

use super::history;
use crate::config::keys;
use crate::driver::children::{KEYS, READ, SECRETS, TRY};
use crate::driver::disk::paths::HISTORY;
use crate::driver::disk::statefile::StateFile;
use crate::driver::disk::{files, keyfile, lock};
use crate::driver::log::logfile::{LogFile, is_pipe};
use crate::driver::log::logwriter::{self, LOG};
use crate::driver::os::console::print;
use crate::driver::parsers::{NewConfig, build_of};
use crate::driver::tasks::control::{SOCKET, remove_file};
use crate::encoding::packed;
use crate::limits::{CONFIG_FILE_MAX, STATE_FILE_MAX};

/// Performs a file operation for the daemon, whose event loop must not block on a disk. Returns the exit code.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    // Do not receive the terminal's signals.
    let _ = rustix::process::setsid();
    // Finish the write even if a shutdown signals all processes at once. Catching XFSZ turns a file size
    // limit into an ordinary write error.
    let ends = [Signal::TERM, Signal::INT, Signal::HUP, Signal::XFSZ].map(Signal::as_raw);
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(ends));
    let first = args.next().unwrap_or_default();
    match first.to_str() {
        // Write the daemon's log.
        Some(LOG) => logwriter::run(args),
        // Remove the control socket's file.
        Some(SOCKET) => remove_file(args),
        Some(TRY) => try_file(args),
        Some(READ) => return read(args),
        // Read one file of secrets.
        Some(SECRETS) => {
            let path = args.next().unwrap_or_default();
            return print_bytes(&packed::write(&files::read_secret(&path.to_string_lossy())));
        }
        // Write the history of uptime, or answer a peer's request for it.
        Some(HISTORY) => return history::run(args),
        Some(KEYS) => return write_keys(args),
        _ => return store_state([first].into_iter().chain(args)),
    }
    0
}

/// Opens a file as the daemon will, to find out whether that blocks. The arguments are `log FILE` or `state FILE`.
fn try_file(mut args: impl Iterator<Item = OsString>) {
    let (what, path) = (args.next(), PathBuf::from(args.next().unwrap_or_default()));
    match what {
        // A log that is a pipe is not tried, because closing it again would end the program that reads from it.
        Some(what) if what == LOG && is_pipe(&path) => {}
        // The second argument is the log's size limit, which does not matter here.
        Some(what) if what == LOG => drop(LogFile::open(&path, u64::MAX)),
        _ => lock::try_file(&path),
    }
}

/// Loads the configuration for a reload. The arguments are its path, the path of the log that the daemon has open, the
/// path of picored's program, and a text that identifies the daemon's build.
///
/// If the program is still that build, this prints the parsed configuration in a binary (*packed*) form. After an
/// upgrade, the running daemon might misread that form. It then gets nothing.
fn read(mut args: impl Iterator<Item = OsString>) -> u8 {
    let mut word = || args.next().unwrap_or_default();
    let (path, open_log) = (PathBuf::from(word()), word());
    let (program, daemon_build) = (PathBuf::from(word()), word());
    if build_of(&program).is_none_or(|build| *build != *daemon_build) {
        return 0;
    }

    // If the configuration names another log file, `try_log` tests that it can be opened.
    let loaded = files::load(&path).map(|config| NewConfig::try_log(config, &open_log.to_string_lossy()));
    print_bytes(&packed::write(&loaded.map_err(|error| error.kind)))
}

/// Prints the bytes, and returns the exit code.
fn print_bytes(bytes: &[u8]) -> u8 {
    u8::from(io::stdout().write_all(bytes).is_err())
}

/// Writes the file of gossip keys that the argument names. Standard input has the new keys, a NUL, and the keys that
/// the daemon expects to be in the file now.
fn write_keys(mut args: impl Iterator<Item = OsString>) -> u8 {
    let mut text = String::new();
    let _ = io::stdin().take(CONFIG_FILE_MAX as u64).read_to_string(&mut text);
    let Some((keys, known)) = text.split_once('\0') else { return 1 };
    // `parse_file` rejects an empty list, so its error is taken to mean no keys.
    let ring = |text| keys::parse_file(text).unwrap_or_default();
    let path = PathBuf::from(args.next().unwrap_or_default());
    report_write(keyfile::write(&path, &ring(keys), &ring(known)))
}

/// Prints the warning or error of a write and returns the exit code.
fn report_write(written: Result<Option<String>, String>) -> u8 {
    let (message, code) = match written {
        Ok(warning) => (warning.unwrap_or_default(), 0),
        Err(why) => (why, 1),
    };
    if !message.is_empty() {
        print(&(message + "\n"));
    }
    code
}

/// Writes the state on standard input to its file. The arguments are `DAEMON LENGTH UNREAD PATH`. `DAEMON` is the
/// daemon's process ID, and `LENGTH` the state's length in bytes. `UNREAD` is `true` if the daemon could not read the
/// old file, which must then not be overwritten.
fn store_state(mut args: impl Iterator<Item = OsString>) -> u8 {
    // Die with the daemon, so that this process cannot overwrite its successor's state.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let mut word = || args.next().unwrap_or_default();
    // The daemon may have died before the call above.
    if *parent_id().to_string() != *word() {
        return 1;
    }
    let (length, unread, path) = (word(), word() == "true", word());
    let mut text = String::new();
    let _ = io::stdin().take(STATE_FILE_MAX as u64 + 1).read_to_string(&mut text);
    // Keep the old state if the input is incomplete.
    if *text.len().to_string() != *length.to_string_lossy() {
        return 1;
    }
    report_write(StateFile::found(path.into(), unread).write(&text))
}
