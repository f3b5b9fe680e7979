//! Standard output and standard error. A function that returns a number returns the exit code.

use std::io::{self, IsTerminal, Write};

use super::exit;

/// Prints `text` to standard output. Returns `exit::DONE`, or the exit code for a failed write.
pub fn print(text: &str) -> u8 {
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_or_else(|error| write_failed(&error), |()| exit::DONE)
}

/// Prints `text` and returns `code`, or else the exit code for the failed write.
pub fn print_then(text: &str, code: u8) -> u8 {
    match print(text) {
        exit::DONE => code,
        failed => failed,
    }
}

/// Whether to use colour: standard output is a terminal, and NO_COLOR is not set (no-color.org).
pub fn has_colour() -> bool {
    io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Returns the exit code for a failed write. A closed pipe, as with `| head`, is not an error.
pub fn write_failed(error: &io::Error) -> u8 {
    if error.kind() == io::ErrorKind::BrokenPipe {
        return exit::DONE;
    }
    fail(exit::SYSTEM, &format!("cannot write: {}", without_number(error)))
}

/// Prints an error message to standard error.
pub fn complain(text: &str) {
    let _ = writeln!(io::stderr(), "picored: {text}");
}

/// Prints an error message, and returns `code`.
pub fn fail(code: u8, text: &str) -> u8 {
    complain(text);
    code
}

/// Prints the text of an `Ok` to standard output. For an `Err`, prints its message to standard error and returns
/// `code`.
pub fn print_or_fail(result: Result<String, String>, code: u8) -> u8 {
    result.map_or_else(|error| fail(code, &error), |text| print(&text))
}

/// Formats an error without Rust's "(os error 2)".
pub fn without_number(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}
