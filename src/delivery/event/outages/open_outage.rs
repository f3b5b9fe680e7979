//! One outage, from the *alarm* that opens it to the *recovery* that closes it.
//!
//! Each pass finds the alarm anew, as if the outage had just begun. This file keeps what must last: the start, and
//! normally the first cause. If an app fails at 12:00 with HTTP 502, and refuses connections from 12:05, its recovery
//! at 12:10 reports ten minutes and HTTP 502. An outage is *planned* if a maintenance explains it. Some causes have a
//! *key*, and a new key is news.

use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, Outage, one_line};
use crate::delivery::inputs::world::{NOT_REACHABLE, ONLY_PICORED_FAILED, World};
use crate::tags::Name;

#[derive(Clone)]
pub(super) struct OpenOutage {
    pub alarm: Occurrence,
    /// A failed member's tag `t.start`, if this node has lacked a quorum during the outage. If the member returns with
    /// the same tag, it was running all the time.
    process_before_cut: Option<Box<str>>,
}

impl OpenOutage {
    pub fn new(alarm: Occurrence) -> Self {
        Self { alarm, process_before_cut: None }
    }

    /// Takes the alarm as this pass has found it. Returns it if it says something new.
    pub fn update(&mut self, world: &World<'_>, mut alarm: Occurrence) -> Option<Occurrence> {
        if alarm.kind == EventKind::NodeFailed && world.lacks_quorum() && self.process_before_cut.is_none() {
            self.process_before_cut = process_of(world, &alarm.node);
        }

        let is_news = !self.alarm.agrees_with(&alarm);
        if is_news || self.takes_cause_of(&alarm) {
            self.carry_over_to(&mut alarm);
            self.alarm = alarm;
        } else {
            self.alarm.incarnation = alarm.incarnation;
            self.alarm.addrs = alarm.addrs;
        }

        if is_news { Some(self.alarm.clone()) } else { None }
    }

    /// Whether the cause in `alarm` replaces the one so far. Normally an outage keeps its first cause.
    fn takes_cause_of(&self, alarm: &Occurrence) -> bool {
        if !alarm.key().is_empty() {
            return true; // For example, more handlers may fail.
        }
        if self.alarm.why() == ONLY_PICORED_FAILED {
            return true; // The web server may fail after its picored.
        }
        // An unreachable server may turn up at another address.
        self.alarm.why() == NOT_REACHABLE && alarm.why() != ONLY_PICORED_FAILED
    }

    /// Copies this outage's start and original cause to its next alarm.
    fn carry_over_to(&self, alarm: &mut Occurrence) {
        // So far the servers have answered, only without the text that the check expects, so visitors may have been served.
        // The new alarm therefore keeps its own start.
        if self.alarm.is_missing_text() && !alarm.is_missing_text() {
            return;
        }

        let is_planned = alarm.is_planned();
        let (Some(old), Some(new)) = (&self.alarm.outage, &mut alarm.outage) else { return };

        // A real failure keeps its start, and its cause is remembered during a maintenance. Without one, the outage was
        // planned so far, and a node that still counts as failed has overstayed its maintenance.
        if let Some(fault) = self.alarm.fault() {
            new.since = old.since;
            if is_planned {
                new.fault = fault.into();
            }
        } else if alarm.kind == EventKind::NodeFailed {
            new.since = old.since;
            new.why = one_line(&format!("not back in time; {}", old.why));
        }
    }

    /// Gives `recovery` the cause and the times of this outage.
    pub fn close(self, world: &World<'_>, mut recovery: Occurrence) -> Occurrence {
        let Self { alarm, process_before_cut } = self;

        if recovery.kind == EventKind::NodeLeft {
            recovery.incarnation = recovery.incarnation.max(alarm.incarnation);
        }
        if recovery.has_subject_of(&alarm) {
            let was_cut =
                process_before_cut.is_some() && process_before_cut == process_of(world, &alarm.node);
            recovery.outage = alarm.ended(world.unix_now).map(|outage| Outage { was_cut, ..outage });
        }
        recovery
    }
}

/// The tag `t.start` of `node`, which identifies its process.
fn process_of(world: &World<'_>, node: &str) -> Option<Box<str>> {
    Some(world.member(node)?.tags().get(Name::Start).unwrap_or_default().into())
}
