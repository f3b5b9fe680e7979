//! Reads a handler's *place*: whether one node of the cluster runs it, all nodes, or each node for its own apps.
//!
//! The place comes from `where` and `quorum`. For example, `"where": "one"` with `"quorum": "off"` gives
//! [`Place::OnePerSide`], so that both sides of a split cluster send alerts.

use crate::config::report::Report;
use crate::config::schema::handler::{self, Handler};
use crate::config::schema::safety::Quorum;
use crate::config::section::Section;
use crate::delivery::{EventKind, Mode, Place, Where};

/// Reads `where` and `quorum`, which say which node runs the handler, and whether that takes a quorum.
pub fn read(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Place {
    let place = read_where(report, section, mode);
    // `quorum` only has an effect for an `event` or `serf` handler that runs on one node.
    let is_quorum_off = section.get(&handler::QUORUM, report) == Quorum::Off;
    if !matches!(mode, Mode::Event | Mode::Serf) {
        let text = "applies only to \"mode\": \"event\" or \"serf\"; other handlers follow \"safety.quorum\"";
        section.field(&handler::QUORUM).reject(report, text);
    } else if place != Place::One {
        let text = "has no effect: each node runs this handler itself, with or without a quorum";
        section.field(&handler::QUORUM).warn(report, text);
    } else if is_quorum_off {
        // Without a quorum, each side of a split cluster has its own runner.
        return Place::OnePerSide;
    }
    place
}

/// Reads `where`, and refuses the values that the mode does not allow.
fn read_where(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> Place {
    match (section.get(&handler::WHERE, report), mode) {
        (Where::One | Where::All, Mode::Fence) => {
            let text = "must be \"self\" for mode \"fence\", because each server refuses its own visitors; remove it";
            section.field(&handler::WHERE).reject(report, text);
            Place::SelfOnly
        }
        (Where::SelfOnly, Mode::Sync) => {
            let text = "\"self\" is not possible for mode \"sync\", which covers the addresses of all nodes; \
                 use \"one\" or \"all\"";
            section.field(&handler::WHERE).reject(report, text);
            Place::One
        }
        (Where::SelfOnly, _) => Place::SelfOnly,
        (Where::All, _) => Place::All,
        (Where::One, _) => Place::One,
    }
}

/// Warns about a handler that would send no alert when one of two servers dies. That happens if it runs on one node and
/// needs a quorum, as it does by default. An operator who has set `quorum` has made that choice, and gets no warning.
pub fn warn_of_lost_alerts(
    report: &mut Report,
    section: &Section<'_, Handler>,
    place: Place,
    events: &[EventKind],
) {
    if place == Place::One && !section.is_set(&handler::QUORUM) && is_mute_without_quorum(events) {
        let text = "is not set, so if one of two servers dies, the other sends no alert; set \"off\" if this \
             handler only notifies people, or \"auto\" if it changes something, such as a floating IP";
        report.note(section.at, &section.field(&handler::QUORUM).path(), text);
    }
}

/// Whether a handler with these `events` asks for failures, but would get nothing when one of two servers dies. The
/// surviving node has no quorum, so it sends neither `node-failed` nor `app-down`. It only sends `no-quorum`, which
/// this handler does not list.
fn is_mute_without_quorum(events: &[EventKind]) -> bool {
    let has = |kind| events.contains(&kind);
    (has(EventKind::NodeFailed) || has(EventKind::AppDown)) && !has(EventKind::NoQuorum)
}
