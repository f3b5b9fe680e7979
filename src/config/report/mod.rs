//! Collects errors and warnings while the configuration is read, so that the operator sees all of them at once.
//!
//! A *problem* is an error, and a *note* is a warning. A [`Spot`] is a value with its path and position in the file.
//!
//! `wording` has the messages for common mistakes, and `listing` prepares the final list. `effective` collects the values
//! that `check-config --show` prints.

mod effective;
mod listing;
mod wording;

use serde_json::{Map, Value};

use super::Config;
use super::file::Spot;
use super::problem::Problem;
pub use listing::fold;
use listing::{listed, placed};
pub use wording::{join, quoted};

/// The most problems that are listed. Further ones are only counted, to keep the output readable.
const PROBLEMS_MAX: usize = 100;

/// The errors, warnings and effective values so far. Positions are byte offsets until [`Report::finish`] converts them.
#[derive(Default)]
pub struct Report {
    problems: Vec<ProblemAtOffset>,
    /// The error that the file exceeds a limit on its size, such as the number of apps. If it is set, no other problem
    /// is reported.
    refusal: Option<ProblemAtOffset>,
    notes: Vec<ProblemAtOffset>,
    /// The programs that the file names, for the driver to check. These are no problems: the type is reused for its
    /// position, and each `text` is a program's path.
    pub programs: Vec<ProblemAtOffset>,
    /// The effective values of the object that is being read. Only `check-config --show` collects them.
    pub shown: Option<Map<String, Value>>,
}

/// An error or a warning whose position is still a byte offset.
#[derive(PartialEq)]
pub struct ProblemAtOffset {
    at: usize,
    path: String,
    text: String,
}

impl Report {
    /// Reports an error about this value.
    pub fn at(&mut self, spot: &Spot<'_>, text: impl Into<String>) {
        self.problem(spot.value.at, &spot.path, text);
    }

    /// Reports an error at a byte offset.
    pub fn problem(&mut self, at: usize, path: &str, text: impl Into<String>) {
        self.problems.push(ProblemAtOffset { at, path: path.into(), text: text.into() });
    }

    /// Returns the parsed value, or reports the error.
    pub fn ok<T>(&mut self, spot: &Spot<'_>, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.at(spot, why)).ok()
    }

    /// Reports a warning about this value.
    pub fn warn(&mut self, spot: &Spot<'_>, text: impl Into<String>) {
        self.note(spot.value.at, &spot.path, text);
    }

    /// Reports a warning at a byte offset.
    pub fn note(&mut self, at: usize, path: &str, text: impl Into<String>) {
        self.notes.push(ProblemAtOffset { at, path: path.into(), text: text.into() });
    }

    /// Reports that the file is too large. Only the first such problem is shown, because all others may follow from it.
    pub fn refuse(&mut self, at: usize, path: &str, text: String) {
        self.refusal.get_or_insert(ProblemAtOffset { at, path: path.into(), text });
    }

    /// Notes a program that the file names, so that the driver can check it later and report a flaw at this place.
    pub fn program(&mut self, spot: &Spot<'_>, program: &str) {
        self.programs.push(ProblemAtOffset {
            at: spot.value.at,
            path: spot.path.clone(),
            text: program.into(),
        });
    }

    /// Adds the problems and notes of `other` that are new.
    pub fn merge(&mut self, other: Self) {
        self.refusal = self.refusal.take().or(other.refusal);
        for (ours, mut theirs) in [(&mut self.problems, other.problems), (&mut self.notes, other.notes)] {
            theirs.retain(|found| !ours.contains(found));
            ours.append(&mut theirs);
        }
    }

    pub fn problem_count(&self) -> usize {
        self.problems.len()
    }

    /// Whether further problems would not be listed.
    pub fn is_full(&self) -> bool {
        self.refusal.is_some() || self.problems.len() >= PROBLEMS_MAX
    }

    /// Whether there is no error. Warnings do not count.
    pub fn is_good(&self) -> bool {
        self.problems.is_empty() && self.refusal.is_none()
    }

    /// Ends the reading of the file `text`. If there are errors, returns them in the order of the file. Otherwise
    /// returns `config`, with the warnings and the programs added.
    pub fn finish(self, text: &str, config: Config) -> Result<Config, Vec<Problem>> {
        if let Some(refusal) = self.refusal {
            return Err(listed(vec![refusal], text));
        }
        if !self.problems.is_empty() {
            return Err(listed(self.problems, text));
        }
        Ok(Config { notes: listed(self.notes, text), programs: placed(self.programs, text), ..config })
    }
}
