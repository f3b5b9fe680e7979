//! Reads the command of a handler or a check, such as `["/usr/bin/test", "-f", "/run/ok"]`.

use super::field::Field;
use super::key::PATH_MAX;
use super::report::Report;
use super::setting::Command;

/// Reads an absolute program path and its arguments. The driver checks the program file later.
pub fn read(report: &mut Report, field: Field<'_, '_, Command>) -> Option<Vec<Box<str>>> {
    let items = field.spot()?.list(report)?;
    let Some((program, arguments)) = items.split_first() else {
        field.reject(report, "is empty; the first element is the program, the others its arguments");
        return None;
    };
    let mut argv = Vec::with_capacity(items.len());
    if let Some(path) = program.path(report, PATH_MAX as usize) {
        report.program(program, path);
        argv.push(path.into());
    }
    argv.extend(arguments.iter().filter_map(|item| item.argument(report)).map(Box::from));
    report.show_list(field.key, &argv);
    (argv.len() == items.len()).then_some(argv)
}
