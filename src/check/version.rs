//! Reads the file or page that tells which release of a site this server has. Only its hash is kept, which is enough to
//! compare the servers and to find an old copy.
//!
//! A *reading* is one attempt to get that hash. One starts each time the app's first check has passed. So readings need
//! no timer, and the web server is known to be running. The driver runs a reading like a check, under the reserved
//! number `VERSION_READING`.

use core::time::Duration;

use super::attempt::{ExecTarget, Outcome, Target};
use super::{Action, App, VERSION_READING};
use crate::encoding::hash::Fnv;
use crate::time::Instant;

/// The internal command that prints the [`Digest`] of a file: `__version PATH`.
pub const READ_FILE: &str = "__version";
/// The time limit of one reading.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The word before the hash in the text of an outcome.
const LABEL: &str = "version ";

/// What is known about an app's version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reading {
    /// The app has no `version`.
    #[default]
    Unused,
    /// The first reading has not ended yet.
    Pending,
    /// The last reading has failed, or the file was empty.
    Unreadable,
    /// The hash of the file or page.
    Hash(u32),
}

impl Reading {
    /// Takes the hash from the text of an outcome, in which it has eight hexadecimal digits: `version 1a2b3c4d`.
    pub fn of(outcome: &Outcome) -> Self {
        if !outcome.passed() {
            return Self::Unreadable;
        }

        // `picored-https` puts a remark about the certificate before or after the hash.
        let labelled = outcome.text().split_once(LABEL);
        let hash = labelled.and_then(|(_, rest)| u32::from_str_radix(rest.get(..8)?, 16).ok());
        hash.map_or(Self::Unreadable, Self::Hash)
    }
}

/// The readings of one app.
#[derive(Default)]
pub struct VersionReader {
    /// The result of the last reading.
    pub last: Reading,
    running: Option<RunningRead>,
}

#[derive(Clone, Copy)]
struct RunningRead {
    /// When the reading is overdue.
    until: Instant,
    /// Whether a child process does the reading. Its end is reported even after an abort, unlike that of a connection.
    is_child: bool,
}

impl App {
    /// Starts a reading, unless one is under way. If that one is overdue, it is aborted, and the version counts as
    /// unreadable.
    pub(super) fn read_version(&mut self, now: Instant) {
        let Some(target) = self.config.version.clone() else { return };

        match self.version.running {
            None => {
                self.version.running =
                    Some(RunningRead { until: now + TIMEOUT, is_child: target.is_child() });
                self.actions.push_back(Action::Start { check: VERSION_READING, target, timeout: TIMEOUT });
            }
            Some(running) if running.until <= now => {
                self.abort_reading();
                self.version.last = Reading::Unreadable;
            }
            Some(_) => {}
        }
    }

    /// Stops the current reading. A child process still counts as running until the driver reports its end.
    pub(super) fn abort_reading(&mut self) {
        let Some(running) = self.version.running else { return };

        if running.is_child {
            self.actions.push_back(Action::Kill { check: VERSION_READING });
        } else {
            self.actions.push_back(Action::Abort { check: VERSION_READING });
            self.version.running = None;
        }
    }

    /// Records the outcome of a reading, unless a reload has removed the setting `version` meanwhile.
    pub(super) fn handle_version(&mut self, now: Instant, outcome: &Outcome) {
        self.version.running = None;
        if self.config.version.is_some() {
            self.version.last = Reading::of(outcome);
            self.update_findings(now);
        }
    }

    pub fn version(&self) -> Reading {
        self.version.last
    }
}

/// The target that reads a local file. It runs the internal command [`READ_FILE`] in a child process.
pub fn file_target(path: &str) -> Target {
    Target::Exec(Box::new(ExecTarget { argv: vec![READ_FILE.into(), path.into()], warn_ok: false }))
}

/// The hash of a text without its white space. It holds `None` until it has got a byte that is not white space.
#[derive(Default)]
pub struct Digest(Option<Fnv>);

impl Digest {
    pub fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes.iter().filter(|byte| !byte.is_ascii_whitespace()) {
            self.0.get_or_insert_with(Fnv::start).write(&[byte]);
        }
    }

    /// The text for the outcome, which [`Reading::of`] parses. An empty file gives no hash, because it is probably just
    /// being written.
    pub fn text(&self) -> String {
        match &self.0 {
            Some(hasher) => format!("{LABEL}{:08x}", hasher.hash()),
            None => "it is empty".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_found_between_remarks_but_not_in_a_failure() {
        let text = "WARNING: check its renewal. version 0000002a, the certificate expires";
        assert_eq!(Reading::of(&Outcome::Pass(text.into())), Reading::Hash(42));
        assert_eq!(Reading::of(&Outcome::Fail(text.into())), Reading::Unreadable);
    }
}
