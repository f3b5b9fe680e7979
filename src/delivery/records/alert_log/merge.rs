//! Merges a peer's alert log into this node's.
//!
//! Dates may be wrong, so they do not decide which alert is later. Each log comes with a [`Record`], the list of each
//! node's last run, and an alert only *supersedes* those of the runs that its sender knew of. Say par1 has sent
//! `app-down`. If fra1 fetched that run before it sent `app-up`, only `app-up` stays. If the two were cut off from each
//! other, both alerts stay until a later one replaces them.

use super::{AlertLog, SentAlert};
use crate::delivery::records::record::Record;

impl AlertLog {
    /// Keeps the alerts of both logs, except those that one of them has superseded. `me` is this node. `own_runs` and
    /// `peer_runs` are the runs that each log knows of.
    pub fn merge(&mut self, me: &str, own_runs: &Record, peer: Self, peer_runs: &Record) {
        // Take the peer's alerts, unless this log has them or has replaced them.
        let mut new_alerts = peer.alerts.clone();
        new_alerts.retain(|alert| !self.alerts.contains(alert) && !self.has_superseded(alert, own_runs));

        // Drop this log's alerts that the peer has replaced.
        self.alerts.retain(|alert| {
            let is_outdated = !peer.alerts.contains(alert) && peer.has_superseded(alert, peer_runs);
            // A node that has lost its state file uses its run numbers again, so an old recovery in the peer's log
            // could look later than a new alarm. This node therefore always keeps its alarms about its own state, such
            // as its quorum.
            alert.is_local_alarm_of(me) || !is_outdated
        });
        for alert in new_alerts {
            self.insert(alert);
        }
    }

    /// Whether this log lacks `alert` because a later one has replaced it. `runs` are the runs that this log knows of,
    /// and must include the alert's.
    fn has_superseded(&self, alert: &SentAlert, runs: &Record) -> bool {
        runs.knows(&alert.sender, alert.run) && self.iter().any(|later| later.may_have_replaced(alert))
    }

    /// Whether this node has forgotten that it sent `alert`, which comes from a peer's log. That shows if the alert was
    /// delivered, this log lacks it, and this log still has an earlier alert that it would have replaced.
    pub fn has_forgotten(&self, alert: &SentAlert) -> bool {
        alert.is_confirmed()
            && !self.alerts.contains(alert)
            && self.iter().any(|earlier| alert.replaces_own(earlier))
    }
}

impl SentAlert {
    /// Whether this alert could be the reason why a log lacks `earlier`.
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

    /// Whether this alert replaces `earlier`, which came from an earlier run of the same node.
    fn replaces_own(&self, earlier: &Self) -> bool {
        earlier.sender == self.sender
            && earlier.run.number < self.run.number
            && self.event.replaces(&earlier.event)
    }

    /// Whether this is an alarm that `node` has sent about its own state.
    fn is_local_alarm_of(&self, node: &str) -> bool {
        *self.sender == *node && self.event.is_alarm() && self.event.kind.is_local()
    }
}
