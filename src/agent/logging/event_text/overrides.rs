//! The wording of the events about overrides: the states that an operator forces with `app`, and the maintenance of `maint`.
//! `own` is this node's name, and `by` the operator's.

use core::time::Duration;

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::agent::overrides::Override;
use crate::check::AppState;
use crate::control::Level;
use crate::text::duration;
use crate::time::Instant;

/// An operator has run `picored app`. `to` is `up`, `down` or `auto`, and `until` says for how long.
pub fn forced(now: Instant, app: &str, to: &str, until: Option<Duration>, by: &str) -> Event {
    let operator = operator(by);
    let text = match (to, until) {
        ("auto", _) => format!("{app} follows its checks again, set by {operator}"),
        (_, Some(time)) => format!("{app} is forced {to} for {}, set by {operator}", duration(time)),
        (_, None) => format!("{app} is forced {to} until further notice, set by {operator}"),
    };
    Event::info(now, LogEvent::AppForced, text).with("app", app).with("to", to).with("by", by)
}

/// A maintenance has begun.
pub fn maint_on(now: Instant, entry: &Override, own: &str) -> Event {
    let node = entry.node.as_deref().unwrap_or(own);
    // A failed turn stays until it is repaired, so its duration is not shown.
    let time = entry
        .until
        .filter(|_| !entry.has_failed())
        .map_or(String::new(), |(_, time)| format!(" for {}", duration(time)));
    let reason = if entry.reason.is_empty() { String::new() } else { format!(": {}", entry.reason) };
    let what = apps_of(node, entry.app.as_deref());
    let text = format!("{what} in maintenance{time}, set by {}{reason}", operator(&entry.by));
    about_apps(Event::info(now, LogEvent::Maint, text), node, entry.app.as_deref()).with("by", &entry.by)
}

pub fn maint_off(now: Instant, node: &str, app: Option<&str>, by: &str) -> Event {
    let text = format!("{} no longer in maintenance, ended by {}", apps_of(node, app), operator(by));
    about_apps(Event::info(now, LogEvent::MaintOver, text), node, app).with("by", by)
}

/// The maintenance of a turn has ended, for the reason `why`.
pub fn turn_over(now: Instant, entry: &Override, own: &str, why: &str) -> Event {
    let text = format!("{} no longer in maintenance: {why}", apps_of(own, entry.app.as_deref()));
    about_apps(Event::info(now, LogEvent::MaintOver, text), own, entry.app.as_deref())
}

pub fn override_expired(now: Instant, entry: &Override, own: &str) -> Event {
    override_over(now, Level::Info, entry, own, "the time has expired")
}

/// An override was dropped because this node no longer serves its app.
pub fn override_dropped(now: Instant, entry: &Override, own: &str) -> Event {
    override_over(now, Level::Warn, entry, own, "this node does not serve the app any more")
}

/// An override has ended without an operator's command.
fn override_over(now: Instant, level: Level, entry: &Override, own: &str, why: &str) -> Event {
    let (kind, state) = match entry.state {
        AppState::Maint => (LogEvent::MaintOver, "in maintenance"),
        AppState::Up => (LogEvent::AppForced, "forced up"),
        _ => (LogEvent::AppForced, "forced down"),
    };
    let (node, app) = (entry.node.as_deref().unwrap_or(own), entry.app.as_deref());
    let text = format!("{} no longer {state}: {why}", apps_of(node, app));
    about_apps(Event::new(now, level, kind, text), node, app)
}

/// Adds the fields `node` and `app`. `*` stands for all apps.
fn about_apps(event: Event, node: &str, app: Option<&str>) -> Event {
    event.with("node", node).with("app", app.unwrap_or("*"))
}

/// The beginning of a sentence: `web at par1 is`, `all apps of par1 are`.
pub fn apps_of(node: &str, app: Option<&str>) -> String {
    match app {
        Some(app) => format!("{app} at {node} is"),
        None => format!("all apps of {node} are"),
    }
}

fn operator(by: &str) -> &str {
    if by.is_empty() { "an operator" } else { by }
}
