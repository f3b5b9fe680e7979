//! Sends events to the log, the list of recent events and the clients that follow them.

pub mod event_text;
pub mod events;
pub mod names;
pub mod run_text;
mod similar_names;
pub mod throttle;

use crate::agent::logging::events::Event;
use crate::agent::logging::throttle::{Counted, Kind};
use crate::agent::{Action, Agent, ClientId, UNKNOWN_SOURCE};
use crate::time::Instant;
use crate::wire;
use core::net::SocketAddr;

impl Agent {
    pub(crate) fn emit(&mut self, event: Event) {
        self.log(&event);
        if !self.operator.followers.is_empty() {
            let line = event.json_line(self.wall);
            let reply = |&client: &ClientId| Action::Reply { client, line: line.clone(), last: false };
            self.actions.extend(self.operator.followers.iter().map(reply));
        }
        self.events.push(event);
    }

    pub(crate) fn log(&mut self, event: &Event) {
        self.actions.push_back(Action::Log { level: event.level.into(), line: event.log_line() });
    }

    pub(crate) fn log_throttled(&mut self, event: Option<Event>) {
        if let Some(event) = event {
            self.log(&event);
        }
    }

    /// Logs increases of membership's error counters. They go only to the log, so that a flood cannot displace the
    /// recent events.
    pub(crate) fn log_bad_input(&mut self, now: Instant, peer: SocketAddr) {
        let counters = self.membership.counters();
        let counted = Counted {
            bad_packets_by_kind: counters.bad,
            not_allowed: counters.not_allowed,
            refused: counters.refused,
            send_errors: counters.send_errors,
        };
        if counted == self.log_throttle.counted {
            return;
        }
        let before = core::mem::replace(&mut self.log_throttle.counted, counted);
        let bad = wire::Error::KINDS.iter().enumerate().map(|(kind, name)| {
            let (now, before) = (counted.bad_packets_by_kind.get(kind), before.bad_packets_by_kind.get(kind));
            (Kind::Bad(kind), now.copied(), before.copied(), *name)
        });
        let refusal = self.membership.last_refusal().to_string();
        let others = [
            (Kind::NotAllowed, counted.not_allowed, before.not_allowed, "the source is not in \"allow\""),
            (Kind::Refused, counted.refused, before.refused, &*refusal),
            (Kind::SendError, counted.send_errors, before.send_errors, "a datagram could not be sent"),
        ];
        let others =
            others.into_iter().map(|(kind, now, before, text)| (kind, Some(now), Some(before), text));
        for (kind, after, before, text) in bad.chain(others) {
            let grown = after.unwrap_or(0).saturating_sub(before.unwrap_or(0));
            if grown > 0 {
                let event = self
                    .log_throttle
                    .hit_by(now, kind, grown, Some(peer), &|| bad_input_text(kind, peer, text));
                self.log_throttled(event);
            }
        }
    }
}

fn bad_input_text(kind: Kind, peer: SocketAddr, text: &str) -> String {
    let place = match kind {
        _ if peer == UNKNOWN_SOURCE => String::new(),
        Kind::SendError => format!(" (to {peer})"),
        _ => format!(" (from {peer})"),
    };
    match kind {
        Kind::Bad(_) => format!("dropped a message: {text}{place}"),
        Kind::SendError => format!("{text}{place}"),
        _ => format!("refused: {text}{place}"),
    }
}
