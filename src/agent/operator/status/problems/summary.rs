//! The summary line and the exit code of `status`, which follow the conventions of a Nagios plugin. An example:
//! `PICORED CRITICAL - 2 problems, first: all apps of this node are down`.

use core::cmp::Reverse;

use crate::agent::operator::status::problem::Severity;
use crate::control;

/// Sorts the problems by severity, and sets the exit code and the summary line.
pub(super) fn summarize(status: &mut control::Status, mut problems: Vec<(Severity, String)>) {
    problems.sort_by_key(|&(severity, _)| Reverse(severity));
    let worst = problems.first().map(|&(severity, _)| severity);
    status.code = worst.map_or(0, |severity| severity as u8);
    status.problems = problems.into_iter().map(|(_, text)| text).collect();

    let severity = match worst {
        None => "OK",
        Some(Severity::Degraded) => "WARNING",
        Some(Severity::Critical) => "CRITICAL",
    };
    let what = match status.problems.split_first() {
        None => all_ok_text(status),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{} problems, first: {first}", rest.len() + 1),
    };
    status.summary = format!("PICORED {severity} - {what}");
}

/// What the summary says if there is no problem.
fn all_ok_text(status: &control::Status) -> String {
    let control::MemberCounts { known, alive, suspect, .. } = status.members;
    let apps = match status.apps.len() {
        1 => "1 app".to_owned(),
        n => format!("{n} apps"),
    };
    format!("{}: {} of {known} members alive, {apps}", status.node, alive + suspect)
}
