//! The tables of servers, apps and overrides in the full form of `status`.
//!
//! Each function appends an empty line and one table. An *override* is an operator's `maint` or `app` command that is in
//! effect. An *instance* is one app on one server.

use super::lines::{labelled, or_dash, push_table, secs, state_text};
use crate::control::{NOT_SERVED, Status, by};
use crate::tools::commands::table::{Table, Tone};

/// Appends a row for each server.
pub fn servers(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["SERVER", "STATE", "APPS", "PUBLISHED", "CAN TAKE OVER"]);
    for server in &status.servers {
        table.cell(&server.node);
        table.word(&server.state);
        table.cell(or_dash(&server.apps.join(", ")));
        match &server.published[..] {
            [] => table.cell("no"),
            [_] if server.apps.len() == 1 => table.toned("yes", Tone::Good),
            apps => table.toned(&apps.join(", "), Tone::Good),
        }
        // Whether the server could take over running the shared handlers. `obstacle` says why not, and `takes_over` is
        // `None` if there are no such handlers. `is_retested` says that the server tests them regularly with dry runs.
        match (server.takes_over, &server.obstacle) {
            (_, Some(obstacle)) => table.toned(&["no: ", obstacle].concat(), Tone::Bad),
            (Some(_), None) if server.is_retested => table.toned("yes", Tone::Good),
            (Some(_), None) => table.cell("yes (not tested)"),
            (None, None) if server.is_in_reserve => table.cell("in reserve"),
            (None, None) => table.cell("-"),
        }
    }
    push_table(out, &table, colour);
}

/// Appends a row for each app, and names the safety rules that have changed its addresses. With `verbose`, the
/// tables of instances and checks follow.
pub fn apps(out: &mut String, status: &Status, verbose: bool, colour: bool) {
    if status.apps.is_empty() {
        return;
    }
    let mut table = Table::new(&["APP", "HERE", "FOR", "CHECKS", "SITE", "WANTED ADDRESSES"]);
    for app in &status.apps {
        table.cell(&app.name);
        table.toned(&state_text(&app.state, app.forced), Tone::from(&app.state));
        let age = if app.state == NOT_SERVED { "-".into() } else { secs(app.since_secs) };
        table.row(&[&age, &app.summary]);
        table.toned(or_dash(&app.site), Tone::from(&app.site));
        // `publish` is the desired set, or `None` while that is unknown.
        table.cell(&match app.publish.as_deref() {
            None => "-".into(),
            Some([]) => "nothing".into(),
            Some(addresses) => addresses.join(" "),
        });
    }
    push_table(out, &table, colour);
    for app in &status.apps {
        if let Some(guard) = &app.guard {
            labelled(out, "  safety", &[&app.name, ": ", guard].concat());
        }
    }
    if verbose {
        instances(out, status, colour);
        checks(out, status, colour);
    }
}

/// Appends a row for each app on each server.
fn instances(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["APP", "NODE", "MEMBER", "STATE", "VERDICT", "WANTED", "ADDRESSES"]);
    for app in &status.apps {
        for instance in &app.instances {
            let mut state = state_text(&instance.state, instance.forced);
            if let Some(strain) = &instance.strain {
                state = [&state, " (", strain, ")"].concat();
            }
            // The other node on which an operator has ordered this maintenance.
            if let Some(by) = &instance.withdrawn_by {
                state = [&state, " (maint by ", by, ")"].concat();
            }
            table.row(&[&app.name, &instance.node]);
            table.word(&instance.member);
            table.toned(&state, Tone::from(&instance.state));
            table.row(&[if instance.verdict.is_empty() { "-" } else { &instance.verdict }]);
            // `published` says whether the instance is in the desired set.
            table.row(&[if instance.published { "yes" } else { "no" }, &instance.addrs.join(" ")]);
        }
    }
    push_table(out, &table, colour);
}

/// Appends a row for each of this server's checks.
fn checks(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["APP", "CHECK", "STATE", "IN A ROW", "LAST", "AGE"]);
    for app in &status.apps {
        for check in &app.checks {
            let streak = match (check.passes, check.fails) {
                (0, 0) => "-".to_owned(),
                (0, fails) => format!("{fails} failed"),
                (passes, _) => format!("{passes} passed"),
            };
            let age = check.last_secs_ago.map_or("-".into(), secs);
            table.row(&[&app.name, &check.target]);
            table.word(&check.state);
            table.row(&[&streak, check.last.as_deref().unwrap_or("-"), &age]);
        }
    }
    push_table(out, &table, colour);
}

/// Appends a row for each override, if there are any.
pub fn overrides(out: &mut String, status: &Status, colour: bool) {
    let mut table = Table::new(&["OVERRIDE", "NODE", "STATE", "ENDS IN", "SET BY", "REASON"]);
    for entry in &status.overrides {
        let set_by = [by::name(&entry.by).unwrap_or("-"), ", ", &secs(entry.since_secs), " ago"].concat();
        table.row(&[entry.app.as_deref().unwrap_or("all apps"), &entry.node]);
        table.word(&entry.state);
        // The override of a turn whose command has failed does not end by itself.
        let ends_in = match entry.for_secs {
            Some(left) if !entry.failed => secs(left),
            _ => "never".into(),
        };
        table.row(&[&ends_in, &set_by, &entry.reason]);
    }
    if !status.overrides.is_empty() {
        push_table(out, &table, colour);
    }
}
