//! The variables of a handler: `env`, and the file of secrets that `env_file` names.

use super::ReadSecret;
use super::report::Report;
use super::schema::handler::{self, Handler};
use super::section::Section;
use crate::delivery::inputs::env_file::{self, Variables, check_name};

/// Reads `env`, and reports invalid names and values.
pub fn variables(report: &mut Report, section: &Section<'_, Handler>) -> Variables {
    let mut variables = Variables::new();
    // `at` is the position of the name in the file, and `spot` is the value with its position.
    for (name, at, spot) in section.field(&handler::ENV).members(report) {
        if let Err(why) = check_name(name) {
            report.problem(at, &spot.path, why);
        }
        if let Some(text) = spot.argument(report) {
            variables.push((name.into(), text.into()));
        }
    }
    variables
}

/// Returns the variables in the file that `env_file` names. `read_secret` reads that file. Its errors and warnings are
/// reported at the key `env_file`.
pub fn secrets(
    report: &mut Report,
    section: &Section<'_, Handler>,
    read_secret: ReadSecret<'_>,
) -> Variables {
    let (Some(path), Some(spot)) =
        (section.get(&handler::ENV_FILE, report), section.spot(&handler::ENV_FILE))
    else {
        return Variables::new();
    };
    // A file that cannot be read is reported, and then treated as empty.
    let text = report.ok(spot, read_secret(path)).unwrap_or_default();
    let found = env_file::read(&text);
    for why in found.wrong {
        report.at(spot, why);
    }
    for why in found.notes {
        report.warn(spot, why);
    }
    found.variables
}
