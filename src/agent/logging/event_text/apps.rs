//! The wording of the events about an app: its state on a server, its alarms, and the addresses that it should have in DNS.

use super::list;
use crate::agent::logging::events::Event;
use crate::agent::logging::names::{EventName, LogEvent};
use crate::agent::logging::transitions::TagChange;
use crate::check::AppState;
use crate::control::Level;
use crate::delivery::{EventKind, Occurrence};
use crate::safety::ranking::Instance;
use crate::safety::{Address, Reason};
use crate::time::Instant;

/// The wording for a server that the deadtime rule has found silent.
pub const SILENT: &str = "the server answers no pings, and nothing answers at its public address";

/// An instance has changed its state, or has its first check result. `forced` is set if an operator has forced the
/// state, and `why` is the summary of the checks, if that is known.
pub fn of_app(now: Instant, event: &Occurrence, forced: bool, change: TagChange, why: Option<&str>) -> Event {
    let app = event.app.as_deref().unwrap_or_default();
    let state = if event.state == AppState::Maint { "in maintenance" } else { event.state.as_str() };
    let mut text = format!("{app} is {state} at {}", event.node);
    if forced {
        text.push_str(", forced");
    }
    if let Some(why) = why {
        text = format!("{text}: {why}");
    }
    if change == TagChange::Learned {
        text.push_str(" (first result)");
    }
    let level = if event.state == AppState::Down { Level::Warn } else { Level::Info };
    Event::new(now, level, event.kind, text)
        .with("app", app)
        .with("node", &event.node)
        .with("addrs", &list(event.addrs.iter()))
}

/// Another node's instance is taken out of DNS, because it is silent or its observers cannot reach it.
pub fn of_fault(now: Instant, app: &str, instance: &Instance) -> Event {
    let node = &instance.node;
    let (kind, text) = match instance.is_silent() {
        true => (EventName::from(LogEvent::AppSilent), format!("{app} is silent at {node}: {SILENT}")),
        false => (
            EventKind::AppUnreachable.into(),
            format!("{app} is up at {node}, but its observers cannot reach it"),
        ),
    };
    Event::warn(now, kind, text).with("app", app).with("node", node)
}

/// One observer cannot reach this node's instance.
pub fn not_reached(now: Instant, app: &str, text: &str) -> Event {
    Event::warn(now, LogEvent::OutsideFailed, format!("{app}: {text}")).with("app", app)
}

/// An alarm about one of this node's apps, or its end.
pub fn of_own_app(now: Instant, kind: EventKind, app: &str, text: &str) -> Event {
    let text = format!("{app}: {text}");
    let event = if kind.is_alarm() { Event::warn(now, kind, text) } else { Event::info(now, kind, text) };
    event.with("app", app)
}

/// The observers cannot reach this node's instance, or they can again. In the first case the state in `event` is
/// `Down`, and `why` describes what they cannot reach.
pub fn of_reachability(now: Instant, event: &Occurrence, why: Option<&str>) -> Event {
    let app = event.app.as_deref().unwrap_or_default();
    let (level, text) = match why.filter(|_| event.state == AppState::Down) {
        Some(why) => (Level::Warn, format!("{app}: {why}")),
        None => (Level::Info, format!("{app} is reachable from outside again")),
    };
    Event::new(now, level, event.kind, text).with("app", app).with("node", &event.node)
}

/// A different safety rule, or none, now restricts the app's desired set.
pub fn of_guard(now: Instant, app: &str, guard: Option<&Reason>) -> Event {
    let Some(reason) = guard else {
        let text = format!("{app}: the published addresses follow the checks again");
        return Event::info(now, LogEvent::GuardOver, text).with("app", app);
    };
    Event::warn(now, LogEvent::Guard, format!("{app}: {reason}")).with("app", app)
}

/// The app's desired set has changed.
pub fn published(now: Instant, app: &str, publish: &[Address]) -> Event {
    let addrs = list(publish.iter().map(|address| &address.addr));
    let text = match publish.len() {
        0 => format!("{app} should have no address"),
        _ => format!("{app} should point to {}", addrs.replace(',', ", ")),
    };
    Event::info(now, LogEvent::Publish, text).with("app", app).with("addrs", &addrs)
}

/// A failed node stays published, because its app still answers.
pub fn still_serves(now: Instant, app: &str, node: &str) -> Event {
    let text = format!(
        "{node} failed, but {app} still answers there and stays published; check picored and the gossip \
         port on {node}"
    );
    Event::warn(now, LogEvent::UnreachableButServing, text).with("app", app).with("node", node)
}
