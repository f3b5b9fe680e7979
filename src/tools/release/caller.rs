//! The worker's caller: whether it is still there, and what it has asked for in environment variables.
//!
//! `maint run` is two processes. The operator or a script starts the *viewer*, which only shows the log. The viewer starts
//! the *worker*, which takes the turn and runs the command. The *caller* is the viewer together with whoever has started
//! it.

use core::time::Duration;
use std::env;
use std::io;

use super::turn::Caller;
use crate::driver::os::clock;
use crate::time::Instant;
use crate::tools::visit::PublishedFolder;

/// The viewer's process ID. A process that has this variable is the worker.
pub const VIEWER: &str = "PICORED_TURN_VIEWER";
/// Set if the caller keeps writing to standard input as a *heartbeat*, as `scripts/deploy` does. Without one, a cut
/// connection shows only when sshd notices it, which may take hours.
pub const HEARTBEAT: &str = "PICORED_TURN_HEARTBEAT";
/// The number of the release that the command installs. `scripts/deploy` sets it.
pub const RELEASE: &str = "PICORED_TURN_RELEASE";
/// The site's folder of releases, in which the command points the link `current` to another release. `deploy --publish`
/// sets it.
pub const FOLDER: &str = "PICORED_TURN_FOLDER";
/// A shell command that goes back to the previous release. `deploy --publish` sets it.
pub const UNDO: &str = "PICORED_TURN_UNDO";
/// Set if the release must fail when visitors can download a private file.
pub const PRIVATE: &str = "PICORED_TURN_PRIVATE";
/// A caller whose heartbeat has stopped for this long counts as gone.
const HEARTBEAT_GAP_MAX: Duration = Duration::from_secs(20);

/// The worker's means of telling whether its caller is still there.
pub struct CallerWatch {
    /// The viewer's process ID. The viewer has ended once it is no longer this process's parent.
    viewer: u32,
    /// When the last heartbeat came. `None` if the caller sends none.
    last_beat: Option<Instant>,
}

impl CallerWatch {
    /// Starts to watch the caller. Returns `None` if this process is not the worker.
    pub fn in_worker() -> Option<Self> {
        let viewer = env::var(VIEWER).ok()?.parse().ok()?;
        Some(Self { viewer, last_beat: env::var_os(HEARTBEAT).map(|_| clock::now()) })
    }

    /// Says whether the caller is still there. It is `Present` if a heartbeat has come since the last call, or if it
    /// sends none.
    pub fn look(&mut self, now: Instant) -> Caller {
        if std::os::unix::process::parent_id() != self.viewer {
            return Caller::Gone;
        }
        let Some(last_beat) = &mut self.last_beat else { return Caller::Present };

        if discard_input() {
            *last_beat = now;
            return Caller::Present;
        }
        if now.since(*last_beat) < HEARTBEAT_GAP_MAX { Caller::NoHeartbeat } else { Caller::Gone }
    }
}

/// The value of [`RELEASE`], unless it is missing or 0.
pub fn release_number() -> Option<u64> {
    env::var(RELEASE).ok()?.parse().ok().filter(|number| *number > 0)
}

/// The value of [`FOLDER`].
pub fn switched_folder() -> Option<PublishedFolder> {
    env::var_os(FOLDER).map(|root| PublishedFolder(root.into()))
}

/// Whether [`PRIVATE`] is set.
pub fn tests_private_files() -> bool {
    env::var_os(PRIVATE).is_some()
}

/// The arguments that run [`UNDO`] in a shell, if it is set.
pub fn undo_command() -> Option<Vec<String>> {
    env::var(UNDO).ok().map(|line| vec!["sh".into(), "-c".into(), line])
}

/// Discards waiting input, and returns whether there was any. Standard input is shared with a shell, and so must not be
/// made non-blocking. Instead this asks first whether input is waiting.
fn discard_input() -> bool {
    let has_input = rustix::io::ioctl_fionread(io::stdin()).is_ok_and(|waiting| waiting > 0);
    has_input && rustix::io::read(io::stdin(), &mut [0; 4096]).is_ok()
}
