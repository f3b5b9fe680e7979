//! Which events a handler gets, by its settings `events`, `apps` and `where`.
//!
//! An *alarm* begins an outage, and a *recovery* closes it. A handler *wants* the events that it runs for. It *follows*
//! more than those: both the alarms and the recoveries of each *topic* that it subscribes to. Followed events are noted in
//! its log of sent events even if they cause no run.

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::{EventKind, Role};
use crate::delivery::inputs::occurrence::Occurrence;

/// A handler with `"quorum": "off"` that lists any recovery in `events` gets these too. The lists in older configurations
/// lack them, so some alarms would never be closed.
const IMPLIED_RECOVERIES: [EventKind; 4] =
    [EventKind::NodeLeft, EventKind::AppRemoved, EventKind::HandlerRecovered, EventKind::WitnessRecovered];

/// Whether the handler's log must follow `event`. A handler that gets only `app-down` still has to note the recovery,
/// or the next outage would be no change.
pub fn follows(config: &Config, me: &str, event: &Occurrence) -> bool {
    let topic = event.kind.topic();
    let has_topic = EventKind::ALL.iter().any(|&kind| kind.topic() == topic && subscribes_to(config, kind));
    let has_node = config.place != Place::SelfOnly || *event.node == *me;

    has_topic && has_node && has_app(config, event)
}

/// Whether the handler runs for an event that closes no alarm.
pub fn wants(config: &Config, event: &Occurrence) -> bool {
    // A new cluster would send a message for every few servers that start.
    let is_first_start =
        matches!(event.kind, EventKind::NodeJoined | EventKind::AppUp) && event.outage.is_none();
    if is_first_start && config.group.is_some() {
        return false;
    }
    subscribes_to(config, event.kind) && has_app(config, event)
}

/// Whether the handler runs for an event that closes an alarm. It may no longer have the app.
pub fn wants_recovery(config: &Config, kind: EventKind) -> bool {
    let lists_a_recovery = config.events.iter().any(|listed| matches!(listed.role(), Role::Recovery(_)));
    let is_implied =
        config.place == Place::OnePerSide && lists_a_recovery && IMPLIED_RECOVERIES.contains(&kind);

    is_implied || subscribes_to(config, kind)
}

fn subscribes_to(config: &Config, kind: EventKind) -> bool {
    if config.events.contains(&kind) {
        return true;
    }

    let is_grouped = config.group.is_some();
    // An empty `events` means all ordinary events. Those meant for people are only added for a handler that seems to write
    // to people: one with `group`, or with `"quorum": "off"`.
    match implied_by(kind) {
        None => config.events.is_empty(),
        Some(_) if config.events.is_empty() => is_grouped || config.place == Place::OnePerSide,
        Some(listed) => is_grouped && config.events.contains(&listed),
    }
}

/// For an event that is meant for people, the older event that implies it. A handler with `group` that lists the older
/// one gets both. A script that acts on events may predate the newer one, and must not get it without asking.
fn implied_by(kind: EventKind) -> Option<EventKind> {
    match kind {
        EventKind::SiteDown
        | EventKind::SiteOverloaded
        | EventKind::HandOverFailing
        | EventKind::StandbyWritable
        | EventKind::DataCopyFailing
        | EventKind::WritesLost
        | EventKind::PrimaryFailing => Some(EventKind::AppDown),
        EventKind::SiteRecovered
        | EventKind::HandOverRecovered
        | EventKind::StandbyRecovered
        | EventKind::DataCopyRecovered
        | EventKind::WritesRecovered
        | EventKind::PrimaryRecovered => Some(EventKind::AppUp),
        EventKind::PacketLoss
        | EventKind::DiskFailing
        | EventKind::SetupDiffers
        | EventKind::RenewalFailing => Some(EventKind::NodeFailed),
        EventKind::PacketLossOver
        | EventKind::DiskRecovered
        | EventKind::SetupRecovered
        | EventKind::RenewalRecovered => Some(EventKind::NodeJoined),
        _ => None,
    }
}

fn has_app(config: &Config, event: &Occurrence) -> bool {
    event.app.as_ref().is_none_or(|app| config.has_app(app))
}
