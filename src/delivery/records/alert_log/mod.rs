//! The last alert that an `event` handler has sent about each *subject*, such as a node or an app on a node.
//!
//! An *alert* is an *alarm*, which begins an outage, or a *recovery*, which ends it. It enters the log when its run
//! starts, and is *confirmed* once that run has succeeded. For example, the log has `app-down` for web on par1. While a
//! run sends `app-up`, the log has both, because the recipients may have got either. When the run succeeds, only
//! `app-up` stays.
//!
//! The nodes `merge` their logs, so that a new runner knows what the recipients were told. `redundancy` finds further
//! events that need no message, and `saved` has the log's JSON.

mod merge;
mod redundancy;
mod saved;

use std::rc::Rc;

use super::record::{Record, RunEntry};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::limits::{SENT_ALERTS_MAX, SENT_RECOVERIES_MAX};
pub use saved::SavedAlert;

/// What the recipients of one `event` handler have been told.
#[derive(Default)]
pub struct AlertLog {
    /// The alerts, sorted by run with the newest last.
    alerts: Vec<SentAlert>,
}

/// An alarm or a recovery that a run has sent, or has tried to send.
#[derive(Clone, PartialEq)]
pub struct SentAlert {
    pub event: Occurrence,
    /// The node that made the run.
    pub sender: Rc<str>,
    /// The run's number, and a hash that is only set once the run has succeeded.
    pub run: RunEntry,
    /// Set if the message said that DNS had not been updated yet. Another message is due when it has been.
    pub needs_follow_up: bool,
}

impl AlertLog {
    /// Notes that a run has started to send `alert`. The earlier alerts of its subject stay until the run succeeds.
    pub fn record_attempt(&mut self, alert: SentAlert) {
        self.alerts.retain(|earlier| !alert.is_retry_of(earlier));
        self.insert(alert);
    }

    /// Notes that a run has sent `alert`. `known_runs` are the runs that the sender knew of when it started. Only their
    /// alerts are replaced, because the message of an unknown run may have arrived later.
    pub fn record_success(&mut self, mut alert: SentAlert, known_runs: &Record) {
        if !alert.event.is_alarm() {
            alert.event.outage = None; // The log needs no details of an outage that is over.
        }

        let superseded = self.alerts.extract_if(.., |other| alert.supersedes(other, known_runs));
        let removals = Vec::from_iter(superseded.filter_map(|other| alert.removal_of(other.event)));
        for alert in removals.into_iter().chain([alert]) {
            self.insert(alert);
        }
    }

    /// Adds `alert` in the order of the runs. A full log drops its oldest recovery, or else its oldest entry.
    fn insert(&mut self, alert: SentAlert) {
        let order = (alert.run, &alert.sender);
        let position = self.alerts.partition_point(|other| (other.run, &other.sender) <= order);
        self.alerts.insert(position, alert);

        let recoveries = self.iter().filter(|alert| alert.is_confirmed_recovery()).count();
        if self.alerts.len() > SENT_ALERTS_MAX || recoveries > SENT_RECOVERIES_MAX {
            let oldest = self.iter().position(SentAlert::is_confirmed_recovery).unwrap_or(0);
            self.alerts.remove(oldest);
        }
    }

    /// The last confirmed alert about the subject of `event`. `None` if another alert in the log contradicts it, because
    /// the recipients may have got either one last.
    pub fn last_about(&self, event: &Occurrence) -> Option<&SentAlert> {
        let mut alerts = self.alerts.iter().filter(|alert| alert.event.has_subject_of(event));
        let last = alerts.clone().rfind(|alert| alert.is_confirmed())?;

        let is_unambiguous = alerts.all(|alert| alert.event.agrees_with(&last.event));
        if is_unambiguous { Some(last) } else { None }
    }

    /// Whether the recipients already know what `event` says.
    pub fn has_sent(&self, event: &Occurrence) -> bool {
        // A recovery is still needed while the log has an alarm that it would end.
        let closes_an_alarm = !event.is_alarm() && self.open_alarms(event).next().is_some();
        !closes_an_alarm && self.last_about(event).is_some_and(|last| last.event.agrees_with(event))
    }

    /// The alarms in the log that `event` would replace, whether or not they are confirmed.
    pub fn open_alarms<'a>(&'a self, event: &'a Occurrence) -> impl Iterator<Item = &'a SentAlert> {
        self.iter().filter(|alert| alert.event.is_alarm() && event.replaces(&alert.event))
    }

    /// The events whose subjects may need another message.
    pub fn unresolved(&self) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(|alert| !self.is_resolved(alert)).map(|alert| &alert.event)
    }

    /// Whether `alert` is a delivered recovery whose subject needs no further message.
    fn is_resolved(&self, alert: &SentAlert) -> bool {
        // `last_about` is `None` if another alert contradicts this one.
        alert.is_confirmed_recovery() && !alert.needs_follow_up && self.last_about(&alert.event).is_some()
    }

    pub fn iter(&self) -> impl Iterator<Item = &SentAlert> {
        self.alerts.iter()
    }
}

impl SentAlert {
    /// Whether the alert's run has succeeded. If it is under way or has failed, the message may or may not have
    /// arrived.
    pub fn is_confirmed(&self) -> bool {
        self.run.hash.is_some()
    }

    fn is_confirmed_recovery(&self) -> bool {
        self.is_confirmed() && !self.event.is_alarm()
    }

    /// Whether `earlier` is an attempt to send the same alert that has not succeeded.
    fn is_retry_of(&self, earlier: &Self) -> bool {
        !earlier.is_confirmed()
            && earlier.event.has_subject_of(&self.event)
            && earlier.event.agrees_with(&self.event)
    }

    /// If this alert is `node-left`, the entry that notes that it has closed the `app-down` in `alarm`. The `node-left` itself
    /// is replaced when the node returns, and the same alarm in a peer's log would then seem to be the last word.
    fn removal_of(&self, alarm: Occurrence) -> Option<Self> {
        let is_closed = self.event.kind == EventKind::NodeLeft && alarm.kind.topic() == EventKind::AppDown;
        let event = Occurrence { kind: EventKind::AppRemoved, incarnation: 0, outage: None, ..alarm };
        (is_closed && alarm.kind != EventKind::AppUp).then(|| Self {
            event,
            needs_follow_up: false,
            ..self.clone()
        })
    }

    /// Whether this alert makes `other` obsolete: it replaces the event, and its sender knew of the run that sent it.
    fn supersedes(&self, other: &Self, known_runs: &Record) -> bool {
        let is_own_earlier_run = other.sender == self.sender && other.run <= self.run;
        self.event.replaces(&other.event)
            && (is_own_earlier_run || known_runs.knows(&other.sender, other.run))
    }
}
