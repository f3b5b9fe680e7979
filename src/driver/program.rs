//! Finds the program's own file, and restarts the process in place.

use std::env;
use std::ffi::CString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

use super::log;
use crate::agent::LogEvent;

/// The link to the running program. It works even if the file was replaced or removed.
const RUNNING: &str = "/proc/self/exe";

/// The program that a restart executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// The running program, even if its file was replaced.
    Running,
    /// The file that is now at [`path`]. Only `picored restart` asks for this.
    OnDisk,
}

/// Returns the path that this program was started by. Links are not resolved, because an upgrade may repoint them.
/// Call this at start-up, before the file can be replaced.
pub fn path() -> PathBuf {
    let named = PathBuf::from(env::args_os().next().unwrap_or_default());
    let found = match named.components().count() {
        // An absolute path is taken as it is, even if an upgrade has put another program there. After a restart the
        // path is always absolute, because `replace` passes it on as the first argument.
        _ if named.is_absolute() => Some(named),
        // A bare name was found through `PATH`.
        1 => env::var_os("PATH").and_then(|folders| {
            env::split_paths(&folders).map(|folder| folder.join(&named)).find(|path| is_running_program(path))
        }),
        // A relative path, such as `./picored`.
        _ => Some(named).filter(|path| path.is_file()),
    };
    let found = found.and_then(|path| std::path::absolute(path).ok());
    found.or_else(|| env::current_exe().ok().filter(|path| path.exists())).unwrap_or_else(|| RUNNING.into())
}

/// Sets the name that `ps` and `pgrep` see. A process that was started through [`RUNNING`] would be called "exe".
pub fn name_process(path: &Path) {
    if let Some(name) = path.file_name().and_then(|name| CString::new(name.as_encoded_bytes()).ok()) {
        let _ = rustix::thread::set_name(&name);
    }
}

/// Whether the file at `path` is the program that this process runs.
fn is_running_program(path: &Path) -> bool {
    let file = |path: &Path| path.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()));
    // Without /proc there is nothing to compare with, so any existing file counts.
    file(path).is_some_and(|found| file(Path::new(RUNNING)).is_none_or(|running| found == running))
}

/// Replaces this process with `program`, with the same arguments. `path` is the result of [`path`]. All descriptors but
/// the standard ones are closed. If the file on disk cannot be executed, the running program starts again. Returns only
/// if that fails too.
pub fn replace(program: Program, path: &Path) -> io::Error {
    // Without /proc, the file on disk is the only choice.
    if program == Program::Running && Path::new(RUNNING).exists() {
        return exec(Path::new(RUNNING), path);
    }
    let error = exec(path, path);
    // The failed exec has reset SIGPIPE to its default, so logging to a pipe without a reader would kill the process.
    // Catch the signal, and keep the handler for good.
    core::mem::forget(Signals::new([Signal::PIPE.as_raw()]));
    let text = format!("{}: {error}; restarting the current version instead", path.display());
    log::error(LogEvent::RestartFailed, &text);
    log::finish();
    exec(Path::new(RUNNING), path)
}

/// Executes `program` with `called` as its first argument, by which it will find its own file.
fn exec(program: &Path, called: &Path) -> io::Error {
    Command::new(program).arg0(called).args(env::args_os().skip(1)).exec()
}
