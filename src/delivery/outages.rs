//! The outages that are going on. They tell an alarm since when it holds, a recovery what has ended, and `remind` what to
//! repeat.

use super::event_kind::Role;
use super::occurrence::{Occurrence, Outage};
use crate::limits::OUTAGES_MAX;

/// The alarms that no recovery has followed yet.
#[derive(Default)]
pub struct Outages(Vec<Occurrence>);

impl Outages {
    /// Returns the event with its outage. `why` is the cause of an alarm, and `at` is when the event happened.
    pub fn track(&mut self, mut event: Occurrence, why: &str, at: u64) -> Occurrence {
        let role @ (Role::Alarm(topic) | Role::Recovery(topic)) = event.kind.role() else { return event };
        let is_same = |it: &Occurrence| {
            it.kind.role() == Role::Alarm(topic) && (&it.node, &it.app) == (&event.node, &event.app)
        };
        let before = self.0.iter().position(is_same).map(|index| self.0.swap_remove(index));
        if role == Role::Recovery(topic) {
            event.outage = before.and_then(|it| it.outage).map(|it| Outage { ended: Some(at), ..it });
            return event;
        }
        let since =
            before.filter(|it| it.kind == event.kind).and_then(|it| it.outage).map_or(at, |it| it.since);
        event.outage = Some(Outage { why: why.into(), since, ..Outage::default() });
        self.add(event.clone());
        event
    }

    pub fn add(&mut self, alarm: Occurrence) {
        if self.0.len() < OUTAGES_MAX {
            self.0.push(alarm);
        }
    }

    /// Drops the outages that have ended without an event.
    pub fn retain(&mut self, goes_on: impl FnMut(&Occurrence) -> bool) {
        self.0.retain(goes_on);
    }

    pub fn iter(&self) -> impl Iterator<Item = &Occurrence> {
        self.0.iter()
    }
}
