//! Two reasons not to send an event although the alert log does not have it.
//!
//! First, the event may be out of date. Each event has its member's *incarnation*, a counter in gossip that a node
//! raises when it announces a change or refutes its failure. If fra1 has reported `app-up` for par1 at incarnation 8,
//! and this node still sees `app-down` at 7, it only has to wait for the gossip. Second, several servers may share one
//! fault, such as an expiring certificate. One alarm is then enough.

use super::AlertLog;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;

impl AlertLog {
    /// Whether a sent alert rests on newer gossip than `event`. Only a node itself raises its incarnation, so all nodes
    /// agree on this, and two runners cannot contradict each other in turn.
    pub fn is_ahead_of(&self, world: &World<'_>, event: &Occurrence) -> bool {
        self.confirmed().any(|sent| sent.node == event.node && is_newer(world, sent, event))
    }

    /// Whether the same alarm was sent about another running server, and covers this one too. That applies to a shared
    /// certificate, and with `group` to a handler that fails everywhere because its provider does.
    pub fn is_covered_by_peer(&self, world: &World<'_>, config: &Config, event: &Occurrence) -> bool {
        let may_be_shared = event.kind == EventKind::CertificateExpiring
            || (event.kind == EventKind::HandlerFailing && config.group.is_some());
        if !may_be_shared {
            return false;
        }

        let mut same_faults = self.confirmed().filter(|sent| is_same_fault(sent, event));
        same_faults.any(|sent| sent.node != event.node && world.is_running(&sent.node))
    }

    fn confirmed(&self) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(|alert| alert.is_confirmed()).map(|alert| &alert.event)
    }
}

/// Whether `sent` rests on newer gossip than `event`. Both are about the same node.
fn is_newer(world: &World<'_>, sent: &Occurrence, event: &Occurrence) -> bool {
    if sent.kind == EventKind::NodeLeft {
        // A node that returns after it was forgotten counts its incarnations anew.
        let has_returned = world.is_running(&event.node);
        return !has_returned && event.kind != EventKind::NodeLeft && sent.incarnation >= event.incarnation;
    }

    // Another server that takes over the name also counts its incarnations anew.
    let is_other_server = sent.addrs != event.addrs;
    if is_other_server || event.kind.is_local() || !event.replaces(sent) {
        return false;
    }

    // A node needs a higher incarnation to refute its failure.
    if sent.kind == EventKind::NodeFailed && event.kind == EventKind::NodeJoined {
        return sent.incarnation >= event.incarnation;
    }
    sent.incarnation > event.incarnation
}

/// Whether two alarms differ only in their server.
fn is_same_fault(sent: &Occurrence, event: &Occurrence) -> bool {
    // With many apps the key is `*`, and each node names other handlers that fail.
    let has_same_cause = sent.key() == event.key() && (sent.why() == event.why() || event.key() == "*");
    sent.kind == event.kind && sent.app == event.app && has_same_cause
}
