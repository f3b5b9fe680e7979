//! The wording of a site's state, which the log and `status` share.

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::check::attempt::Unexpected;
use crate::control::Level;
use crate::safety::ranking::site::SiteState;
use crate::time::Instant;

/// What the log says about a site.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct SiteCondition {
    pub state: SiteState,
    /// Set if the site counts as down although servers answer, because that is not the answer that the check expects.
    pub unexpected: Option<Unexpected>,
}

/// The words that follow "the site is". [`SiteCondition`] explains `unexpected`.
pub fn describe(state: SiteState, unexpected: Option<Unexpected>) -> &'static str {
    match state {
        SiteState::Down if unexpected == Some(Unexpected::Status) => {
            "answering, but no server gives the expected status; fix the site, or change the check"
        }
        SiteState::Down if unexpected.is_some() => {
            "answering, but no server has the expected text; fix the page, or the text in the check"
        }
        SiteState::Unknown => "in an unknown state",
        SiteState::Well => "healthy",
        SiteState::Degraded => "degraded: a server is failing, but others are up",
        SiteState::Overloaded => {
            "overloaded: servers that fail some checks stay published; add capacity, or look for a fault that they \
             share, such as the database"
        }
        SiteState::Down => "down on every server",
        SiteState::Maintenance => "in maintenance on every server",
    }
}

/// Returns the event if the site's condition differs from the `logged` one, which it updates. An unknown state is not
/// logged, and neither is a healthy start. `has_maintenance` says whether any of the site's servers is in maintenance.
pub fn of_change(
    now: Instant,
    app: &str,
    logged: &mut SiteCondition,
    current: SiteCondition,
    has_maintenance: bool,
) -> Option<Event> {
    let SiteCondition { state, unexpected } = current;
    if current == *logged || state == SiteState::Unknown {
        return None;
    }

    let before = logged.state;
    *logged = current;
    let level = match state {
        SiteState::Well if before == SiteState::Unknown => return None,
        SiteState::Down => Level::Error,
        SiteState::Degraded | SiteState::Overloaded => Level::Warn,
        SiteState::Well | SiteState::Maintenance | SiteState::Unknown => Level::Info,
    };

    let mut text = format!("the site {app} is {}", describe(state, unexpected));
    if state == SiteState::Well && has_maintenance {
        text += " on the servers that are not in maintenance";
    }

    let event = Event::new(now, level, LogEvent::SiteState, text);
    Some(event.with("app", app).with("from", before.as_str()).with("to", state.as_str()))
}
