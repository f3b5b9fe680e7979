//! The handlers' part of the state file.

use core::net::IpAddr;

use serde::Serialize;

use super::event_kind::EventKind;
use super::occurrence::{Occurrence, Outage};
use super::record::Record;
use crate::check::AppState;
use crate::json::objects;
use crate::limits::ADDRESSES_PER_INSTANCE_MAX;
use crate::safety::addresses::Address;

objects! {
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        pub(super) handlers: Vec<SavedHandler>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub(super) outages: Vec<SavedEvent>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedHandler requires name {
        pub name: Box<str>,
        /// See [`super::Config::kind`]. Empty matches any kind.
        pub kind: Box<str>,
        pub jobs: Vec<SavedJob>,
        pub queue: Option<SavedQueue>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedJob requires app, record, repeat {
        pub app: Box<str>,
        pub record: Record,
        /// When the current run started, in seconds since 1970.
        pub running_since: Option<u64>,
        /// See [`super::Config::settings_hash`].
        pub settings: Option<u32>,
        /// `picored1` calls that are still to be repeated.
        pub repeat: Vec<Address>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedQueue requires number, greatest, events {
        /// The number of this node's last run.
        pub number: u32,
        /// The highest run number of any node.
        pub greatest: u32,
        pub delivered: Option<u32>,
        pub running_since: Option<u64>,
        pub events: Vec<SavedEvent>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedEvent requires kind, node, addrs, state, incarnation, at {
        kind: Box<str>,
        app: Option<Box<str>>,
        node: Box<str>,
        addrs: Vec<IpAddr>,
        state: Box<str>,
        incarnation: u32,
        /// In seconds since 1970; 0 if unknown.
        pub at: u64,
        pub attempts: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        outage: Option<Outage>,
    }
}

impl Saved {
    /// For a file that another node wrote: keeps the records, and drops that node's events and current runs.
    pub fn drop_own(&mut self) {
        for handler in &mut self.handlers {
            handler.jobs.iter_mut().for_each(|job| job.running_since = None);
            if let Some(queue) = &mut handler.queue {
                *queue = SavedQueue { greatest: queue.greatest, ..SavedQueue::default() };
            }
        }
    }
}

impl SavedEvent {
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

    /// Returns `None` for an event that this version does not know.
    pub fn occurrence(self) -> Option<Occurrence> {
        let kind = EventKind::parse(&self.kind)?;
        let state = AppState::parse(&self.state)?;
        let Self { app, node, mut addrs, incarnation, outage, .. } = self;
        addrs.truncate(ADDRESSES_PER_INSTANCE_MAX);
        Some(Occurrence { kind, app, node: node.into(), addrs, state, incarnation, outage })
    }
}
