//! The sentences of `status` that have several variants or optional parts. `problem_text.rs` calls these.

use core::fmt;
use core::time::Duration;

use super::phrases::{first_few, optional};
use super::problem::HandlerFault;
use crate::agent::outputs::fingerprint::{HashedPart, SettingDifference};
use crate::check::AppState;
use crate::control::{self, target_text};
use crate::membership::JoinEntry;
use crate::text::duration;

/// Says that some `join` entries were not reached, with the errors of the first few.
pub(super) fn not_joined(f: &mut fmt::Formatter<'_>, entries: &[JoinEntry<'_>]) -> fmt::Result {
    let error_of =
        |entry: &JoinEntry<'_>| Some(format!("{}: {}", target_text(entry.target), entry.error?.text));
    let why = first_few(entries.iter().filter_map(error_of).collect(), "; ");
    f.write_str("some configured servers have not been reached since picored started")?;
    if why.is_empty() { Ok(()) } else { write!(f, " ({why})") }
}

/// Describes a failed turn, a maintenance, or an app that is forced up. Apps that are forced down are reported as down.
pub(super) fn of_override(f: &mut fmt::Formatter<'_>, entry: &control::Override) -> fmt::Result {
    let what = entry.app.as_deref().unwrap_or("all apps");
    if entry.failed {
        return write!(
            f,
            "{what} at {}: its turn has failed: {}; release again, or run `picored maint off`",
            entry.node, entry.reason
        );
    }

    let state = if entry.state == AppState::Maint { "in maintenance" } else { "forced up (checks ignored)" };
    write!(f, "{what} at {}: {state}", entry.node)?;
    optional(f, " for another ", entry.for_secs.map(|secs| duration(Duration::from_secs(secs))).as_deref())?;
    optional(f, ", set by ", control::by::name(&entry.by))?;
    optional(f, ": ", Some(&*entry.reason).filter(|reason| !reason.is_empty()))
}

/// Describes a handler's fault.
pub(super) fn of_handler(
    f: &mut fmt::Formatter<'_>,
    handler: &control::Handler,
    fault: HandlerFault,
) -> fmt::Result {
    // The cause of a failure: what the handler has printed about it, or else how its last run has exited.
    let exit = handler.last_run.as_ref().and_then(|run| run.exit.as_deref());
    let exit = handler.said.as_deref().or(exit).unwrap_or("no exit");
    let times = handler.failures_in_a_row;
    write!(f, "handler {}", handler.name)?;
    optional(f, " for ", handler.app.as_deref())?;
    match fault {
        HandlerFault::GaveUp => {
            write!(f, " gave up here: {exit}; fix the cause (`picored status -v`), then run `picored reload`")
        }
        HandlerFault::Failing => write!(f, " failed {times} times in a row: {exit}; picored keeps retrying"),
        HandlerFault::Postponed => optional(f, " is ", handler.waits.as_deref()),
        HandlerFault::Stuck => f.write_str(" is stuck and cannot be killed"),
        HandlerFault::Failed if times == 1 => write!(f, " failed once: {exit}"),
        HandlerFault::Failed => write!(f, " failed {times} times in a row: {exit}"),
        HandlerFault::Differs { age } => write!(
            f,
            ": for {}, {} has published different addresses than this node would; compare the configuration and \
             `picored why` on both",
            duration(age),
            handler.runner.as_deref().unwrap_or("another server")
        ),
    }
}

/// Says which nodes have other settings than the node `other`, and which settings those may be.
pub(super) fn of_difference(f: &mut fmt::Formatter<'_>, difference: &SettingDifference<'_>) -> fmt::Result {
    let SettingDifference { part, name, nodes, other } = difference;
    // The nodes compare only a hash of each part, so the text lists all settings that go into it.
    let (kind, what) = match part {
        HashedPart::Handler => ("handler", "program, mode or apps"),
        HashedPart::DnsNames => ("handler", "DNS_NAME, DNS_ZONE or DNS_TYPES"),
        HashedPart::Policy => {
            ("app", "min_up, all_down, verify, hold_up, outside, publish_max, prefer, standby or copy")
        }
    };
    let nodes = first_few(nodes.iter().map(ToString::to_string).collect(), ", ");
    write!(f, "the {kind} {name} is configured differently on {nodes} than on {other} ({what})")
}
