//! The table of handlers in the full form of `status`, and the lines below it with their notes and output.

use core::time::Duration;

use super::lines::{indented, labelled, push_line, push_table, secs};
use crate::control::{Handler, Status, Word};
use crate::delivery::{Phase, Where};
use crate::text::{duration, visible};
use crate::tools::commands::table::{Table, Tone};

/// Appends everything about the handlers, if there are any.
pub fn append(out: &mut String, status: &Status, verbose: bool, colour: bool) {
    if status.handlers.is_empty() {
        return;
    }
    push_table(out, &table(status, verbose), colour);
    for handler in &status.handlers {
        notes(out, handler, verbose);
    }
    if verbose {
        for handler in &status.handlers {
            last_output(out, handler);
        }
    }
}

/// The table with a row for each handler and app.
fn table(status: &Status, verbose: bool) -> Table {
    let mut table = Table::new(if verbose {
        &["HANDLER", "APP", "MODE", "RUNS ON", "PHASE", "LAST RUN HERE"]
    } else {
        &["HANDLER", "APP", "RUNS ON", "PHASE", "LAST OUTPUT"]
    });
    for handler in &status.handlers {
        table.row(&[&handler.name, handler.app.as_deref().unwrap_or("-")]);
        if verbose {
            table.cell(&[&*handler.mode, "/", &handler.place].concat());
        }
        // `place` is the handler's `where` setting. Only with `one` does it need a runner, and otherwise each node runs
        // it.
        let without_runner = if handler.place == Where::One { "nobody" } else { "each" };
        table.cell(handler.runner.as_deref().unwrap_or(without_runner));
        table.toned(phase_text(&handler.phase), Tone::from(&handler.phase));
        if verbose {
            last_run_cell(&mut table, handler);
        } else {
            // `said` is what the handler last said that it changed, or why it fails.
            table.cell(handler.said.as_deref().unwrap_or("-"));
        }
    }
    table
}

/// The name of a handler's phase, as the operator sees it. `StandsBack` means that the handler has failed on this node,
/// which leaves the work to the others.
pub fn phase_text(phase: &Word<Phase>) -> &str {
    if *phase == Phase::StandsBack { "failed here" } else { phase }
}

/// Adds the cell about the handler's last run on this node, such as `ok 5s ago`.
fn last_run_cell(table: &mut Table, handler: &Handler) {
    let Some(run) = &handler.last_run else { return table.cell("never") };
    // A run that has not ended is shown with the time for which it has been running.
    let Some(ended) = run.ended_secs_ago else {
        return table.cell(&["for ", &secs(run.started_secs_ago)].concat());
    };
    let mut when = format!("{} ago", secs(ended));
    if let Some(ms) = run.took_ms {
        when += &format!(", took {}", duration(Duration::from_millis(ms)));
    }
    if run.ok {
        return table.toned(&format!("ok {when}"), Tone::Good);
    }
    let streak = match handler.failures_in_a_row {
        0 | 1 => String::new(),
        times => format!(", {times} in a row"),
    };
    let exit = run.exit.as_deref().unwrap_or("failed");
    table.toned(&format!("{exit} {when}{streak}"), Tone::Bad);
}

/// Appends what the table has no column for: why the handler is waiting, and with `verbose` its last message.
fn notes(out: &mut String, handler: &Handler, verbose: bool) {
    let job = match &handler.app {
        Some(app) => format!("{} for {app}", handler.name),
        None => handler.name.clone(),
    };
    if verbose && let Some(said) = &handler.said {
        labelled(out, "  output", &format!("{job}: {said}"));
    }
    if let Some(waits) = &handler.waits {
        labelled(out, "  note", &format!("{job}: {waits}"));
    }
}

/// Appends the whole output of the handler's last run, if it has printed anything.
fn last_output(out: &mut String, handler: &Handler) {
    let output = handler.last_run.as_ref().and_then(|run| run.output.as_deref()).unwrap_or_default();
    if output.is_empty() {
        return;
    }
    push_line(out, "");
    push_line(out, &[&visible(&handler.name), " printed:"].concat());
    for line in output.lines() {
        indented(out, line);
    }
}
