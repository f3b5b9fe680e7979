//! The error of a configuration that cannot be loaded, and its text for the operator.

use std::fmt;
use std::path::PathBuf;

use crate::config::Problem;
use crate::encoding::packed::packed;

/// Why the configuration could not be loaded.
#[derive(Debug)]
pub struct LoadError {
    pub path: PathBuf,
    pub kind: LoadErrorKind,
}

#[derive(Debug)]
pub enum LoadErrorKind {
    /// The file cannot be read. The string gives the reason.
    Unreadable(String),
    /// All problems in the file's content.
    Problems(Vec<Problem>),
}

packed! {
    enum LoadErrorKind { Unreadable(why), Problems(problems) }
}

impl LoadError {
    /// Formats the error. `follows`, such as ", not started", is appended to the number of problems.
    pub fn text(&self, follows: &str) -> String {
        let path = self.path.display();
        match &self.kind {
            LoadErrorKind::Unreadable(why) => format!("{path}: {why}"),
            LoadErrorKind::Problems(problems) => {
                // If the list was cut short, its last entry stands for several problems.
                let count: usize = problems.iter().map(|problem| problem.count).sum();
                let plural = if count == 1 { "problem" } else { "problems" };
                let heading = format!("{path}: {count} {plural}{follows}");
                problems.iter().fold(heading, |text, problem| format!("{text}\n{problem}"))
            }
        }
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "picored: {}", self.text(""))
    }
}
