//! Reports three kinds of alarm during a pass. Each has its own state elsewhere, which says when it begins or ends. This
//! file passes that on to the event handlers (`handle_own_state`) and to the log (`emit`).
//!
//! Each of those states returns the start or the end of its alarm once. It `is_news` if it belongs in the log.

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::logging::events::Event;
use crate::time::Instant;

impl Agent {
    /// Reports the apps whose hand-over has failed its test, or whose standby here has not refused a test write.
    pub(super) fn report_hand_over(&mut self, now: Instant) {
        let mut events = Vec::new();
        for own in &mut self.apps {
            for found in [own.hand_over.poll_event(), own.standby.poll_event()].into_iter().flatten() {
                self.delivery.handle_own_state(found.kind, Some(own.name()), found.text);
                if found.is_news {
                    events.push(event_text::of_own_app(now, found.kind, own.name(), found.text));
                }
            }
        }
        for event in events {
            self.emit(event);
        }
    }

    /// Reports that certificates would fail to renew.
    pub(super) fn report_renewals(&mut self, now: Instant) {
        let Some(found) = self.renewals.update(now, &self.identity.node, &self.decisions) else { return };

        let text = self.renewals.text();
        self.delivery.handle_own_state(found.kind, None, &text);
        if found.kind.is_alarm() {
            self.emit(Event::warn(now, found.kind, text));
        }
    }

    /// Reports that the servers' configuration files differ. This waits until the node has settled, because it knows
    /// too few servers just after its start.
    pub(super) fn report_setup(&mut self, now: Instant) {
        if !self.rules.has_settled {
            return;
        }
        let members = Vec::from_iter(self.membership.members());
        let retired = &self.rules.config.retired;
        let found = self.setup_alarm.update(now, &self.identity.node, members.iter().copied(), retired);
        let Some((kind, text)) = found else { return };

        self.delivery.handle_own_state(kind, None, &text);
        if kind.is_alarm() {
            self.emit(Event::warn(now, kind, text));
        }
    }
}
