//! Queues the messages that no change has triggered: missed alarms, corrections, follow-ups about DNS, and reminders.
//!
//! The *log* has the last alert that any node has sent about each *subject*, such as an app on a node. This file
//! compares it with what is true now. If the log says that par1 is down and par1 is up, a *correction* is queued. A
//! *follow-up* says that DNS has changed, after a message that said it had not yet.
//!
//! The log is *ahead* if its alert rests on newer gossip than this node has. That shows in the *incarnation*, a counter
//! that each node raises with its own changes. This node is then *behind*, and probably the one that is wrong, so its
//! correction waits.
//!
//! Events are queued in the *backlog*. With `Due::UnlessSent` an event is dropped again if the log turns out to have
//! it, and with `Due::Always` it is not.

use core::time::Duration;

use super::backlog::Due;
use super::outages::Outages;
use super::{EventQueue, OutageFindings, filter};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, Outage};
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::Pass;
use crate::time::Instant;

/// How long a correction waits while the log is ahead. Gossip settles a disagreement within that time. If the log still
/// seems ahead, a node has started to count its incarnations anew, and waiting longer would not help.
const OVERRULE_AFTER: Duration = Duration::from_mins(2);

/// How the alert log differs from the current state of a subject.
enum LogDifference {
    /// There is nothing to send.
    None,
    /// The recipients do not know this state.
    Unsent,
    /// The recipients know this state, but not that DNS has followed since.
    DnsHasFollowed,
    /// The recipients were told something else, by a node that may know better.
    LogIsAhead,
}

/// What the comparison with the log remembers from one pass to the next.
#[derive(Default)]
pub(super) struct Reconciled {
    /// Since when the log has contradicted this node's view, with an alert whose sender may have had newer gossip.
    pub behind_since: Option<Instant>,
    /// The reminders that were due up to this Unix time are queued, here or on the runner.
    pub reminded_until: Option<u64>,
}

impl EventQueue {
    /// Queues an event for each subject whose last alert is missing, false or uncertain.
    pub(super) fn reconcile(&mut self, pass: &mut Pass<'_>, config: &Config, findings: OutageFindings<'_>) {
        let mut is_behind = false;

        for event in self.current_states(pass.world, config, findings.outages) {
            // Skip the subject if another node is responsible for it, if an event about it is queued already, or if the
            // queue has no room.
            if !self.sends(config, &event) || self.backlog.has_subject_of(&event) || self.backlog.is_full() {
                continue;
            }
            match self.difference(config, findings, &event) {
                LogDifference::None => {}
                LogDifference::Unsent => self.enqueue(pass, config, event, Due::UnlessSent),
                LogDifference::DnsHasFollowed => self.enqueue(pass, config, event, Due::Always),
                LogDifference::LogIsAhead => {
                    is_behind = true;
                    self.overrule_later(pass, config, event);
                }
            }
        }

        if !is_behind {
            self.reconciled.behind_since = None;
        }
    }

    /// The current state, as an event, of each subject that has an open outage, or whose last alert in the log may need
    /// another message.
    fn current_states(&self, world: &World<'_>, config: &Config, outages: &Outages) -> Vec<Occurrence> {
        let alarms = outages.iter().filter(|alarm| filter::follows(config, world.node, alarm));
        alarms.chain(self.log.unresolved()).filter_map(|subject| outages.current(world, subject)).collect()
    }

    /// Compares `event`, the current state of a subject, with what the log says about that subject.
    fn difference(&self, config: &Config, findings: OutageFindings<'_>, event: &Occurrence) -> LogDifference {
        let OutageFindings { outages, publication, .. } = findings;
        let world = publication.world;
        // An alarm about another server has reported the same fault, such as a shared certificate.
        if self.log.is_covered_by_peer(world, config, event) {
            return LogDifference::None;
        }

        let last = self.log.last_about(event);
        if self.log.has_sent(event) {
            // The recipients know the state. A follow-up is due if they were told that DNS had not changed yet, and it
            // now has.
            let is_due = last.is_some_and(|alert| alert.needs_follow_up)
                && !publication.lags(config, event)
                && !has_site_down(outages, event);
            return if is_due { LogDifference::DnsHasFollowed } else { LogDifference::None };
        }
        if event.kind.is_about_site() {
            // A site has no incarnation that would show whose view is newer. Two runners that disagree would correct
            // each other without end. So if the last alert is from another node that is still running, it counts as
            // ahead, and the correction waits. This delays no real change, because a change that this node sees itself
            // is queued elsewhere.
            let is_disputed =
                last.is_some_and(|alert| *alert.sender != *world.node && world.is_running(&alert.sender));
            return if is_disputed { LogDifference::LogIsAhead } else { LogDifference::Unsent };
        }
        if !self.log.is_ahead_of(world, event) {
            return LogDifference::Unsent;
        }

        // The log says that the member has left, and this node still sees it as failed. The operator has probably made
        // the sender forget the member, and has not done so here. That needs no correction.
        let is_forgotten =
            event.is_alarm() && last.is_some_and(|alert| alert.event.kind == EventKind::NodeLeft);
        if is_forgotten { LogDifference::None } else { LogDifference::LogIsAhead }
    }

    /// Queues a correction once the log has been ahead for [`OVERRULE_AFTER`]. A correction about a server also needs
    /// the safety rules to let this node act.
    fn overrule_later(&mut self, pass: &mut Pass<'_>, config: &Config, event: Occurrence) {
        let since = *self.reconciled.behind_since.get_or_insert(pass.now);
        let may_overrule = pass.world.may_act.is_ok() || event.kind.is_about_site();
        if may_overrule && pass.has_reached(since + OVERRULE_AFTER) {
            self.enqueue(pass, config, event, Due::Always);
        }
    }

    /// Queues a reminder whenever an outage has lasted for another interval of the setting `remind`. All nodes keep the
    /// same schedule, so a new runner needs no record of earlier reminders.
    pub(super) fn remind(&mut self, pass: &mut Pass<'_>, config: &Config, outages: &Outages) {
        let Some(interval) = config.remind else {
            self.reconciled.reminded_until = None;
            return;
        };
        let interval_secs = interval.as_secs().max(1);
        let unix_now = pass.world.unix_now;
        let last_pass = self.reconciled.reminded_until.unwrap_or(unix_now);
        self.reconciled.reminded_until = Some(unix_now);

        for alarm in outages.iter().filter(|alarm| gets_reminders(config, alarm)) {
            let Some(outage) = &alarm.outage else { continue };
            let age = unix_now.saturating_sub(outage.since);
            let age_before = last_pass.saturating_sub(outage.since);
            pass.wake_at(Some(pass.now + Duration::from_secs(interval_secs - age % interval_secs)));

            // The outage's age has crossed a multiple of the interval since the last pass.
            let is_due = age / interval_secs > age_before / interval_secs;
            // `current` is `None` while this node cannot tell whether the outage still lasts.
            if is_due && self.may_repeat(config, alarm) && outages.current(pass.world, alarm).is_some() {
                let outage = Some(Outage { is_reminder: true, ..outage.clone() });
                self.enqueue(pass, config, Occurrence { outage, ..alarm.clone() }, Due::Always);
            }
        }
    }

    /// Whether this node may remind of `alarm`: it is responsible, the alarm was sent, and no event about its subject
    /// is queued.
    fn may_repeat(&self, config: &Config, alarm: &Occurrence) -> bool {
        self.sends(config, alarm) && self.log.has_sent(alarm) && !self.backlog.has_subject_of(alarm)
    }
}

/// Whether the event's site is down. It is then not worth a message that one of its servers has left DNS.
fn has_site_down(outages: &Outages, event: &Occurrence) -> bool {
    outages.of_kind(EventKind::SiteDown).any(|alarm| alarm.app == event.app)
}

/// Whether `alarm` is repeated while it lasts. `app-maint` is repeated, because the operator may forget to end the
/// maintenance. Other alarms that a maintenance explains are not.
fn gets_reminders(config: &Config, alarm: &Occurrence) -> bool {
    // `writes-lost` is not repeated either, because the loss does not grow with time.
    let is_lasting =
        alarm.kind != EventKind::WritesLost && (!alarm.is_planned() || alarm.kind == EventKind::AppMaint);
    is_lasting && filter::wants(config, alarm)
}
