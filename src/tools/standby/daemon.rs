//! Asks this server's daemon about one app. The daemon alone knows the roles, and keeps the serials.

use std::path::Path;

use crate::control::{CopyStep, Done, Member, Members, Request, Role};
use crate::text::shortened;
use crate::tools::commands::client::{Reply, reply_to};

/// A request has room for this much, even if each byte must be escaped.
const TEXT_MAX: usize = 512;

#[derive(Clone, Copy)]
pub struct Daemon<'a> {
    pub socket: &'a Path,
    pub app: &'a str,
}

impl Daemon<'_> {
    pub fn role(self) -> Result<Role, String> {
        self.send(CopyStep::Ask, "", 0, 0)?.parse().map_err(|failure| failure.text)
    }

    pub fn members(self) -> Result<Vec<Member>, String> {
        let reply = reply_to(self.socket, &Request::Members).and_then(|reply| reply.parse::<Members>());
        reply.map(|reply| reply.members).map_err(|failure| failure.text)
    }

    /// Returns the term and the serial of the copy.
    pub fn export(self, standby: &str, term: u64, serial: u64) -> Result<(u64, u64), String> {
        let message = self.message(CopyStep::Export, standby, term, serial)?;
        let numbers =
            message.split_once(' ').and_then(|(term, serial)| term.parse().ok().zip(serial.parse().ok()));
        numbers.ok_or(NOT_SAVED.into())
    }

    /// Fails unless the state file has the step.
    pub fn step(self, step: CopyStep, term: u64, number: u64) -> Result<(), String> {
        if self.message(step, "", term, number)?.is_empty() { Ok(()) } else { Err(NOT_SAVED.into()) }
    }

    /// For the steps that a full disk must not stop.
    pub fn report(self, step: CopyStep, text: &str) -> Result<(), String> {
        self.message(step, text, 0, 0).map(drop)
    }

    /// Reports a complete copy whose data is so old, and what this server would still lack as the primary.
    pub fn report_copy(self, age_secs: u64, lacks: &[String]) -> Result<(), String> {
        match lacks {
            [] => self.step(CopyStep::Done, 0, age_secs),
            // The daemon of version 0.9 knows only failures.
            [first, ..] => self
                .message(CopyStep::Lacks, first, 0, age_secs)
                .map(drop)
                .or_else(|_| self.report_age(age_secs, first)),
        }
    }

    pub fn report_age(self, secs: u64, fault: &str) -> Result<(), String> {
        self.message(CopyStep::Done, fault, 0, secs).map(drop)
    }

    fn message(self, step: CopyStep, text: &str, term: u64, number: u64) -> Result<String, String> {
        let done: Done = self.send(step, text, term, number)?.parse().map_err(|failure| failure.text)?;
        Ok(done.message)
    }

    fn send(self, step: CopyStep, text: &str, term: u64, number: u64) -> Result<Reply, String> {
        let text = Some(shortened(text, TEXT_MAX).into());
        let request =
            Request::Copy { app: self.app.into(), step, text, term: Some(term), number: Some(number) };
        reply_to(self.socket, &request).map_err(|failure| failure.text)
    }
}

const NOT_SAVED: &str = "picored cannot save its state; is the disk full?";
