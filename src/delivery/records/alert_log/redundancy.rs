//! Two reasons not to send an event, although the *alert log*, the list of what the handler has sent, does not have it.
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
    /// agree on which event is newer, and two runners do not keep correcting each other.
    pub fn is_ahead_of(&self, world: &World<'_>, event: &Occurrence) -> bool {
        self.confirmed().any(|sent| sent.node == event.node && is_newer(world, sent, event))
    }

    /// Whether the same alarm was sent about another running server, and covers this one too. That applies to a
    /// certificate that several servers share. If the `event` handler has the setting `group`, it also applies to
    /// `handler-failing`, because a DNS handler fails on all servers when its provider is down.
    pub fn is_covered_by_peer(&self, world: &World<'_>, config: &Config, event: &Occurrence) -> bool {
        let may_be_shared = event.kind == EventKind::CertificateExpiring
            || (event.kind == EventKind::HandlerFailing && config.group.is_some());
        if !may_be_shared {
            return false;
        }

        let mut same_faults = self.confirmed().filter(|sent| is_same_fault(sent, event));
        same_faults.any(|sent| sent.node != event.node && world.is_running(&sent.node))
    }

    /// The events whose runs have succeeded.
    fn confirmed(&self) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(|alert| alert.is_confirmed()).map(|alert| &alert.event)
    }
}

/// Whether `sent` rests on newer gossip than `event`. Both are about the same node.
fn is_newer(world: &World<'_>, sent: &Occurrence, event: &Occurrence) -> bool {
    if sent.kind == EventKind::NodeLeft {
        // A node that returns after it was forgotten starts again with a low incarnation. So `node-left` only counts as
        // newer while the node is not running.
        let has_returned = world.is_running(&event.node);
        return !has_returned && event.kind != EventKind::NodeLeft && sent.incarnation >= event.incarnation;
    }

    // Incarnations cannot be compared if another server has taken over the name, which shows in its addresses. They say
    // nothing about a *local* event, which the node raises about itself without gossip. And `sent` only matters if
    // `event` would replace it.
    let is_other_server = sent.addrs != event.addrs;
    if is_other_server || event.kind.is_local() || !event.replaces(sent) {
        return false;
    }

    // A node refutes its failure by raising its incarnation. So a `node-joined` with the same incarnation is from
    // before the failure.
    if sent.kind == EventKind::NodeFailed && event.kind == EventKind::NodeJoined {
        return sent.incarnation >= event.incarnation;
    }
    sent.incarnation > event.incarnation
}

/// Whether two alarms differ only in their server.
fn is_same_fault(sent: &Occurrence, event: &Occurrence) -> bool {
    // The key identifies an alarm's cause. With many apps, the key of `handler-failing` is `*` for any handlers that
    // publish addresses. Each node's text may then name different handlers, so the texts are not compared.
    let has_same_cause = sent.key() == event.key() && (sent.why() == event.why() || event.key() == "*");
    sent.kind == event.kind && sent.app == event.app && has_same_cause
}
