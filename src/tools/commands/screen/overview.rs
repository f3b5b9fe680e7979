//! The form of `status` for a cluster that is too large for tables. It names what is wrong, and counts the rest.
//!
//! Lines that differ only in a name are merged into a *group*, which takes one line. So fifty sites that are down on one
//! server do not fill the screen.

use super::cluster;
use super::handlers::phase_text;
use super::lines::{counted, labelled, or_dash};
use crate::control::Status;
use crate::text::alike;

/// The list of problems is cut off once the whole output has this many lines.
const PROBLEMS_END: usize = 9;
/// The list of servers is cut off once the whole output has this many lines.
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

/// Appends a line for each group. Once `out` has `lines_max` lines, it writes "and more" and stops.
fn list(out: &mut String, label: &str, groups: &[alike::Group], lines_max: usize) {
    for group in groups {
        if out.lines().count() >= lines_max {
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
        // `obstacle` says why the server could not run the shared handlers. `state` is the group's key, so the reason
        // itself is added only to the text: servers with different reasons still share a line.
        if server.obstacle.is_some() {
            state += "; cannot take over: ";
        }
        let obstacle = server.obstacle.as_deref().unwrap_or_default();
        alike::add(&mut groups, &state, &server.node, &[&server.node, ": ", &state, obstacle].concat());
    }
    groups
}

/// Groups the problems that differ only in a name. A group is either about many apps on one server, or about one app on
/// many servers.
fn problem_groups(status: &Status) -> Vec<alike::Group> {
    let nodes = Vec::from_iter(status.servers.iter().map(|server| &*server.node));
    let mut apps_and_handlers = Vec::from_iter(status.apps.iter().map(|app| &*app.name));
    apps_and_handlers.extend(status.handlers.iter().map(|handler| &*handler.name));
    // With many apps, the apps are merged and the servers kept apart: "shop is down on par1" and "blog is down on par1"
    // share a line. With few apps it is the other way round: "shop is down on par1" shares a line with "shop is down on
    // fra1".
    let (merged, kept_apart) = if status.apps.len() > alike::LISTED_MAX {
        (apps_and_handlers, nodes)
    } else {
        (nodes, apps_and_handlers)
    };

    let mut groups = Vec::new();
    for problem in &status.problems {
        let first_of = |names: &[&str]| alike::words(problem).into_iter().find(|word| names.contains(word));
        match first_of(&merged) {
            Some(name) => {
                // The key is the problem's wording without the merged names, followed by the name that keeps groups
                // apart.
                let key = alike::pattern(problem, &merged) + first_of(&kept_apart).unwrap_or_default();
                alike::add(&mut groups, &key, name, problem);
            }
            // A problem without a name to merge is its own key, and "-" stands for the name.
            None => alike::add(&mut groups, problem, "-", problem),
        }
    }
    groups
}
