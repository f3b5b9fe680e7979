//! The variables of a handler: `env`, and the file of secrets that `env_file` names.

use super::ReadSecret;
use super::report::Report;
use super::section::Section;
use crate::delivery::inputs::env_file::{self, Variables, check_name};

/// Reads `env`.
pub fn variables(report: &mut Report, section: &Section<'_>) -> Variables {
    let mut variables = Variables::new();
    let members = section.spot("env").and_then(|spot| spot.members(report)).unwrap_or_default();
    for (name, at, spot) in members {
        if let Err(why) = check_name(name) {
            report.problem(at, &spot.path, why);
        }
        match spot.value.text() {
            Some(text) if !text.contains('\0') => variables.push((name.into(), text.into())),
            Some(_) => report.at(&spot, "must not contain a NUL character"),
            None => report.wrong_type(&spot, "a string in double quotes"),
        }
    }
    variables
}

/// Reads the file that `env_file` names.
pub fn secrets(report: &mut Report, section: &Section<'_>, read_secret: ReadSecret<'_>) -> Variables {
    let (Some(path), Some(spot)) = (section.text(report, "env_file"), section.spot("env_file")) else {
        return Variables::new();
    };
    let found = match read_secret(path) {
        Ok(text) => env_file::read(&text),
        Err(why) => {
            report.at(&spot, why);
            return Variables::new();
        }
    };
    found.wrong.into_iter().for_each(|why| report.at(&spot, why));
    found.notes.into_iter().for_each(|why| report.note(spot.value.at, &spot.path, why));
    found.variables
}
