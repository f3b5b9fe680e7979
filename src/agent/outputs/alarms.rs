//! Gives events their cause, and tells `delivery::outages` which outages still go on.

use crate::agent::operator::overrides::Overrides;
use crate::agent::{Agent, OwnApp};
use crate::delivery::{EventKind, Occurrence};
use crate::limits::REASON_MAX;
use crate::membership::{Member, State};
use crate::tags::{Name, to_text};
use crate::text::{shortened, visible};
use crate::time::Instant;
use crate::view;

impl Agent {
    /// Returns the event with its outage. Call this also for changes that no handler hears of.
    pub(crate) fn track(&mut self, at: Instant, event: Occurrence, why: &str) -> Occurrence {
        self.delivery.outages.track(event, &shortened(&visible(why), REASON_MAX), self.wall.unix_secs(at))
    }

    /// Passes an event about this node itself to the event handlers. `why` has no advice, which would only be
    /// cut off.
    pub(crate) fn own_occurrence(&mut self, now: Instant, kind: EventKind, why: &str) {
        let Some(member) = self.membership.member(&self.identity.node) else { return };
        let event = self.track(now, of_node(kind, member), why);
        self.delivery.handle_occurrence(now, &event);
        self.dirty = true;
    }

    /// Ends the outages that have no recovery event, or whose recovery this node has missed.
    pub(crate) fn review_outages(&mut self) {
        let handler_fails = self.delivery.is_failing();
        self.delivery.outages.retain(|alarm| {
            let state = self.membership.member(&alarm.node).map_or(State::Left, |member| member.state);
            let app = alarm.app.as_deref().unwrap_or_default();
            match alarm.kind {
                _ if state == State::Left => false,
                EventKind::NodeFailed => state == State::Dead,
                EventKind::NoQuorum => self.rules.may_act.is_err(),
                EventKind::HandlerFailing => handler_fails,
                EventKind::WitnessFailing => self.rules.witnesses().problem().is_some(),
                EventKind::AppUnreachable => {
                    self.apps.iter().any(|own| *own.app.config().name == *app && own.observer.is_unreachable)
                }
                EventKind::AppDown | EventKind::AppMaint => {
                    self.transitions.state(&alarm.node, app) == Some(alarm.state)
                }
                EventKind::AppUp
                | EventKind::AppReachable
                | EventKind::NodeJoined
                | EventKind::NodeLeft
                | EventKind::NodeAddress
                | EventKind::Quorum => false,
            }
        });
    }
}

/// Why `app` is down or in maintenance on `member`, if that is known. Another node than `me` announces it in a tag.
pub fn cause(me: &str, apps: &[OwnApp], overrides: &Overrides, member: &Member, app: &str) -> Option<String> {
    match *member.name == *me {
        true => apps.iter().find(|own| *own.app.config().name == *app)?.cause(overrides).map(Into::into),
        false => member.tags().get(Name::Why(app)).map(to_text),
    }
}

/// An event about a node, without its outage.
pub fn of_node(kind: EventKind, member: &Member) -> Occurrence {
    Occurrence {
        kind,
        app: None,
        node: member.name.clone(),
        addrs: view::published_by(member),
        state: kind.state(),
        incarnation: member.incarnation,
        outage: None,
    }
}
