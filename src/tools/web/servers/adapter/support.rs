//! Small functions that the code for nginx, Apache and Caddy shares.

use std::process::Command;

use crate::tools::host::program;
use crate::tools::web::facts::flaw::Flaw;

/// Takes a table of flaws, each with whether the configuration has it, and returns those that it has.
pub fn present_flaws(table: impl IntoIterator<Item = (Flaw, bool)>) -> Vec<Flaw> {
    table.into_iter().filter(|(_, is_present)| *is_present).map(|(flaw, _)| flaw).collect()
}

/// Runs a program of the host, and returns all that it has printed: as `Ok` if it has succeeded, and otherwise as `Err`.
pub fn run(words: &[&str]) -> Result<String, String> {
    program::all_output(Command::new(words[0]).args(&words[1..]).current_dir("/"), "")
}

/// The first three numbers in a text.
pub fn version_in(text: &str) -> Vec<u32> {
    text.split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .take(3)
        .collect()
}

/// Whether the word is a header's name that needs no quotes in a configuration.
pub fn is_header_name(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}
