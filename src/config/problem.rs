//! An error or a warning about the configuration file, as the operator sees it:
//! `12:17 apps.web.checks[0].inteval: unknown key; did you mean "interval"?`

use core::fmt;

/// An error or a warning about the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The line in the file, counting from 1. It is 0 if the problem has no position.
    pub line: usize,
    pub column: usize,
    /// The path of the key, such as `apps.web.checks[0].interval`.
    pub path: String,
    /// The message, such as `unknown key; did you mean "interval"?`.
    pub text: String,
    /// How many problems this entry stands for. It is 1, except for the entry "and N more" that ends a list which was
    /// too long.
    pub count: usize,
}

impl Problem {
    /// A problem without a position in the file.
    pub fn unplaced(path: &str, text: String) -> Self {
        Self::placed((0, 0), path, text)
    }

    pub(super) fn placed((line, column): (usize, usize), path: &str, text: String) -> Self {
        Self { line, column, path: path.into(), text, count: 1 }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("  ")?;
        if self.line > 0 {
            write!(f, "{}:{} ", self.line, self.column)?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.text)
    }
}
