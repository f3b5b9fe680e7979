//! The wording of a site's state, which the log and `status` share.

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::control::Level;
use crate::safety::ranking::site::SiteState;
use crate::time::Instant;

/// Follows "the site is".
pub fn describe(state: SiteState) -> &'static str {
    match state {
        SiteState::Unknown => "in an unknown state",
        SiteState::Well => "well",
        SiteState::Degraded => "degraded: a server fails, and others serve",
        SiteState::Overloaded => {
            "overloaded: servers that fail some checks stay published; add capacity, or look for a fault that they \
             share, such as the database"
        }
        SiteState::Down => "down on every server",
        SiteState::Maintenance => "in maintenance on every server",
    }
}

/// The event for a change since the `logged` state, which it updates. A healthy start and a time of doubt are no news.
pub fn of_change(
    now: Instant,
    app: &str,
    logged: &mut SiteState,
    state: SiteState,
    has_maintenance: bool,
) -> Option<Event> {
    if state == *logged || state == SiteState::Unknown {
        return None;
    }

    let before = core::mem::replace(logged, state);
    let level = match state {
        SiteState::Well if before == SiteState::Unknown => return None,
        SiteState::Down => Level::Error,
        SiteState::Degraded | SiteState::Overloaded => Level::Warn,
        SiteState::Well | SiteState::Maintenance | SiteState::Unknown => Level::Info,
    };

    let mut text = format!("the site {app} is {}", describe(state));
    if state == SiteState::Well && has_maintenance {
        text += " on the servers that are not in maintenance";
    }

    let event = Event::new(now, level, LogEvent::SiteState, text);
    Some(event.with("app", app).with("from", before.as_str()).with("to", state.as_str()))
}
