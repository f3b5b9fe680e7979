//! The events that a handler has not delivered yet, in order.
//!
//! An *alarm* begins an outage, and a *recovery* ends it. A later event *replaces* an earlier one about the same
//! *subject*, such as an app on a node. The earlier event may still stay queued, so that an outage is reported even if
//! it is over before its alarm is sent.
//!
//! Every node queues the changes that it sees, so that another node can send them if the runner dies. An event is *in
//! flight* while a run is sending it.
//!
//! `adding` and `pruning` decide which events enter and leave the queue, and `queued` says when one is ready.

mod adding;
mod pruning;
mod queued;

use core::time::Duration;

use super::outages::Outages;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::saved_event::SavedEvent;
use crate::delivery::runs::context::Pass;
use crate::limits::HANDLER_QUEUE_MAX;
use crate::time::Instant;
pub use queued::{Due, Queued};

/// One handler's queue of events.
#[derive(Default)]
pub struct Backlog {
    queue: Vec<Queued>,
    /// How many events were lost since that was last logged.
    dropped: usize,
}

impl Backlog {
    /// The positions of the events that may be sent now. An event is ready once its own delay is over. It is also sent
    /// when a later event of its subject is ready, so that the two stay in order.
    pub fn ready(&self, pass: &mut Pass<'_>, config: &Config, outages: &Outages) -> Vec<usize> {
        let mut ready = Vec::new();
        for (position, queued) in self.queue.iter().enumerate() {
            if queued.is_ready(pass, config, outages)
                || self.successors(position).any(|later| later.is_ready(pass, config, outages))
            {
                ready.push(position);
            }
        }
        ready
    }

    /// Notes that a run is sending the event at `position`, and counts that attempt.
    pub fn set_in_flight(&mut self, position: usize) {
        let queued = &mut self.queue[position];
        queued.is_in_flight = true;
        queued.attempts = queued.attempts.saturating_add(1);
    }

    /// Removes the events of a run that has succeeded.
    pub fn remove_in_flight(&mut self) {
        self.queue.retain(|queued| !queued.is_in_flight);
    }

    /// Lets the events of a failed run wait for the next one.
    pub fn requeue_in_flight(&mut self) {
        for queued in &mut self.queue {
            queued.is_in_flight = false;
        }
    }

    pub fn entry(&self, position: usize) -> &Queued {
        &self.queue[position]
    }

    pub fn event(&self, position: usize) -> &Occurrence {
        &self.queue[position].event
    }

    pub fn events(&self) -> impl Iterator<Item = &Occurrence> {
        self.queue.iter().map(|queued| &queued.event)
    }

    /// The last event that the one at `position` replaces.
    pub fn previous(&self, position: usize) -> Option<&Occurrence> {
        let event = self.event(position);
        self.queue[..position].iter().map(|queued| &queued.event).rfind(|earlier| event.replaces(earlier))
    }

    /// The events that replace the one at `position`.
    fn successors(&self, position: usize) -> impl Iterator<Item = &Queued> {
        let event = self.event(position);
        self.queue[position + 1..].iter().filter(move |later| later.event.replaces(event))
    }

    /// The first later event that ends the state which the event at `position` reports. For `app-down`, that may be
    /// `app-up`. An event of the same kind does not end it. Neither does `app-maint` end an alarm, because the outage
    /// may go on after the maintenance.
    pub fn ending(&self, position: usize) -> Option<&Queued> {
        let event = self.event(position);
        self.successors(position).find(|later| {
            let interrupts = later.event.kind == EventKind::AppMaint && event.is_alarm();
            later.event.kind != event.kind && !interrupts
        })
    }

    /// Whether the queue has an event that replaces `event`, or that `event` replaces.
    pub fn has_subject_of(&self, event: &Occurrence) -> bool {
        self.events().any(|queued| queued.replaces(event) || event.replaces(queued))
    }

    /// Whether a run has failed to send one of the queued events.
    pub fn has_failed_events(&self) -> bool {
        // `attempts` includes a run that is under way. So an event in flight has only failed if it has more than one
        // attempt.
        self.queue.iter().any(|queued| queued.attempts > u32::from(queued.is_in_flight))
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.queue.len() >= HANDLER_QUEUE_MAX
    }

    /// The backlog for the state file. The events of a run that is under way count as not delivered.
    pub fn saved(&self) -> Vec<SavedEvent> {
        self.queue
            .iter()
            .map(|queued| SavedEvent::new(&queued.event, queued.seen_unix, queued.attempts))
            .collect()
    }

    /// Queues the events from the state file. If there are too many, the oldest are left out. `unix_now` is `now` in
    /// seconds since 1970.
    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: Vec<SavedEvent>) {
        let excess = saved.len().saturating_sub(HANDLER_QUEUE_MAX);
        for saved in saved.into_iter().skip(excess) {
            let attempts = saved.attempts;
            // `saved.at` is when the event was seen, or 0 if the date was unknown. Convert it to this process's clock.
            let seen_unix = if saved.at == 0 { unix_now } else { saved.at };
            let seen = now - Duration::from_secs(unix_now.saturating_sub(seen_unix));

            let Some(event) = saved.occurrence() else { continue };
            // A reminder repeats an alarm on purpose, so it is sent although the same alarm was sent before.
            let due = if event.is_reminder() { Due::Always } else { Due::UnlessSent };
            self.queue.push(Queued { attempts, due, ..Queued::new(seen, seen_unix, config.after, event) });
        }
    }
}
