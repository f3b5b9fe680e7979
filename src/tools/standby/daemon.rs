//! Asks this server's daemon about one app. The daemon alone knows the roles, and keeps the serials.

use std::path::Path;

use crate::control::copy::{CopyStep, Exported};
use crate::control::{Done, Member, Members, Request, Role};
use crate::tools::client::{Reply, reply_to};

/// A client of this server's control socket, for the requests about one app.
#[derive(Clone, Copy)]
pub struct DaemonClient<'a> {
    pub socket: &'a Path,
    pub app: &'a str,
}

impl DaemonClient<'_> {
    /// Asks for the app's roles: which server is the primary, and what this server is.
    pub fn role(self) -> Result<Role, String> {
        self.send(CopyStep::Ask)?.parse().map_err(|failure| failure.text)
    }

    pub fn members(self) -> Result<Vec<Member>, String> {
        let reply = reply_to(self.socket, &Request::Members).and_then(|reply| reply.parse::<Members>());
        reply.map(|reply| reply.members).map_err(|failure| failure.text)
    }

    /// Asks the primary's daemon for the term and serial of a new copy. `term` and `serial` are those of the data that
    /// the `standby` has now.
    pub fn export(self, standby: &str, term: u64, serial: u64) -> Result<Exported, String> {
        let message = self.message(CopyStep::Export { standby, term, serial })?;
        Exported::from_message(&message).ok_or(NOT_SAVED.into())
    }

    /// Reports a step, and fails unless the daemon has saved it in the state file.
    pub fn report_durably(self, step: CopyStep<'_>) -> Result<(), String> {
        // The reply has a message only if the daemon could not save the step.
        if self.message(step)?.is_empty() { Ok(()) } else { Err(NOT_SAVED.into()) }
    }

    /// Reports a step that a full disk must not stop. It succeeds even if the daemon cannot write the state file.
    pub fn report(self, step: CopyStep<'_>) -> Result<(), String> {
        self.message(step).map(drop)
    }

    /// Reports a complete copy, with the age of its data. `lacks` lists what this server would still be missing if it
    /// became the primary. Only the first entry is reported.
    pub fn report_copy(self, age_secs: u64, lacks: &[String]) -> Result<(), String> {
        match lacks {
            [] => self.report_durably(CopyStep::Done { age_secs, fault: None }),
            [lack, ..] => self.report(CopyStep::Lacks { age_secs, lack }),
        }
    }

    /// Sends a step, and returns the message of the reply.
    fn message(self, step: CopyStep<'_>) -> Result<String, String> {
        let done: Done = self.send(step)?.parse().map_err(|failure| failure.text)?;
        Ok(done.message)
    }

    fn send(self, step: CopyStep<'_>) -> Result<Reply, String> {
        reply_to(self.socket, &step.to_request(self.app)).map_err(|failure| failure.text)
    }
}

const NOT_SAVED: &str = "picored cannot save its state; is the disk full?";
