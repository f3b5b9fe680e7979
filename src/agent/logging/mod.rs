//! Sends events to the log, the list of recent events and the clients that follow them.

pub mod decisions;
pub mod event_text;
pub mod events;
pub mod names;
pub mod run_text;
mod similar_names;
pub mod site_text;
pub mod throttle;

use crate::agent::logging::events::Event;
use crate::agent::logging::throttle::Kind;
use crate::agent::{Action, Agent, ClientId, UNKNOWN_SOURCE};
use crate::collections::queue;
use crate::membership::Membership;
use crate::time::Instant;
use crate::wire;
use core::net::SocketAddr;

impl Agent {
    /// Sends an event to the log, to the clients of `events --follow`, and to the list of recent events.
    pub(crate) fn emit(&mut self, event: Event) {
        self.log(&event);
        self.show_to_clients(event);
    }

    /// Sends an event to the clients of `events --follow`, and to the list of recent events.
    fn show_to_clients(&mut self, event: Event) {
        if !self.operator.followers.is_empty() {
            let line = event.json_line(self.wall);
            let reply = |&client: &ClientId| Action::Reply { client, line: line.clone(), last: false };
            self.actions.extend(self.operator.followers.iter().map(reply));
        }
        self.events.push(event);
    }

    /// Like [`Agent::emit`], for an event about `node`. A resting node logs only so many events about other members,
    /// and then just their number.
    pub(crate) fn emit_about(&mut self, node: &str, event: Event) {
        if *node == *self.identity.node || self.take_log_line() {
            return self.emit(event);
        }
        let text = || "events about other servers were left out; the runner's log has all of them".into();
        let summary = self.log_throttle.hit(event.at, Kind::NewsNotLogged, 1, text);
        self.log_throttled(summary);
        self.show_to_clients(event);
    }

    /// Sends an event only to the log.
    pub(crate) fn log(&mut self, event: &Event) {
        queue::push(&mut self.actions, Action::Log { level: event.level.into(), line: event.log_line() });
    }

    /// Logs what the throttle has returned, which is `None` while it holds a repeated message back.
    pub(crate) fn log_throttled(&mut self, event: Option<Event>) {
        if let Some(event) = event {
            self.log(&event);
        }
    }

    /// Logs each of gossip's error counters that has risen. `peer` is the address of the last input, which has caused
    /// that. These messages go only to the log, so that a flood cannot displace the recent events.
    pub(crate) fn log_bad_input(&mut self, now: Instant, peer: SocketAddr) {
        let counters = self.membership.counters();
        // One counter for each kind of malformed message, and then three others. `counted` has their last values in
        // this order.
        let bad = counters.bad.into_iter().enumerate().map(|(kind, count)| (Kind::Bad(kind), count));
        let others = [
            (Kind::NotAllowed, counters.not_allowed),
            (Kind::Refused, counters.refused),
            (Kind::SendError, counters.send_errors),
        ];
        for (index, (kind, count)) in bad.chain(others).enumerate() {
            let grown =
                count.saturating_sub(core::mem::replace(&mut self.log_throttle.counted[index], count));
            if grown > 0 {
                let text = || bad_input_text(kind, peer, &self.membership);
                let event = self.log_throttle.hit_by(now, kind, grown, Some(peer), &text);
                self.log_throttled(event);
            }
        }
    }
}

/// The message for an error counter that has risen.
fn bad_input_text(kind: Kind, peer: SocketAddr, membership: &Membership) -> String {
    let (text, way) = match kind {
        Kind::Bad(kind) => (format!("dropped a message: {}", wire::Error::KINDS[kind]), "from"),
        Kind::SendError => ("a datagram could not be sent".into(), "to"),
        Kind::NotAllowed => ("refused: the source is not in \"allow\"".into(), "from"),
        _ => (format!("refused: {}", membership.last_refusal()), "from"),
    };
    if peer == UNKNOWN_SOURCE { text } else { format!("{text} ({way} {peer})") }
}
