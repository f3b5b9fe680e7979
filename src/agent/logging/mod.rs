//! Collects what the driver has to do, and sends events to the log, the list of recent events and the clients that follow them.

pub mod decisions;
pub mod event_text;
pub mod events;
pub mod names;
pub mod run_text;
pub mod similar_names;
pub mod site_text;
pub mod throttle;
pub mod transitions;

use core::net::SocketAddr;
use std::collections::VecDeque;

use super::{Action, ClientId, UNKNOWN_SOURCE};
use crate::collections::queue;
use crate::control::{Events, error_line, reply_line};
use crate::limits::CLIENTS_MAX;
use crate::membership::Membership;
use crate::time::Instant;
use crate::wire;
use events::{Event, RecentEvents, WallClock};
use throttle::{Kind, LogThrottle};

/// The only way out of the agent, apart from gossip.
#[derive(Default)]
pub struct Outbox {
    /// The actions that the driver has not polled yet.
    actions: VecDeque<Action>,
    /// The last events, for `picored events`.
    events: RecentEvents,
    /// Holds back the messages that could flood the log.
    pub throttle: LogThrottle,
    /// The clients of `events --follow`.
    pub followers: Vec<ClientId>,
    /// Dates the events.
    pub wall: WallClock,
}

impl Outbox {
    pub fn push(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    pub fn pop(&mut self) -> Option<Action> {
        queue::pop(&mut self.actions)
    }

    /// Sends a client the last line of its reply, which closes the connection.
    pub fn reply(&mut self, client: ClientId, line: String) {
        self.push(Action::Reply { client, line, last: true });
    }

    /// Sends the newest `n` events, after a line with their number. With `follow`, the client also gets all later ones.
    pub fn reply_events(&mut self, client: ClientId, n: usize, follow: bool) {
        if follow && self.followers.len() >= CLIENTS_MAX {
            let error = format!("{CLIENTS_MAX} clients already follow the events; stop one of them");
            return self.reply(client, error_line(&error));
        }
        let lines = self.events.newest(n, self.wall);
        let count = lines.len();
        let head = reply_line(&Events { events: count });
        self.push(Action::Reply { client, line: head, last: !follow && count == 0 });
        for (index, line) in lines.into_iter().enumerate() {
            let last = !follow && index + 1 == count;
            self.push(Action::Reply { client, line, last });
        }
        if follow && !self.followers.contains(&client) {
            self.followers.push(client);
        }
    }

    /// Sends an event to the log, to the clients of `events --follow`, and to the list of recent events.
    pub fn emit(&mut self, event: Event) {
        self.log(&event);
        self.show_to_clients(event);
    }

    /// Sends an event to the clients of `events --follow`, and to the list of recent events.
    pub fn show_to_clients(&mut self, event: Event) {
        if !self.followers.is_empty() {
            let line = event.json_line(self.wall);
            let reply = |&client: &ClientId| Action::Reply { client, line: line.clone(), last: false };
            self.actions.extend(self.followers.iter().map(reply));
        }
        self.events.push(event);
    }

    /// Sends an event only to the log.
    pub fn log(&mut self, event: &Event) {
        queue::push(&mut self.actions, Action::Log { level: event.level.into(), line: event.log_line() });
    }

    /// Logs what the throttle has returned, which is `None` while it holds a repeated message back.
    pub fn log_throttled(&mut self, event: Option<Event>) {
        if let Some(event) = event {
            self.log(&event);
        }
    }

    /// Logs each of gossip's error counters that has risen. `peer` is the address of the last input, which has caused
    /// that. These messages go only to the log, so that a flood cannot displace the recent events.
    pub fn log_bad_input(&mut self, now: Instant, peer: SocketAddr, membership: &Membership) {
        let counters = membership.counters();
        // One counter for each kind of malformed message, and then three others. `counted` has their last values in
        // this order.
        let bad = counters.bad.into_iter().enumerate().map(|(kind, count)| (Kind::Bad(kind), count));
        let others = [
            (Kind::NotAllowed, counters.not_allowed),
            (Kind::Refused, counters.refused),
            (Kind::SendError, counters.send_errors),
        ];
        for (index, (kind, count)) in bad.chain(others).enumerate() {
            let grown = count.saturating_sub(core::mem::replace(&mut self.throttle.counted[index], count));
            if grown > 0 {
                let text = || bad_input_text(kind, peer, membership);
                let event = self.throttle.hit_by(now, kind, grown, Some(peer), &text);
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
