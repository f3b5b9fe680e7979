//! One outage, from the *alarm* that opens it to the *recovery* that closes it.
//!
//! Each pass finds the alarm anew, as if the outage had just begun. This file keeps what must last: the start, and
//! normally the first cause. If an app fails at 12:00 with HTTP 502, and refuses connections from 12:05, its recovery
//! at 12:10 reports ten minutes and HTTP 502. An outage is *planned* if a maintenance explains it. Some causes have a
//! *key* that identifies them, such as the names of the failing handlers. When the key changes, the alarm is sent
//! again.

use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, Outage, one_line};
use crate::delivery::inputs::world::{NOT_REACHABLE, ONLY_PICORED_FAILED, World};
use crate::tags::Name;

#[derive(Clone)]
pub(super) struct OpenOutage {
    pub alarm: Occurrence,
    /// The tag `t.start` of a failed member, which identifies its process. It is only noted if this node lacks a quorum
    /// during the outage, and so may itself be cut off. If the member returns with the same tag, it was running all the
    /// time.
    process_before_cut: Option<Box<str>>,
}

impl OpenOutage {
    pub fn new(alarm: Occurrence) -> Self {
        Self { alarm, process_before_cut: None }
    }

    /// Takes the alarm as this pass has found it. Returns it if it has to be sent again, for example because its kind
    /// or its key has changed.
    pub fn update(&mut self, world: &World<'_>, mut alarm: Occurrence) -> Option<Occurrence> {
        if alarm.kind == EventKind::NodeFailed && world.lacks_quorum() && self.process_before_cut.is_none() {
            self.process_before_cut = process_of(world, &alarm.node);
        }

        let is_news = !self.alarm.agrees_with(&alarm);
        if is_news || self.takes_cause_of(&alarm) {
            self.carry_over_to(&mut alarm);
            self.alarm = alarm;
        } else {
            // The stored alarm stays, with the member's current addresses and incarnation (its version number in
            // gossip).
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
        // A server that was not reachable may get a more exact cause, such as that its address has changed.
        self.alarm.why() == NOT_REACHABLE && alarm.why() != ONLY_PICORED_FAILED
    }

    /// Copies this outage's start and original cause to its next alarm.
    fn carry_over_to(&self, alarm: &mut Occurrence) {
        // Until now the site's servers answered, though not as the check expects, so visitors may have
        // been served. The real outage begins with the new alarm, which therefore keeps its own start.
        if self.alarm.unexpected().is_some() && alarm.unexpected().is_none() {
            return;
        }

        let is_planned = alarm.is_planned();
        let (Some(old), Some(new)) = (&self.alarm.outage, &mut alarm.outage) else { return };

        // `fault` is the cause of a real failure, as opposed to a maintenance. Such an outage keeps its start. If the
        // operator now sets a maintenance, the cause is stored, so that the recovery can still name it.
        if let Some(fault) = self.alarm.fault() {
            new.since = old.since;
            if is_planned {
                new.fault = fault.into();
            }
        } else if alarm.kind == EventKind::NodeFailed {
            // The outage was planned so far. The maintenance has ended, and the node is still failed.
            new.since = old.since;
            new.why = one_line(&format!("not back in time; {}", old.why));
        }
    }

    /// Gives `recovery` the cause and the times of this outage.
    pub fn close(self, world: &World<'_>, mut recovery: Occurrence) -> Occurrence {
        let Self { alarm, process_before_cut } = self;

        // The event about a forgotten member has the incarnation 0. It must not look older than the alarm that it ends.
        if recovery.kind == EventKind::NodeLeft {
            recovery.incarnation = recovery.incarnation.max(alarm.incarnation);
        }
        // `node-left` also closes the outages of the node's apps, but it only reports the outage of the node itself.
        if recovery.has_subject_of(&alarm) {
            // The member has the same process as before, so this node was only cut off from it.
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
