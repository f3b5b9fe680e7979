//! Generates files from `src/config/schema` and `src/cli/commands.md`, and tests that the committed copies
//! are current.

mod commands;
mod completions;
mod example;
mod json_schema;
mod manual;
mod patterns;
pub mod settings;
pub mod table;

use std::fs;
use std::process::Command;

use crate::facts::{read, root};

const UPDATE: &str = "UPDATE=1 cargo test --test docs generated";

/// Compares the file with `wanted`. With UPDATE=1, writes the file instead.
fn is_up_to_date(path: &str, wanted: &str) {
    let (found, is_rust) = (read(path), path.ends_with(".rs"));
    if found == wanted || is_rust && without_layout(&found) == without_layout(wanted) {
        return;
    }
    assert!(std::env::var_os("UPDATE").is_some(), "{path} differs from its table; run {UPDATE}");
    fs::write(root().join(path), wanted).expect("the folder can be written to");
    if is_rust {
        let status = Command::new("rustfmt").arg("--edition=2024").arg(root().join(path)).status();
        assert!(status.is_ok_and(|status| status.success()), "rustfmt failed on {path}");
    }
}

/// Removes what rustfmt may change, so that only an update needs it: blanks and commas outside of strings.
fn without_layout(code: &str) -> String {
    let code = code.replace("\\\\", "\\x5c").replace("\\\"", "\\x22");
    let parts = code.split('"').enumerate().map(|(index, part)| match index % 2 {
        0 => part.replace([' ', '\n', ','], ""),
        _ => format!("\"{part}\""),
    });
    parts.collect()
}
