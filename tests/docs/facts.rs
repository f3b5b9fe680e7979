//! Extracts facts from the code for comparison with the documentation.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use picored::cli::syntax::{CommandOption, OPTIONS, WITH_JSON};

use crate::support::skip;

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The shipped code of a folder of `src`, tests left out.
pub fn code(folder: &str) -> String {
    let mut text = String::new();
    let mut folders = vec![root().join("src").join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in
            fs::read_dir(&folder).expect("a folder of src").map(|entry| entry.expect("an entry").path())
        {
            match entry.is_dir() {
                true if entry.ends_with("tests") => {}
                true => folders.push(entry),
                false
                    if entry.ends_with("tests.rs")
                        || entry.extension().is_none_or(|ending| ending != "rs") => {}
                false => {
                    let file = fs::read_to_string(&entry).expect("text");
                    text.push_str(file.split("\n#[cfg(test)]\nmod ").next().unwrap_or(""));
                }
            }
        }
    }
    assert!(text.len() > 10_000, "there is code in {folder}");
    text
}

/// The words of `text` that begin with `prefix`: capitals, digits and `_`.
pub fn variables(text: &str, prefix: &str) -> BTreeSet<String> {
    let is_word = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let words = text.split(|c: char| !is_word(c));
    words.filter(|word| word.starts_with(prefix) && word.len() > prefix.len()).map(str::to_owned).collect()
}

/// The strings in double quotes of a line of code.
pub fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('"').skip(1).step_by(2)
}

/// The numbers behind "Exit codes:" in a command's help.
pub fn exit_codes(help: &str) -> BTreeSet<u8> {
    let (_, codes) = help.split_once("Exit codes: ").expect("every help names its exit codes");
    numbers(codes)
}

pub fn numbers(text: &str) -> BTreeSet<u8> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter_map(|word| word.parse().ok()).collect()
}

/// All options of a command, as they are typed: those of [`OPTIONS`], and `--json` where the command reads.
pub fn options(command: &str) -> Vec<String> {
    let mut all = Vec::new();
    for CommandOption { long, short, .. } in OPTIONS.iter().filter(|option| option.command == command) {
        all.push(format!("--{long}"));
        all.extend(short.map(|short| format!("-{short}")));
    }
    if WITH_JSON.contains(&command) {
        all.push("--json".into());
    }
    all
}

/// Runs the program with `probe` to see whether it is installed. Reports it if not.
pub fn program(name: &str, probe: &[&str], package: &str) -> Option<PathBuf> {
    let mut command = Command::new(name);
    command.args(probe).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if command.status().is_ok_and(|status| status.success()) {
        return Some(name.into());
    }
    skip(&format!("no {name} ({package}) here"));
    None
}

#[test]
fn every_option_is_in_the_help_of_its_command() {
    for help in picored::cli::usage::commands() {
        let said = format!("{} {}", help.arguments, help.text);
        for option in OPTIONS.iter().filter(|option| option.command == help.name) {
            let CommandOption { long, short, .. } = option;
            let short = short.map(|short| format!("-{short}"));
            assert!(
                said.contains(&format!("--{long}")) || short.is_some_and(|short| said.contains(&short)),
                "{}: --{long}",
                help.name
            );
        }
    }
}
