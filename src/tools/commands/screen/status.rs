//! Formats the reply to `status`, in one of three forms.
//!
//! A cluster without problems gets the *short form*, with one line for each site. One with problems gets the *full form*,
//! with a table each for servers, apps, overrides and handlers. If those tables would not fit on a screen, it gets the
//! *overview* of `overview.rs` instead. `status -v` always gives the full form, with more details.

use super::lines::{counted, labelled, or_dash, push_line, push_table};
use super::{cluster, handlers, overview, process, tables};
use crate::check::AppState;
use crate::control::{App, Instance, Status};
use crate::membership::State;
use crate::safety::ranking::Verdict;
use crate::text::{alike, columns, visible};
use crate::tools::commands::table::{Table, Tone};

/// The most servers, apps and handlers together that plain `status` lists in tables. With more, it shows the overview.
const ROWS_MAX: usize = 16;
/// The widest list of a site's servers in the short form, in columns. It leaves room for a long name of an app on the
/// same line. A wider list is replaced by the number of servers.
const NAMES_WIDTH_MAX: usize = 30;

/// Formats `status`, with the most urgent information first. The first line is the summary for Nagios.
pub fn status(status: &Status, verbose: bool, colour: bool) -> String {
    let mut out = String::new();
    // The code is 0 if all is healthy, 1 if degraded, and 2 if critical.
    let tone = match status.code {
        0 => Tone::Good,
        1 => Tone::Warning,
        _ => Tone::Bad,
    };
    push_line(&mut out, &tone.paint(&first_line(&status.summary), colour));

    let is_healthy = status.problems.is_empty();
    let rows = status.servers.len() + status.apps.len() + status.handlers.len();
    if !verbose && is_healthy && status.apps.len() <= alike::LISTED_MAX {
        short_form(&mut out, status, colour);
    } else if !verbose && rows > ROWS_MAX {
        overview::append(&mut out, status);
    } else {
        full_form(&mut out, status, verbose, colour);
    }
    out
}

/// Makes the text safe as a plugin's first line. It replaces `|`, which Nagios would read as the start of performance
/// data.
pub fn first_line(text: &str) -> String {
    visible(text).replace('|', "¦")
}

/// Appends the full form: the problems, the tables, and the lines about the cluster and the process.
fn full_form(out: &mut String, status: &Status, verbose: bool, colour: bool) {
    // A single problem is already in the first line.
    if status.problems.len() > 1 {
        for problem in &status.problems {
            labelled(out, "  !", problem);
        }
    }
    tables::servers(out, status, colour);
    tables::apps(out, status, verbose, colour);
    tables::overrides(out, status, colour);
    handlers::append(out, status, verbose, colour);
    cluster::append(out, status);
    if verbose && let Some(counters) = &status.counters {
        process::traffic(out, counters);
    }
    process::append(out, status, verbose);
}

/// Appends the short form for a cluster without problems: one line for each site, and a few for the cluster.
fn short_form(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["APP", "HERE", "SITE", "PUBLISHED"]);
    for app in &status.apps {
        table.cell(&app.name);
        table.word(&app.state);
        table.toned(or_dash(&app.site), Tone::from(&app.site));
        table.cell(&published_text(status, app));
    }
    if !status.apps.is_empty() {
        push_table(out, &table, colour);
    }

    push_line(out, "");
    cluster::node(out, status);
    let checks: Vec<String> = status.apps.iter().map(|app| [&app.name, " ", &app.summary].concat()).collect();
    labelled(out, "checks", &counted(&checks));
    cluster::hand_over(out, status);
    cluster::copies(out, status);
    labelled(out, "servers", &takeover_text(status));
    failed_spares(out, status);
    let witnesses = status.witness.as_ref().map(|count| format!("; {count} witnesses answer"));
    labelled(out, "quorum", &(cluster::quorum_text(status) + &witnesses.unwrap_or_default()));
    overview::footer(out, status);
}

/// Appends a line for each app that is down on some servers. In a cluster without problems, those are spares.
fn failed_spares(out: &mut String, status: &Status) {
    for app in &status.apps {
        let failed = app.instances.iter().filter(|instance| has_failed(instance));
        let names = Vec::from_iter(failed.map(|instance| instance.node.clone()));
        if !names.is_empty() {
            labelled(
                out,
                "spares",
                &format!("{} is down on {}; enough others are healthy", app.name, alike::few(&names)),
            );
        }
    }
}

fn has_failed(instance: &Instance) -> bool {
    let is_down = instance.state == AppState::Down || instance.verdict == Verdict::Unreachable;
    instance.member == State::Dead || (instance.member != State::Left && is_down)
}

/// The cell with the app's published servers. It names them, or counts them if the names might not fit on the line. It
/// also names the servers that are *held out*: they have returned, and wait for their hold to end.
fn published_text(status: &Status, app: &App) -> String {
    let published = status.servers.iter().filter(|server| server.published.contains(&app.name));
    let names: Vec<&str> = published.map(|server| &*server.node).collect();
    let mut text = or_dash(&names.join(", ")).to_owned();
    if columns(&text) > NAMES_WIDTH_MAX {
        text = format!("{} of {} servers", names.len(), app.instances.len());
    }

    let held = app.instances.iter().filter(|instance| instance.held_out);
    let held: Vec<String> = held.map(|instance| instance.node.clone()).collect();
    if held.is_empty() { text } else { format!("{text}; held out: {}", alike::few(&held)) }
}

/// Sums up which servers could take over running the shared handlers, as in `2 can take over, par1 cannot take over`.
fn takeover_text(status: &Status) -> String {
    let mut entries = Vec::new();
    for server in &status.servers {
        let ability = match server.takes_over {
            // `is_retested` says that the server tests those handlers regularly with dry runs.
            Some(true) if server.is_retested => "can take over",
            Some(true) => "can take over (not tested)",
            Some(false) => "cannot take over",
            // There are no such handlers, so the state of the member is shown.
            None if server.is_in_reserve => "in reserve",
            None => &server.state,
        };
        entries.push([&server.node, " ", ability].concat());
    }
    counted(&entries)
}
