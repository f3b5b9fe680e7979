//! The events of one run, brought up to date with what has happened while they waited.
//!
//! They come from the *backlog*, the queue of unsent events. The *log* has the last event that was sent about each
//! *subject*, such as an app on a node. An *alarm* begins an outage, and a *recovery* ends it. If a server has returned
//! while its alarm waited, that alarm is *over*, and the message can say "was down" instead of "is down".
//!
//! A handler *wants* the events that it has subscribed to. The others in a batch only go into the log.

use super::backlog::{Backlog, Due, Queued};
use super::filter;
use super::outages::Outages;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::records::alert_log::AlertLog;
use crate::time::Instant;

/// The events of one run.
pub struct Batch {
    /// At least one event. The events of one subject are in order.
    pub items: Vec<Item>,
    /// The number of this attempt to send the first event, counting from 1.
    pub attempt: u32,
}

/// One event in a batch.
pub struct Item {
    pub event: Occurrence,
    /// The event's position in the backlog.
    pub position: usize,
    /// When this node saw the event.
    pub seen: Instant,
    /// A later event has replaced this one.
    pub is_over: bool,
    /// Whether the handler gets the event. If not, it only goes into the log.
    pub is_wanted: bool,
}

impl Batch {
    /// Collects the events at these `positions` in the backlog. There must be at least one.
    pub fn new(
        config: &Config,
        backlog: &Backlog,
        log: &AlertLog,
        outages: &Outages,
        positions: &[usize],
    ) -> Self {
        let items = positions.iter().map(|&position| Item::new(config, backlog, log, outages, position));
        Self { items: items.collect(), attempt: backlog.entry(positions[0]).attempts.saturating_add(1) }
    }

    /// A batch with one made-up event, for testing a handler.
    pub fn for_test(event: Occurrence) -> Self {
        let item = Item { event, position: 0, seen: Instant::ZERO, is_over: false, is_wanted: true };
        Self { items: vec![item], attempt: 1 }
    }

    pub fn events(&self) -> impl Iterator<Item = &Occurrence> {
        self.items.iter().map(|item| &item.event)
    }

    pub fn wanted(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| item.is_wanted)
    }

    /// The wanted events that are still true.
    pub fn current(&self) -> impl Iterator<Item = &Item> {
        self.wanted().filter(|item| !item.is_over)
    }

    /// Whether the handler wants any of the events.
    pub fn is_wanted(&self) -> bool {
        self.wanted().next().is_some()
    }

    /// Whether all events are *local*: raised only by the node that they are about, like the loss of its quorum.
    pub fn is_local(&self) -> bool {
        self.events().all(|event| event.kind.is_local())
    }
}

impl Item {
    fn new(config: &Config, backlog: &Backlog, log: &AlertLog, outages: &Outages, position: usize) -> Self {
        let queued = backlog.entry(position);
        // The queued events of the same subject: the one before this event, and the one that ends its state.
        let previous = backlog.previous(position);
        let ending = backlog.ending(position);

        let mut event = match (queued.event.is_alarm(), queued.due) {
            // An ordinary alarm, and not for example a reminder, whose outage still lasts.
            (true, Due::UnlessSent) if ending.is_none() => with_latest_cause(&queued.event, outages),
            // A recovery whose alarm is not in the backlog, and may have been sent by another node.
            (false, _) if previous.is_none() => with_whole_outage(queued, log),
            _ => queued.event.clone(),
        };
        // If the outage is already over, add the time of its end.
        if let (Some(ending), Some(outage)) = (ending, &mut event.outage) {
            outage.ended.get_or_insert(ending.seen_unix);
        }

        let is_wanted = is_wanted(config, log, queued, previous);
        Self { event, position, seen: queued.seen, is_over: ending.is_some(), is_wanted }
    }

    /// Whether it is an alarm that is still true.
    pub fn is_firing(&self) -> bool {
        self.event.is_alarm() && !self.is_over
    }
}

/// Whether the handler gets `queued`. `previous` is the event that `queued` replaces in the backlog.
fn is_wanted(config: &Config, log: &AlertLog, queued: &Queued, previous: Option<&Occurrence>) -> bool {
    let event = &queued.event;

    // An operator who puts a failed server into maintenance knows of its alarm. The same event then comes again, marked
    // as *planned*, and needs no second message.
    let known = previous.or(log.last_about(event).map(|alert| &alert.event));
    if event.is_planned() && known.is_some_and(|known| known.kind == event.kind && !known.is_planned()) {
        return false;
    }

    let follows_an_alarm = match previous {
        Some(previous) => previous.is_alarm(),
        None => log.open_alarms(event).next().is_some(),
    };
    // A recovery that closes an alarm has its own, wider filter. So has one that must be sent whatever the log says.
    if !event.is_alarm() && (follows_an_alarm || queued.due == Due::Always) {
        filter::wants_recovery(config, event.kind)
    } else {
        filter::wants(config, event)
    }
}

/// The alarm with its current cause, which may have changed while it waited. For example, an alarm about failing
/// handlers may have to name more of them by now. `key` identifies the cause, and must be the same.
fn with_latest_cause(alarm: &Occurrence, outages: &Outages) -> Occurrence {
    match outages.alarm_about(alarm) {
        Some(latest) if !alarm.key().is_empty() && latest.key() == alarm.key() => latest.clone(),
        _ => alarm.clone(),
    }
}

/// The recovery with the earliest known start of its outage. The node that sent the alarm may have seen the outage
/// begin earlier than this one.
fn with_whole_outage(recovery: &Queued, log: &AlertLog) -> Occurrence {
    let mut event = recovery.event.clone();

    // `whole` is the outage as the sent alarm describes it, ended by this recovery. Use it if it began earlier.
    if let Some(sent) = log.open_alarms(&recovery.event).next()
        && sent.event.has_subject_of(&event)
        && let Some(whole) = sent.event.ended(recovery.seen_unix)
        && event.outage.as_ref().is_none_or(|own| whole.since < own.since)
    {
        event.outage = Some(whole);
    }
    event
}
