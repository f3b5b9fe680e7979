//! An event for `event` handlers as JSON, for the state file and for the peers.
//!
//! Other versions write it too, so the reader trusts nothing: it skips unknown kinds, and cuts texts and lists to their
//! limits.

use core::net::IpAddr;

use serde::Serialize;

use super::event_kind::EventKind;
use super::occurrence::{Occurrence, Outage, one_line};
use crate::check::AppState;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::{ADDRESSES_PER_INSTANCE_MAX, NAME_MAX};

objects! {
    /// An [`Occurrence`] in the state file, or in a peer's alert log.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedEvent requires kind, node, addrs, state, incarnation, at {
        kind: Box<str>,
        app: Option<Box<str>>,
        node: Box<str>,
        addrs: Vec<IpAddr>,
        state: Box<str>,
        incarnation: u32,
        /// When the event was seen, in seconds since 1970. It is 0 if that is unknown.
        pub at: u64,
        /// How many runs have tried to send the event.
        pub attempts: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        outage: Option<Outage>,
    }
}

packed! {
    struct SavedEvent { kind, app, node, addrs, state, incarnation, at, attempts, outage }
}

impl SavedEvent {
    /// Converts `event`. `at` and `attempts` matter only for an event that waits to be sent, and are 0 otherwise.
    pub fn new(event: &Occurrence, at: u64, attempts: u32) -> Self {
        Self {
            kind: event.kind.as_str().into(),
            app: event.app.clone(),
            node: (*event.node).into(),
            addrs: event.addrs.clone(),
            state: event.state.as_str().into(),
            incarnation: event.incarnation,
            at,
            attempts,
            outage: event.outage.clone(),
        }
    }

    /// Reads the event back. Returns `None` if this version does not know its kind, or if it has an invalid name.
    pub fn occurrence(self) -> Option<Occurrence> {
        let kind = EventKind::parse(&self.kind)?;
        let state = AppState::parse(&self.state)?;
        let Self { app, node, mut addrs, incarnation, mut outage, .. } = self;
        addrs.truncate(ADDRESSES_PER_INSTANCE_MAX);
        if let Some(Outage { why, key, fault, .. }) = &mut outage {
            *why = one_line(why);
            *key = one_line(key);
            *fault = one_line(fault);
        }
        let is_valid = app.iter().chain([&node]).all(|name| name.len() <= NAME_MAX && !name.contains('\0'));
        is_valid.then(|| Occurrence { kind, app, node: node.into(), addrs, state, incarnation, outage })
    }
}
