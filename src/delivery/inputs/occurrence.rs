//! One event for `event` handlers, and what it is about.
//!
//! An *outage* begins with an *alarm*, such as `app-down`, and ends with a *recovery*, such as `app-up`. Both have the
//! same *subject*, such as `web` on par1, and the same *topic*, which is the kind of the usual alarm. An outage is
//! *planned* if a maintenance explains it. Its *key* names its cause in a form that programs can compare.

use crate::check::attempt::Unexpected;
use core::net::IpAddr;
use std::rc::Rc;

use serde::Serialize;

use super::event_kind::EventKind;
use super::spares;
use super::world::AppDecision;
use crate::check::AppState;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::REASON_MAX;
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::text::{shortened, visible};
use crate::view;

/// The key of an outage that was caused by a failed turn of `maint run`.
pub const FAILED_TURN: &str = "turn";
/// The key of a site's outage in which servers answer, but without the expected text.
pub const MISSING_TEXT: &str = "text";
/// The key of a site's outage in which servers answer, but with an unexpected status below 500.
pub const UNEXPECTED_STATUS: &str = "status";
/// The key of `handler-failing` if its cause is DNS records that no handler updates. The alarm's other keys are names
/// of handlers, and no handler can have this name.
pub const UNMANAGED: &str = "(records)";

/// One event for `event` handlers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Occurrence {
    pub kind: EventKind,
    /// The app that the event is about. `None` for node events.
    pub app: Option<Box<str>>,
    /// The node that the event is about. It is empty for site events.
    pub node: Rc<str>,
    /// The addresses of the app on that node, or the node's own for a node event.
    pub addrs: Vec<IpAddr>,
    /// The state that handlers see. It follows from the kind of event: see [`EventKind::state`].
    pub state: AppState,
    /// A counter in gossip that only `node` itself raises. Of two events about it, the one with the higher value is newer.
    pub incarnation: u32,
    /// The outage that the event begins, repeats or ends, if any.
    pub outage: Option<Outage>,
}

objects! {
    /// The outage that an event begins, repeats or ends. Times are seconds since 1970, as one node saw them.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    pub struct Outage {
        /// The cause in words.
        pub why: Box<str>,
        /// Identifies the cause, whatever its wording. If the key changes, the alarm is sent again.
        #[serde(skip_serializing_if = "str::is_empty")]
        pub key: Box<str>,
        pub since: u64,
        pub ended: Option<u64>,
        /// The alarm was sent before, and is repeated because the outage goes on.
        pub is_reminder: bool,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        pub is_planned: bool,
        /// If the operator has set a maintenance during a real failure: the cause of that failure. `why` then describes
        /// the maintenance.
        #[serde(skip_serializing_if = "str::is_empty")]
        pub fault: Box<str>,
        /// Set on the recovery of a member that had never stopped. This node was only cut off from it, and had no
        /// quorum.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        pub was_cut: bool,
    }
}

packed! {
    struct Outage { why, key, since, ended, is_reminder, is_planned, fault, was_cut }
}

impl Occurrence {
    /// Creates an event about `member`, without an outage.
    pub fn new(kind: EventKind, member: &Member, app: Option<&str>) -> Self {
        let instance = app.and_then(|app| Instance::announced(app, member));
        let addrs = instance.map_or_else(|| view::published_by(member), |instance| instance.addrs.into());
        Self { incarnation: member.incarnation, ..Self::about(kind, member.name.clone(), app, addrs) }
    }

    /// Creates an event about a node whose incarnation is unknown, without an outage.
    pub fn about(kind: EventKind, node: Rc<str>, app: Option<&str>, addrs: Vec<IpAddr>) -> Self {
        let app = app.map(Into::into);
        Self { kind, app, node, addrs, state: kind.state(), incarnation: 0, outage: None }
    }

    /// Creates an event about the whole site of `app`. It names no node.
    pub fn of_site(kind: EventKind, app: &str) -> Self {
        Self::about(kind, "".into(), Some(app), Vec::new())
    }

    /// The value of `PICORED_STATE`. A site event has none, so that no script takes it for the state of a server.
    pub fn server_state(&self) -> &'static str {
        if self.kind.is_about_site() { "" } else { self.state.as_str() }
    }

    /// Whether the event says that a node, or `app` on a node, has failed or returned.
    pub fn is_about_server_of(&self, app: &str) -> bool {
        match self.kind.topic() {
            EventKind::NodeFailed => true,
            EventKind::AppDown => self.app_name() == app,
            _ => false,
        }
    }

    /// Whether the event is about a spare of a large group, and people need not hear of it.
    pub fn is_about_spare(&self, apps: &[AppDecision]) -> bool {
        spares::is_needless(apps, self.kind.topic(), &self.node, self.app.as_deref())
    }

    pub fn is_alarm(&self) -> bool {
        self.kind.is_alarm()
    }

    /// Whether the event is an `app-up` that ends no outage, as after an app's first check.
    pub fn is_first_result(&self) -> bool {
        self.kind == EventKind::AppUp && self.outage.is_none()
    }

    pub fn is_reminder(&self) -> bool {
        self.outage.as_ref().is_some_and(|outage| outage.is_reminder)
    }

    pub fn is_planned(&self) -> bool {
        self.kind == EventKind::AppMaint || self.outage.as_ref().is_some_and(|outage| outage.is_planned)
    }

    pub fn is_failed_turn(&self) -> bool {
        self.kind == EventKind::AppDown && self.key() == FAILED_TURN
    }

    /// Set for a site's outage in which servers answer, but not as the check expects.
    pub fn unexpected(&self) -> Option<Unexpected> {
        match (self.kind, self.key()) {
            (EventKind::SiteDown, MISSING_TEXT) => Some(Unexpected::Text),
            (EventKind::SiteDown, UNEXPECTED_STATUS) => Some(Unexpected::Status),
            _ => None,
        }
    }

    pub fn is_about_unmanaged_records(&self) -> bool {
        self.kind == EventKind::HandlerFailing && self.key() == UNMANAGED
    }

    /// The name of the app. It is empty for node events.
    pub fn app_name(&self) -> &str {
        self.app.as_deref().unwrap_or_default()
    }

    /// The outage, if the date of its start is known.
    pub fn dated_outage(&self) -> Option<&Outage> {
        self.outage.as_ref().filter(|outage| outage.since > 0)
    }

    pub fn why(&self) -> &str {
        self.outage.as_ref().map_or("", |outage| &outage.why)
    }

    pub fn key(&self) -> &str {
        self.outage.as_ref().map_or("", |outage| &outage.key)
    }

    /// The cause of the real failure behind this alarm. `None` if the outage is only a maintenance.
    pub fn fault(&self) -> Option<&str> {
        let outage = self.outage.as_ref()?;
        Some(if self.is_planned() { &*outage.fault } else { &*outage.why }).filter(|why| !why.is_empty())
    }

    /// The outage of this alarm, as its recovery at `unix_now` shows it.
    pub fn ended(&self, unix_now: u64) -> Option<Outage> {
        Some(Outage {
            why: self.fault().unwrap_or(self.why()).into(),
            since: self.outage.as_ref()?.since,
            ended: Some(unix_now),
            is_planned: self.is_planned() && self.fault().is_none(),
            ..Outage::default()
        })
    }

    /// Whether both events have the same *subject*. That is a site, a node, an app on a node, or one of the things that
    /// a node reports about itself.
    pub fn has_subject_of(&self, other: &Self) -> bool {
        self.kind.topic() == other.kind.topic() && self.node == other.node && self.app == other.app
    }

    /// Whether this event makes `earlier` out of date. That needs the same subject, except that `node-left` replaces
    /// all events about its node, and `app-removed` all about its app on that node.
    pub fn replaces(&self, earlier: &Self) -> bool {
        match self.kind {
            EventKind::NodeLeft => self.node == earlier.node,
            EventKind::AppRemoved => self.node == earlier.node && self.app == earlier.app,
            _ => self.has_subject_of(earlier),
        }
    }

    /// Whether two events about one subject say the same.
    pub fn agrees_with(&self, other: &Self) -> bool {
        let differs_in_planning = self.is_alarm() && self.is_planned() != other.is_planned();
        let differs_in_address = self.kind == EventKind::NodeAddress && self.addrs != other.addrs;
        self.kind == other.kind && self.has_cause_of(other) && !differs_in_planning && !differs_in_address
    }

    /// Whether the keys of both events match. An empty key matches any other, because a stored event may lack one. The keys
    /// for a failed turn and for a missing text are exceptions: they must be on both events or on neither.
    fn has_cause_of(&self, other: &Self) -> bool {
        let keys_match = self.key() == other.key() || self.key().is_empty() || other.key().is_empty();
        keys_match
            && self.is_failed_turn() == other.is_failed_turn()
            && self.unexpected() == other.unexpected()
    }
}

/// Turns a cause into one short line of visible characters, for a handler's environment.
pub fn one_line(why: &str) -> Box<str> {
    shortened(&visible(why), REASON_MAX).into()
}
