//! Drops the events that no longer need to be sent from a handler's backlog.
//!
//! `prune` runs on every node. It drops an event that is too old, or that the *log* of sent alerts shows to be known
//! already. `drop_ended` and `drop_runners_own` are for the nodes that are not the runner. They never drop a *local*
//! event, such as the loss of this node's quorum, because no other node could send it.
//!
//! An *alarm* begins an outage, and a *recovery* ends it. A later event *replaces* an earlier one about the same
//! *subject*, such as an app on a node. An event is *in flight* while a run is sending it. An event with `Due::Always`,
//! such as a reminder, is sent whatever the log says.

use core::time::Duration;

use super::queued::is_left_unsaid;
use super::{Backlog, Due, Queued};
use crate::delivery::event::filter;
use crate::delivery::event::outages::Outages;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::AlertLog;
use crate::delivery::runs::context::Pass;
use crate::limits::{ALERT_AGE_MAX, HANDLER_QUEUE_AGE_MAX};
use crate::membership::State;

impl Backlog {
    /// Drops the events that are obsolete or too old. Returns how many events were lost since the last call. An
    /// obsolete event does not count as lost.
    pub fn prune(&mut self, pass: &mut Pass<'_>, config: &Config, log: &AlertLog) -> usize {
        // A handler with `"quorum": "off"` (`OnePerSide`) sends alerts, and people still want to hear of last night's
        // outage. Any other handler may change something, such as a floating IP, and must not act on such old events.
        let age_max = if config.place == Place::OnePerSide { ALERT_AGE_MAX } else { HANDLER_QUEUE_AGE_MAX };

        let mut position = 0;
        while let Some(queued) = self.queue.get(position) {
            let is_obsolete = self.is_obsolete(pass.world, config, log, position);
            // The age counts from `pending_until`, when the event could first have been sent.
            let has_expired = pass.has_reached(queued.pending_until + age_max);
            if queued.is_in_flight || !(is_obsolete || has_expired) {
                position += 1;
                continue;
            }

            self.queue.remove(position);
            if !is_obsolete {
                self.dropped += 1;
            }
        }
        core::mem::take(&mut self.dropped)
    }

    /// Whether the event at `position` no longer needs to be sent.
    fn is_obsolete(&self, world: &World<'_>, config: &Config, log: &AlertLog, position: usize) -> bool {
        let Queued { event, due, .. } = self.entry(position);

        // `app-up` is no longer true if the server has died since. The event is not lost: if the server comes back,
        // comparing its state with the log produces the recovery again.
        let has_died = world.member(&event.node).is_some_and(|member| member.state == State::Dead);
        if event.kind == EventKind::AppUp && has_died {
            return true;
        }
        if *due == Due::Always {
            return false;
        }

        // An alarm about a published server waits for DNS to follow. If a spare takes its place meanwhile, it is needless.
        // The recovery of an alarm that stays queued must stay too.
        if self.previous(position).is_none() && is_left_unsaid(world, config, log, event) {
            return true;
        }

        // A match in the log only counts for the first queued event of a subject. With `down, up` queued and an old `up` in
        // the log, the new `up` is still needed.
        let is_sent = log.has_sent(event) && self.previous(position).is_none();
        // The event is also obsolete if a sent event is based on newer gossip about its subject (`is_ahead_of`). And it
        // is if the same alarm was sent about another server and covers this one too, as for a shared certificate.
        is_sent || log.is_ahead_of(world, event) || log.is_covered_by_peer(world, config, event)
    }

    /// Returns the recovery for each queued alarm that has no later event, although its app or node is up by now. That
    /// happens if `prune` has dropped the recovery while the server was dead, or if the alarm is from the state file.
    pub fn lost_recoveries(&self, world: &World<'_>, outages: &Outages) -> Vec<Occurrence> {
        let mut recoveries = Vec::new();
        for (position, event) in self.events().enumerate() {
            if event.is_alarm() && self.successors(position).next().is_none() {
                match outages.current(world, event) {
                    Some(recovery) if matches!(recovery.kind, EventKind::AppUp | EventKind::NodeJoined) => {
                        recoveries.push(recovery)
                    }
                    _ => {}
                }
            }
        }
        recoveries
    }

    /// Drops the events of outages that have been over for `time`, except local events and those in flight. By then the
    /// runner has either reported those outages, or has never seen them.
    pub fn drop_ended(&mut self, pass: &mut Pass<'_>, time: Duration) {
        let mut position = 0;
        while let Some(queued) = self.queue.get(position) {
            let is_over = self.has_been_over_for(pass, position, time);
            if is_over && queued.is_left_to_runner() {
                self.queue.remove(position);
            } else {
                position += 1;
            }
        }
    }

    /// Whether the outage of the event at `position` has been over for `time`.
    fn has_been_over_for(&self, pass: &mut Pass<'_>, position: usize, time: Duration) -> bool {
        let Queued { event, seen, .. } = self.entry(position);
        let is_old_recovery = pass.has_reached(*seen + time) && !event.is_alarm();
        let is_replaced = self.successors(position).any(|later| pass.has_reached(later.seen + time));

        // An alarm about an app on a dead server would never be replaced, because `prune` drops its recovery. So it
        // counts as over once the server has been dead for `time`. If the outage does go on, the next runner finds it
        // again.
        let dead_server = pass.world.member(&event.node).filter(|member| member.state == State::Dead);
        let has_died =
            event.app.is_some() && dead_server.is_some_and(|member| pass.has_reached(member.since + time));

        is_old_recovery || is_replaced || has_died
    }

    /// Drops the events that the runner creates for itself, so that no other node needs to keep them. These are the
    /// events with `Due::Always`, such as reminders, and the first `app-up` of an app that was not known to be down.
    pub fn drop_runners_own(&mut self) {
        // Decide first, because a removal changes what `previous` finds.
        let is_dropped: Vec<bool> =
            (0..self.queue.len()).map(|position| self.is_runners_own(position)).collect();
        let mut is_dropped = is_dropped.into_iter();
        self.queue.retain(|_| is_dropped.next() == Some(false));
    }

    fn is_runners_own(&self, position: usize) -> bool {
        let queued = self.entry(position);
        let is_first_result = queued.event.is_first_result() && self.previous(position).is_none();
        queued.is_left_to_runner() && (queued.due == Due::Always || is_first_result)
    }

    /// Empties the queue, and counts its events as lost.
    pub fn drop_all(&mut self) {
        self.dropped += self.queue.len();
        self.queue.clear();
    }

    /// Drops the waiting alarms on topics that the handler no longer subscribes to after a reload. `me` is this node's
    /// name.
    pub fn reconfigure(&mut self, config: &Config, me: &str) {
        self.queue.retain(|queued| {
            queued.is_in_flight || !queued.event.is_alarm() || filter::follows(config, me, &queued.event)
        });
    }
}
