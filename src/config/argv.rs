//! Reads the command of a handler or a check, such as `["/usr/bin/test", "-f", "/run/ok"]`.

use super::field::Field;
use super::key::PATH_MAX;
use super::report::Report;
use super::setting::Command;

/// Reads an absolute program path and its arguments. Returns `None` if the key is not set, or after reporting an error.
pub fn read(report: &mut Report, field: Field<'_, '_, Command>) -> Option<Vec<Box<str>>> {
    let items = field.spot()?.list(report)?;
    let Some((program, arguments)) = items.split_first() else {
        field.reject(report, "is empty; the first element is the program, the others its arguments");
        return None;
    };
    let mut argv = Vec::with_capacity(items.len());
    if let Some(path) = program.path(report, PATH_MAX as usize) {
        // Note the program, so that the driver can test its file later.
        report.program(program, path);
        argv.push(path.into());
    }
    argv.extend(arguments.iter().filter_map(|item| item.argument(report)).map(Box::from));
    // Record the value for `check-config --show`.
    report.show_list(field.key, &argv);
    // Invalid elements were reported and left out above.
    (argv.len() == items.len()).then_some(argv)
}
