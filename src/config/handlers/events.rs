//! Reads a handler's `events`, such as `["node-failed", "app-down"]`. The modes `event` and `serf` have different names
//! for their events, and the other modes have none.

use crate::config::file::Spot;
use crate::config::report::Report;
use crate::config::schema::handler::{self, Handler};
use crate::config::section::Section;
use crate::delivery::{EventKind, MemberEvent, Mode};
use crate::encoding::names::Named;

/// The events that a handler has chosen. An empty list selects all events.
#[derive(Default)]
pub struct EventFilter {
    /// The choice of an `event` handler.
    pub events: Vec<EventKind>,
    /// The choice of a `serf` handler.
    pub member_events: Vec<MemberEvent>,
}

/// Reads the event filter of an `event` or `serf` handler.
pub fn read(report: &mut Report, section: &Section<'_, Handler>, mode: Mode) -> EventFilter {
    let mut filter = EventFilter::default();
    let Some(spot) = section.spot(&handler::EVENTS) else { return filter };
    match mode {
        Mode::Serf => filter.member_events = listed_events(report, spot),
        Mode::Event => filter.events = listed_events(report, spot),
        Mode::Sync | Mode::Picored1 | Mode::Fence => {
            report.at(spot, "applies only to handlers with \"mode\": \"event\" or \"serf\"");
        }
    }
    filter
}

/// The events that the list at `spot` names. `E` is the enum of the mode's events. Reports unknown and repeated names,
/// and an empty list.
fn listed_events<E: Named + PartialEq>(report: &mut Report, spot: &Spot<'_>) -> Vec<E> {
    let mut events = Vec::new();
    let items = spot.list(report);
    for spot in items.iter().flatten() {
        // `word` finds the name's position among the enum's names, or reports it. `at` is the variant at that position.
        match spot.word(report, E::NAMES).map(E::at) {
            Some(event) if events.contains(&event) => report.at(spot, "is the same event again; remove it"),
            Some(event) => events.push(event),
            None => {}
        }
    }
    if items.is_some_and(|items| items.is_empty()) {
        report.at(spot, "names no event, so it would never run; leave it out for all events");
    }
    report.show_list(&handler::EVENTS, events.iter().copied().map(E::name));
    events
}
