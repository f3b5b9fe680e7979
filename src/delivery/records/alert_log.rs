//! The last alert that an `event` handler has sent about each *subject*, such as a node or an app on a node.
//!
//! An *alert* is an *alarm*, which begins an outage, or a *recovery*, which ends it. It is *confirmed* once its run has
//! succeeded. The nodes merge their logs, so that a new runner knows what the recipients were told.
//!
//! Dates may be wrong, so they do not decide which alert is later. Each log comes with a [`Record`], the list of each
//! node's last run. An alert replaces only those of the runs that its sender knew of. If two runs did not know of each
//! other, as in a partition, both alerts stay until a later one replaces them.
//!
//! An *incarnation* is a counter in gossip that a node raises when it announces a change or refutes its failure.

use std::rc::Rc;

use serde::Serialize;

use super::record::{Record, RunEntry};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, SavedEvent};
use crate::delivery::inputs::world::World;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::{NAME_MAX, SENT_ALERTS_MAX, SENT_RECOVERIES_MAX};

#[derive(Default)]
pub struct AlertLog {
    /// The alerts, sorted by run with the newest last.
    alerts: Vec<SentAlert>,
}

/// An alarm or a recovery that a run has sent, or has tried to send.
#[derive(Clone, PartialEq)]
pub struct SentAlert {
    pub event: Occurrence,
    pub sender: Rc<str>,
    pub run: RunEntry,
    /// The message said that DNS had not followed yet. Another one is due when it has.
    pub needs_follow_up: bool,
}

objects! {
    /// A [`SentAlert`] in the state file, or on its way to a peer.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedAlert requires event, by, run {
        event: SavedEvent,
        by: Box<str>,
        run: RunEntry,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        awaits_set: bool,
    }
}

packed! {
    struct SavedAlert { event, by, run, awaits_set }
}

impl AlertLog {
    /// Notes that a run has started to send `alert`. The earlier alerts of its subject stay until the run succeeds.
    pub fn record_attempt(&mut self, alert: SentAlert) {
        self.alerts.retain(|earlier| !alert.is_retry_of(earlier));
        self.insert(alert);
    }

    /// Notes that a run has sent `alert`. It replaces only the alerts of the runs that were known when it started.
    pub fn record_success(&mut self, mut alert: SentAlert, known_runs: &Record) {
        self.alerts.retain(|other| !alert.supersedes(other, known_runs));

        if !alert.event.is_alarm() {
            alert.event.outage = None;
        }
        self.insert(alert);
    }

    /// Keeps the alerts of both logs, except those that one of them has superseded. The alarms of this node, `me`, about
    /// its own state are always kept. After losing its state file it uses its run numbers again, so an old recovery in the
    /// peer's log could look later than a new alarm.
    pub fn merge(&mut self, me: &str, own_runs: &Record, peer: Self, peer_runs: &Record) {
        let mut new_alerts = peer.alerts.clone();
        new_alerts.retain(|alert| !self.alerts.contains(alert) && !self.has_superseded(alert, own_runs));

        self.alerts.retain(|alert| {
            alert.is_local_alarm_of(me)
                || peer.alerts.contains(alert)
                || !peer.has_superseded(alert, peer_runs)
        });
        for alert in new_alerts {
            self.insert(alert);
        }
    }

    /// Whether this log lacks `alert` because a later one has replaced it.
    fn has_superseded(&self, alert: &SentAlert, runs: &Record) -> bool {
        runs.knows(&alert.sender, alert.run) && self.iter().any(|later| later.may_have_replaced(alert))
    }

    /// Whether this node has forgotten that it sent `alert`: its log lacks the alert, and still has an earlier one that
    /// the alert would have replaced.
    pub fn has_forgotten(&self, alert: &SentAlert) -> bool {
        alert.is_confirmed()
            && !self.alerts.contains(alert)
            && self.iter().any(|earlier| alert.replaces_own(earlier))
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

    /// The last alert about the subject of `event`. `None` if the recipients may have got another one last.
    pub fn last_about(&self, event: &Occurrence) -> Option<&SentAlert> {
        let mut alerts = self.alerts.iter().filter(|alert| alert.event.has_subject_of(event));
        let last = alerts.clone().rfind(|alert| alert.is_confirmed())?;

        if alerts.all(|alert| alert.event.agrees_with(&last.event)) { Some(last) } else { None }
    }

    /// Whether the recipients already know what `event` says.
    pub fn has_sent(&self, event: &Occurrence) -> bool {
        let closes_an_alarm = !event.is_alarm() && self.open_alarms(event).next().is_some();
        !closes_an_alarm && self.last_about(event).is_some_and(|last| last.event.agrees_with(event))
    }

    /// The alarms that may be open, and that `event` would replace.
    pub fn open_alarms<'a>(&'a self, event: &'a Occurrence) -> impl Iterator<Item = &'a SentAlert> {
        self.iter().filter(|alert| alert.event.is_alarm() && event.replaces(&alert.event))
    }

    /// The events whose subjects may need another message.
    pub fn unresolved(&self) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(|alert| !self.is_resolved(alert)).map(|alert| &alert.event)
    }

    /// Whether `alert` is a delivered recovery whose subject needs no further message.
    fn is_resolved(&self, alert: &SentAlert) -> bool {
        alert.is_confirmed_recovery() && !alert.needs_follow_up && self.last_about(&alert.event).is_some()
    }

    /// Whether an alert rests on newer gossip than `event`. Only a node itself raises its incarnation, so all nodes
    /// agree on this, and two runners cannot contradict each other in turn.
    pub fn is_ahead_of(&self, world: &World<'_>, event: &Occurrence) -> bool {
        self.confirmed().any(|sent| sent.node == event.node && is_newer(world, sent, event))
    }

    /// Whether the same alarm was sent about another running server, and covers this one too. That applies to a shared
    /// certificate, and with `group` to a handler that fails everywhere because its provider does.
    pub fn is_covered_by_peer(&self, world: &World<'_>, config: &Config, event: &Occurrence) -> bool {
        let may_be_shared = event.kind == EventKind::CertificateExpiring
            || (event.kind == EventKind::HandlerFailing && config.group.is_some());
        if !may_be_shared {
            return false;
        }

        let mut same_faults = self.confirmed().filter(|sent| is_same_fault(sent, event));
        same_faults.any(|sent| sent.node != event.node && world.is_running(&sent.node))
    }

    pub fn iter(&self) -> impl Iterator<Item = &SentAlert> {
        self.alerts.iter()
    }

    fn confirmed(&self) -> impl Iterator<Item = &Occurrence> {
        self.iter().filter(|alert| alert.is_confirmed()).map(|alert| &alert.event)
    }

    pub fn saved(&self) -> Vec<SavedAlert> {
        self.iter().map(SentAlert::saved).collect()
    }

    /// Reads a saved log. Skips the alerts that are invalid or beyond the limit, and those whose run is not among
    /// `runs`.
    pub fn restore(saved: &[SavedAlert], runs: &Record) -> Self {
        let mut log = Self::default();
        for SavedAlert { event, by, run, awaits_set } in saved.iter().take(SENT_ALERTS_MAX).cloned() {
            let is_known = by.len() <= NAME_MAX && runs.knows(&by, run);
            if is_known && let Some(event) = event.occurrence() {
                log.insert(SentAlert { event, sender: by.into(), run, needs_follow_up: awaits_set });
            }
        }
        log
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

    /// Whether this is an alarm that `node` has sent about its own state.
    fn is_local_alarm_of(&self, node: &str) -> bool {
        *self.sender == *node && self.event.is_alarm() && self.event.kind.is_local()
    }

    /// Whether this alert replaces `earlier`, which came from an earlier run of the same node.
    fn replaces_own(&self, earlier: &Self) -> bool {
        earlier.sender == self.sender
            && earlier.run.number < self.run.number
            && self.event.replaces(&earlier.event)
    }

    fn is_retry_of(&self, earlier: &Self) -> bool {
        !earlier.is_confirmed()
            && earlier.event.has_subject_of(&self.event)
            && earlier.event.agrees_with(&self.event)
    }

    fn supersedes(&self, other: &Self, known_runs: &Record) -> bool {
        let is_own_earlier_run = other.sender == self.sender && other.run <= self.run;
        self.event.replaces(&other.event)
            && (is_own_earlier_run || known_runs.knows(&other.sender, other.run))
    }

    fn may_have_replaced(&self, earlier: &Self) -> bool {
        // Any later alert about the same node counts, whatever its subject. A `node-left` may have replaced the earlier
        // alert, and a `node-joined` may have replaced the `node-left` since.
        let is_related = if earlier.event.kind.is_about_site() {
            self.event.has_subject_of(&earlier.event)
        } else {
            self.event.node == earlier.event.node
        };
        is_related && self.run > earlier.run
    }

    fn saved(&self) -> SavedAlert {
        SavedAlert {
            event: SavedEvent::new(&self.event, 0, 0),
            by: (*self.sender).into(),
            run: self.run,
            awaits_set: self.needs_follow_up,
        }
    }
}

/// Whether `sent` rests on newer gossip than `event`. Both are about the same node.
fn is_newer(world: &World<'_>, sent: &Occurrence, event: &Occurrence) -> bool {
    if sent.kind == EventKind::NodeLeft {
        // A node that returns after it was forgotten counts its incarnations anew.
        let has_returned = world.is_running(&event.node);
        return !has_returned && event.kind != EventKind::NodeLeft && sent.incarnation >= event.incarnation;
    }

    // Another server that takes over the name also counts its incarnations anew.
    let is_other_server = sent.addrs != event.addrs;
    if is_other_server || event.kind.is_local() || !event.replaces(sent) {
        return false;
    }

    // A node needs a higher incarnation to refute its failure.
    if sent.kind == EventKind::NodeFailed && event.kind == EventKind::NodeJoined {
        return sent.incarnation >= event.incarnation;
    }
    sent.incarnation > event.incarnation
}

fn is_same_fault(sent: &Occurrence, event: &Occurrence) -> bool {
    // With many apps the key is `*`, and each node names other handlers that fail.
    let has_same_cause = sent.key() == event.key() && (sent.why() == event.why() || event.key() == "*");
    sent.kind == event.kind && sent.app == event.app && has_same_cause
}
