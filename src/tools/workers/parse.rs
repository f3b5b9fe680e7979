//! `picored __parse …` parses a file for a daemon that is starting (`driver/parsers.rs`).
//!
//! The parsers thus stay out of the daemon's memory. The result is *packed*: written in a binary form that takes little
//! code to read.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::Path;

use crate::driver::children::{CONFIG, STATE};
use crate::driver::disk::files;
use crate::driver::os::exit;
use crate::encoding::packed;
use crate::migrations;

/// Parses the configuration or the state file, as the first argument says, and prints the packed result. After a
/// failure it prints nothing, and the daemon runs the parser itself.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let output = match args.next().unwrap_or_default().to_str() {
        Some(CONFIG) => config(Path::new(&args.next().unwrap_or_default())),
        Some(STATE) => state(&args.next().unwrap_or_default()),
        _ => None,
    };

    match output {
        Some(output) if io::stdout().write_all(&output).is_ok() => exit::DONE,
        _ => exit::SYSTEM,
    }
}

/// Loads the configuration file at `path`, and packs it.
fn config(path: &Path) -> Option<Vec<u8>> {
    Some(packed::write(&files::load(path).ok()?))
}

/// Parses the state file's text on standard input, and packs it. `length` is the number of bytes that the daemon has
/// sent.
fn state(length: &OsStr) -> Option<Vec<u8>> {
    let text = io::read_to_string(io::stdin()).ok()?;
    // If only a part of the text has arrived, it would look damaged, and the daemon would set a good file aside.
    if *text.len().to_string() != *length {
        return None;
    }

    Some(packed::write(&migrations::state(&text)))
}
