//! Which events a handler gets, by its settings `events`, `apps` and `where`.
//!
//! An *alarm* begins an outage, and a *recovery* closes it. An alarm and its recoveries form a *topic*, as `app-down`
//! and `app-up` do. A handler *wants* the events that it runs for. It *follows* all events of a topic if it wants any
//! of them. Followed events are noted in its log of sent events even if they cause no run.
//!
//! A handler with the setting `group` collects events into messages for people. `Place::OnePerSide` is a handler with
//! `"quorum": "off"`, which usually sends alerts too.

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::{EventKind, Role};
use crate::delivery::inputs::occurrence::Occurrence;

/// A handler with `"quorum": "off"` that lists any recovery in `events` also gets these recoveries. Older configuration
/// files do not list them, and some of their alarms would otherwise never be closed.
const IMPLIED_RECOVERIES: [EventKind; 4] =
    [EventKind::NodeLeft, EventKind::AppRemoved, EventKind::HandlerRecovered, EventKind::WitnessRecovered];

/// Whether the handler follows `event`. `me` is this node's name.
///
/// A handler that wants only `app-down` still has to note `app-up` in its log. Otherwise the next `app-down` would look
/// like the one that was already sent.
pub fn follows(config: &Config, me: &str, event: &Occurrence) -> bool {
    let topic = event.kind.topic();
    let has_topic = EventKind::ALL.iter().any(|&kind| kind.topic() == topic && subscribes_to(config, kind));
    let has_node = config.place != Place::SelfOnly || *event.node == *me;

    has_topic && has_node && has_app(config, event)
}

/// Whether the handler runs for an event that closes no alarm.
pub fn wants(config: &Config, event: &Occurrence) -> bool {
    // A node or an app that comes up without an earlier outage is not reported to people. Otherwise setting up a
    // cluster would cause a series of messages.
    let is_first_start =
        matches!(event.kind, EventKind::NodeJoined | EventKind::AppUp) && event.outage.is_none();
    if is_first_start && config.group.is_some() {
        return false;
    }
    subscribes_to(config, event.kind) && has_app(config, event)
}

/// Whether the handler runs for an event that closes an alarm. The handler's `apps` are not checked, because an alarm
/// must be closed even if a reload has taken its app off that list.
pub fn wants_recovery(config: &Config, kind: EventKind) -> bool {
    let lists_a_recovery = config.events.iter().any(|listed| matches!(listed.role(), Role::Recovery(_)));
    let is_implied =
        config.place == Place::OnePerSide && lists_a_recovery && IMPLIED_RECOVERIES.contains(&kind);

    is_implied || subscribes_to(config, kind)
}

/// Whether the handler's `events` include this kind, by name or by implication.
fn subscribes_to(config: &Config, kind: EventKind) -> bool {
    if config.events.contains(&kind) {
        return true;
    }

    let is_grouped = config.group.is_some();
    // The kind is not listed by name. There are ordinary kinds, and kinds that are meant for people (see `implied_by`).
    match implied_by(kind) {
        // An empty `events` includes every ordinary kind.
        None => config.events.is_empty(),
        // It includes a kind for people only if the handler seems to write to people.
        Some(_) if config.events.is_empty() => is_grouped || config.place == Place::OnePerSide,
        // With `group`, listing an ordinary kind also includes the kinds that it implies.
        Some(listed) => {
            // The events about spares stand in for those about apps and about nodes, so either implies them.
            let also = match kind {
                EventKind::SparesLow => EventKind::NodeFailed,
                EventKind::SparesRecovered => EventKind::NodeJoined,
                _ => listed,
            };
            is_grouped && (config.events.contains(&listed) || config.events.contains(&also))
        }
    }
}

/// For a kind of event that is meant for people, returns the ordinary kind that implies it. Returns `None` for an
/// ordinary kind.
///
/// For example, a handler with `group` that lists `app-down` also gets `site-down`. A script without `group` does not,
/// because it may have been written before `site-down` existed.
fn implied_by(kind: EventKind) -> Option<EventKind> {
    match kind {
        EventKind::SiteDown
        | EventKind::SiteOverloaded
        | EventKind::SparesLow
        | EventKind::HandOverFailing
        | EventKind::StandbyWritable
        | EventKind::DataCopyFailing
        | EventKind::WritesLost
        | EventKind::PrimaryFailing => Some(EventKind::AppDown),
        EventKind::SiteRecovered
        | EventKind::SparesRecovered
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

/// Whether the event is about one of the handler's apps, or about no app at all.
fn has_app(config: &Config, event: &Occurrence) -> bool {
    event.app.as_ref().is_none_or(|app| config.has_app(app))
}
