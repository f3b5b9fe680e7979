//! One event for `event` handlers.

use core::net::IpAddr;
use std::rc::Rc;

use serde::Serialize;

use super::event_kind::EventKind;
use crate::check::AppState;
use crate::json::objects;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Occurrence {
    pub kind: EventKind,
    /// `None` for node events.
    pub app: Option<Box<str>>,
    pub node: Rc<str>,
    pub addrs: Vec<IpAddr>,
    /// Node events have `up` for a join and `down` otherwise.
    pub state: AppState,
    /// The incarnation of `node`.
    pub incarnation: u32,
    pub outage: Option<Outage>,
}

impl Occurrence {
    pub fn is_reminder(&self) -> bool {
        self.outage.as_ref().is_some_and(|outage| outage.is_reminder)
    }
}

objects! {
    /// The outage that an event begins, repeats or ends. Times are seconds since 1970, as this node saw them.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    pub struct Outage {
        pub why: Box<str>,
        pub since: u64,
        pub ended: Option<u64>,
        pub is_reminder: bool,
    }
}
