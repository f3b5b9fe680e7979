//! Why a child was started. When it exits, the driver uses this to pass its result to the right place.

use crate::agent::{AttemptId, HandOverJob, HistoryJob, StandbyJob, UpkeepJob};
use crate::check::attempt::Target;
use crate::delivery::RunId;
use crate::delivery::runs::secrets::Secrets;
use crate::membership::ResolveId;

/// Why a child was started.
pub enum Purpose {
    /// One attempt of a check that needs a process: a script, or an HTTPS request.
    Check {
        id: AttemptId,
        target: Target,
    },
    /// One run of a handler.
    Run {
        id: RunId,
        filter: OutputFilter,
    },
    /// The look-up of a host name in `join`.
    Resolve {
        id: ResolveId,
    },
    Disk(DiskJob),
}

/// Work that may block on a disk, and that a child therefore does for the event loop. Each kind has a deadline, and at
/// most one child at a time.
#[derive(Clone, PartialEq)]
pub enum DiskJob {
    /// Writes the state file.
    WriteState,
    /// Reads the `env_file` of the handler with this name.
    ReadSecrets(Box<str>),
    /// Reads the configuration, for a reload or before a restart.
    ReadConfig,
    /// Writes the file of gossip keys.
    WriteKeys,
    /// Updates the history of uptime, or reads it for a peer.
    History(HistoryJob),
    /// Asks the name servers which records they have, to compare those with the published sets. It reads the
    /// configuration first.
    Audit,
    /// Makes the web server proxy its visitors to another server, or tests that it can.
    HandOver(HandOverJob),
    /// Inspects a site's data, or copies it from the primary.
    Standby(StandbyJob),
    /// Looks for this server's new address, or updates the web server's files.
    Upkeep(UpkeepJob),
}

/// Prepares a handler's output for display.
#[derive(Default)]
pub struct OutputFilter {
    pub(in crate::driver) handler: Box<str>,
    /// The values to mask in the output.
    pub(in crate::driver) secrets: Secrets,
    /// Why the handler's `env_file` could not be read for this run.
    pub(in crate::driver) problem: Option<String>,
}

impl OutputFilter {
    /// Masks the secrets, and appends any problem with their file.
    pub fn output(&self, output: &[u8]) -> Vec<u8> {
        let mut shown = self.secrets.mask(output);
        if let Some(problem) = &self.problem {
            let end = if shown.last().is_none_or(|&byte| byte == b'\n') { "" } else { "\n" };
            shown.extend(format!("{end}picored: {problem}\n").into_bytes());
        }
        shown
    }
}
