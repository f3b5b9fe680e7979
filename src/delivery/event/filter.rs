//! Which events a handler gets, by its settings `events`, `apps` and `where`.

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::{EventKind, Role};
use crate::delivery::inputs::occurrence::Occurrence;

/// Whether the handler's record must follow `event`. A handler that gets only `app-down` still has to note the recovery,
/// or the next outage would be no change.
pub fn follows(config: &Config, me: &str, event: &Occurrence) -> bool {
    let has_topic =
        config.events.is_empty() || config.events.iter().any(|kind| kind.topic() == event.kind.topic());
    has_topic && has_app(config, event) && (config.place != Place::SelfOnly || *event.node == *me)
}

/// Whether the handler runs for `event`. `closes` says that it replaces an alarm.
pub fn wants(config: &Config, event: &Occurrence, closes: bool) -> bool {
    let is_listed = config.events.is_empty() || config.events.contains(&event.kind);
    match event.kind {
        _ if is_listed && closes && !event.is_alarm() => true,
        // The lists in older files lack these, and an alarm would stay open for ever.
        EventKind::NodeLeft
        | EventKind::AppRemoved
        | EventKind::HandlerRecovered
        | EventKind::WitnessRecovered
            if closes && config.place == Place::OnePerSide =>
        {
            config.events.iter().any(|kind| matches!(kind.role(), Role::Recovery(_)))
        }
        // A new cluster would send a message for every few servers that start.
        EventKind::NodeJoined | EventKind::AppUp if config.group.is_some() && event.outage.is_none() => false,
        _ => is_listed && has_app(config, event),
    }
}

fn has_app(config: &Config, event: &Occurrence) -> bool {
    event.app.as_ref().is_none_or(|app| config.has_app(app))
}
