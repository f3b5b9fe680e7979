//! The form of `status` for a cluster that is too large for tables. It names what is wrong, and counts the rest.
//!
//! Lines that differ only in a name are merged into a *group*, which takes one line. So fifty sites that are down on one
//! server do not fill the screen.

use super::cluster;
use super::handlers::phase_text;
use super::lines::{counted, labelled, or_dash};
use crate::control::Status;
use crate::text::alike;

/// The line of the output at which the list of problems is cut off.
const PROBLEMS_END: usize = 9;
/// The line of the output at which the list of servers is cut off.
const SERVERS_END: usize = 19;

/// Appends the overview. It has no table of overrides or safety rules, because those are among the problems.
pub fn append(out: &mut String, status: &Status) {
    // A single problem is already in the first line.
    if status.problems.len() > 1 {
        list(out, "  !", &problem_groups(status), PROBLEMS_END);
    }
    cluster::append(out, status);
    let sites: Vec<String> =
        status.apps.iter().map(|app| [&app.name, " ", or_dash(&app.site)].concat()).collect();
    labelled(out, "sites", &counted(&sites));
    list(out, "server", &server_groups(status), SERVERS_END);
    footer(out, status);
}

/// Appends the last lines of a status without tables. They count the handlers, and point to `-v`.
pub fn footer(out: &mut String, status: &Status) {
    let phases: Vec<String> = status
        .handlers
        .iter()
        .map(|handler| [&handler.name, " ", phase_text(&handler.phase)].concat())
        .collect();

    labelled(out, "handlers", &counted(&phases));
    labelled(out, "picored", &[&status.version, "; `picored status -v` lists everything"].concat());
}

/// Appends a line for each group. Once `out` has `lines` lines, it ends with "and more".
fn list(out: &mut String, label: &str, groups: &[alike::Group], lines: usize) {
    for group in groups {
        if out.lines().count() >= lines {
            return labelled(out, label, "and more");
        }
        labelled(out, label, &alike::line(group));
    }
}

/// Groups the servers that are in the same state.
fn server_groups(status: &Status) -> Vec<alike::Group> {
    let mut groups = Vec::new();
    for server in &status.servers {
        let mut state =
            format!("{}; {}; {} published", &*server.state, counted(&server.apps), server.published.len());
        if server.obstacle.is_some() {
            state += "; cannot take over: ";
        }
        let obstacle = server.obstacle.as_deref().unwrap_or_default();
        alike::add(&mut groups, &state, &server.node, &[&server.node, ": ", &state, obstacle].concat());
    }
    groups
}

/// Groups the problems that differ only in a name. A group is about many apps on one server, or many servers with one app.
fn problem_groups(status: &Status) -> Vec<alike::Group> {
    let nodes = Vec::from_iter(status.servers.iter().map(|server| &*server.node));
    let mut names = Vec::from_iter(status.apps.iter().map(|app| &*app.name));
    names.extend(status.handlers.iter().map(|handler| &*handler.name));
    // Problems that differ only in one of the `merged` names form a group, unless they name different ones of `kept_apart`.
    // With many apps, "shop is down on par1" and "blog is down on par1" share a line. With few, the servers are merged.
    let (merged, kept_apart) =
        if status.apps.len() > alike::LISTED_MAX { (names, nodes) } else { (nodes, names) };

    let mut groups = Vec::new();
    for problem in &status.problems {
        let first_of = |names: &[&str]| alike::words(problem).into_iter().find(|word| names.contains(word));
        match first_of(&merged) {
            Some(name) => {
                let key = alike::pattern(problem, &merged) + first_of(&kept_apart).unwrap_or_default();
                alike::add(&mut groups, &key, name, problem);
            }
            None => alike::add(&mut groups, problem, "-", problem),
        }
    }
    groups
}
