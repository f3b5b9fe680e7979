//! The events that a handler has not delivered yet, in order.
//!
//! The record alone would lose an outage that ends before it is told. So every node lists the changes that it sees, and
//! drops them when the record shows that people know.

use core::time::Duration;

use super::filter;
use super::outages::Outages;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, SavedEvent};
use crate::delivery::inputs::world::World;
use crate::delivery::records::told::Told;
use crate::delivery::runs::context::Turn;
use crate::limits::{ALERT_AGE_MAX, HANDLER_QUEUE_AGE_MAX, HANDLER_QUEUE_MAX};
use crate::membership::State;
use crate::time::Instant;

/// With `group`, a maintenance is told in one message when it ends, unless it lasts longer than this.
const MAINT_TOLD_AFTER: Duration = Duration::from_secs(900);
/// With `group`, a node waits this long before it reports that it has no quorum because it never saw some voters.
const FIRST_QUORUM_WITHIN: Duration = Duration::from_secs(600);

#[derive(Default)]
pub struct Backlog {
    pub events: Vec<Queued>,
    /// Events lost since the last report.
    dropped: usize,
}

pub struct Queued {
    pub event: Occurrence,
    /// When this node saw it.
    pub seen: Instant,
    /// The same in seconds since 1970; 0 if unknown.
    at_unix: u64,
    /// Until then the outage is too short to be told.
    counts_from: Instant,
    pub attempts: u32,
    /// It is due even if the record has it, or is ahead of it.
    pub is_forced: bool,
    /// It is part of the run that is under way.
    is_running: bool,
}

/// An event as a run tells it.
pub struct Item {
    /// In the backlog.
    pub position: usize,
    /// The outage of an alarm that is over has its end.
    pub event: Occurrence,
    /// A later event has replaced it.
    pub is_over: bool,
    /// False if it only goes into the record.
    pub is_wanted: bool,
}

impl Backlog {
    /// Adds an event, unless it ends an outage that nobody needs to hear of.
    pub fn push(
        &mut self,
        turn: &Turn<'_>,
        config: &Config,
        told: &Told,
        event: Occurrence,
        is_forced: bool,
    ) {
        let world = turn.world;
        let is_open = |this: &Self| match this.events.iter().rfind(|it| event.replaces(&it.event)) {
            Some(last) => last.event.is_alarm(),
            None => told.open(&event).next().is_some(),
        };
        // These exist only to close an alarm.
        let closing = [EventKind::HandlerRecovered, EventKind::AppRemoved, EventKind::CertificateRenewed];
        let only_closes = closing.contains(&event.kind) && !is_forced;
        if (only_closes || !filter::follows(config, world.node, &event)) && !is_open(self) {
            return;
        }
        let is_taken_back = !event.is_alarm() && self.take_back(turn.now, &event);
        if is_taken_back && event.kind != EventKind::NodeLeft && !is_open(self) {
            return;
        }
        if self.is_full() {
            self.events.remove(self.events.iter().position(|it| !it.is_running).unwrap_or(0));
            self.dropped += 1;
        }
        let is_first =
            event.kind == EventKind::NoQuorum && config.group.is_some() && world.never_seen.is_some();
        let after = if is_first { config.after.max(FIRST_QUORUM_WITHIN) } else { config.after };
        self.events.push(Queued { is_forced, ..Queued::new(turn.now, world.unix_now, after, event) });
    }

    /// Drops the waiting alarms of the outage that `recovery` ends, if it was too short, or if only this node was cut
    /// off. Returns whether there were any.
    fn take_back(&mut self, now: Instant, recovery: &Occurrence) -> bool {
        let cut_since = recovery.outage.as_ref().filter(|it| it.was_cut).map(|it| it.since);
        let was_cut =
            |alarm: &Occurrence| alarm.outage.as_ref().is_some_and(|it| Some(it.since) == cut_since);
        let before = self.events.len();
        self.events.retain(|queued| {
            let is_void = now < queued.counts_from || (queued.event.is_alarm() && was_cut(&queued.event));
            queued.is_running || !is_void || !recovery.replaces(&queued.event)
        });
        self.events.len() < before
    }

    /// Drops the events that the record has or is ahead of, and those that are too old. Returns how many were lost.
    pub fn prune(&mut self, turn: &mut Turn<'_>, config: &Config, told: &Told) -> usize {
        // People still want to hear of last night's outage. A handler that moves an address must not replay it.
        let age_max = if config.place == Place::OnePerSide { ALERT_AGE_MAX } else { HANDLER_QUEUE_AGE_MAX };
        let mut index = 0;
        while let Some(queued) = self.events.get(index) {
            let is_first = || !self.events[..index].iter().any(|before| queued.event.replaces(&before.event));
            let is_known = !queued.is_forced
                && (told.is_ahead_of(turn.world, &queued.event)
                    || (told.has(&queued.event) && is_first())
                    || told.is_told_for_all(turn.world, config, &queued.event));
            // If the server comes back, the comparison with the record finds the recovery again.
            let has_died = turn.world.member(&queued.event.node).is_some_and(|it| it.state == State::Dead);
            let is_known = is_known || (queued.event.kind == EventKind::AppUp && has_died);
            let is_old = turn.has_reached(queued.seen.max(queued.counts_from) + age_max);
            if queued.is_running || !(is_known || is_old) {
                index += 1;
                continue;
            }
            self.dropped += usize::from(!is_known);
            self.events.remove(index);
        }
        core::mem::take(&mut self.dropped)
    }

    /// The recoveries that `prune` has dropped while their server was dead, although their alarm is still waiting.
    pub fn lost_recoveries(&self, world: &World<'_>, outages: &Outages) -> Vec<Occurrence> {
        let mut found = Vec::new();
        for (at, alarm) in self.events().enumerate().filter(|(_, event)| event.is_alarm()) {
            if !self.events().skip(at + 1).any(|later| later.replaces(alarm)) {
                found.extend(outages.current(world, alarm).filter(|event| event.kind == EventKind::AppUp));
            }
        }
        found
    }

    /// Drops what has been over for more than `time`, except local events. The runner has told it, or never saw it.
    pub fn drop_ended(&mut self, turn: &mut Turn<'_>, time: Duration) {
        let is_old: Vec<bool> = self.events.iter().map(|it| turn.has_reached(it.seen + time)).collect();
        let is_over = |(at, queued): (usize, &Queued)| {
            let is_replaced = (at + 1..is_old.len())
                .any(|later| is_old[later] && self.event(later).replaces(&queued.event));
            !queued.is_running
                && !queued.event.kind.is_local()
                && (is_replaced || (is_old[at] && !queued.event.is_alarm()))
        };
        let mut is_over = self.events.iter().enumerate().map(is_over).collect::<Vec<_>>().into_iter();
        self.events.retain(|_| is_over.next() == Some(false));
    }

    /// Another node is the runner, and makes its own reminders and corrections.
    pub fn drop_forced(&mut self) {
        self.events.retain(|it| !it.is_forced || it.is_running || it.event.kind.is_local());
    }

    pub fn drop_all(&mut self) {
        self.dropped += self.events.drain(..).count();
    }

    /// The positions of the events that are ready to be told.
    pub fn next(&self, turn: &mut Turn<'_>, config: &Config, outages: &Outages) -> Vec<usize> {
        let mut is_held = |queued: &Queued| {
            let in_maint =
                || outages.iter().any(|alarm| alarm.node == queued.event.node && alarm.is_planned());
            let awaits_end =
                config.group.is_some() && queued.event.is_planned() && !queued.is_forced && in_maint();
            !turn.has_reached(queued.counts_from)
                || (awaits_end && !turn.has_reached(queued.seen + MAINT_TOLD_AFTER))
        };
        let held: Vec<bool> = self.events.iter().map(&mut is_held).collect();
        // An event that is free takes the earlier ones of its subject along.
        let takes_along = |later: usize, at| !held[later] && self.event(later).replaces(self.event(at));
        (0..held.len()).filter(|&at| (at..held.len()).any(|later| takes_along(later, at))).collect()
    }

    pub fn event(&self, at: usize) -> &Occurrence {
        &self.events[at].event
    }

    pub fn events(&self) -> impl Iterator<Item = &Occurrence> {
        self.events.iter().map(|queued| &queued.event)
    }

    /// The events at `positions`, as a run would tell them.
    pub fn items(&self, config: &Config, told: &Told, outages: &Outages, positions: &[usize]) -> Vec<Item> {
        let item = |&at: &usize| {
            let Queued { event, is_forced, .. } = &self.events[at];
            let queued = self.events[..at].iter().rfind(|it| event.replaces(&it.event)).map(|it| &it.event);
            let open = told.open(event).next().map(|word| &word.event);
            let before = queued.or(open).filter(|it| it.is_alarm());
            let known = queued.or(told.last(event).map(|word| &word.event));
            let is_acknowledgement =
                event.is_planned() && known.is_some_and(|it| it.kind == event.kind && !it.is_planned());
            let is_wanted =
                filter::wants(config, event, before.is_some() || *is_forced) && !is_acknowledgement;
            // Maintenance does not end the outage that it interrupts.
            let ends = |later: &Occurrence| {
                later.kind != event.kind && !(later.kind == EventKind::AppMaint && event.is_alarm())
            };
            let next = self.events[at + 1..].iter().find(|it| it.event.replaces(event) && ends(&it.event));
            // More handlers may have failed while it waited.
            let is_same = |it: &&Occurrence| it.has_subject_of(event) && it.key() == event.key();
            let may_grow = !is_forced && next.is_none() && event.is_alarm() && !event.key().is_empty();
            let mut event = outages.iter().find(|it| may_grow && is_same(it)).unwrap_or(event).clone();
            let began_before = |alarm: &Occurrence, at| alarm.outage.as_ref().is_some_and(|it| it.since < at);
            // The node that told the alarm may have seen more of the outage.
            if let Some(alarm) =
                open.filter(|it| queued.is_none() && it.has_subject_of(&event) && !event.is_alarm())
                && event.outage.as_ref().is_none_or(|own| began_before(alarm, own.since))
            {
                event.outage = alarm.ended(self.events[at].at_unix);
            }
            if let (Some(next), Some(outage)) = (next, &mut event.outage) {
                outage.ended.get_or_insert(next.at_unix);
            }
            Item { position: at, event, is_over: next.is_some(), is_wanted }
        };
        positions.iter().map(item).collect()
    }

    /// Marks the events of a run. Returns the first one.
    pub fn begin(&mut self, items: &[Item]) -> &Queued {
        for item in items {
            let queued = &mut self.events[item.position];
            queued.is_running = true;
            queued.attempts = queued.attempts.saturating_add(1);
        }
        &self.events[items[0].position]
    }

    pub fn end(&mut self, succeeded: bool) {
        self.events.retain_mut(|it| !(core::mem::take(&mut it.is_running) && succeeded));
    }

    /// Whether an event about the subject of `event` is waiting, or one that it would replace.
    pub fn concerns(&self, event: &Occurrence) -> bool {
        self.events.iter().any(|it| it.event.replaces(event) || event.replaces(&it.event))
    }

    pub fn has_failed_events(&self) -> bool {
        self.events.iter().any(|queued| queued.attempts > queued.is_running.into())
    }

    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.events.len() >= HANDLER_QUEUE_MAX
    }

    /// The events of a run that is under way count as not delivered.
    pub fn saved(&self) -> Vec<SavedEvent> {
        self.events.iter().map(|it| SavedEvent::new(&it.event, it.at_unix, it.attempts)).collect()
    }

    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: Vec<SavedEvent>) {
        let excess = saved.len().saturating_sub(HANDLER_QUEUE_MAX);
        for saved in saved.into_iter().skip(excess) {
            let at_unix = if saved.at == 0 { unix_now } else { saved.at };
            let attempts = saved.attempts;
            let seen = now - Duration::from_secs(unix_now.saturating_sub(at_unix));
            if let Some(event) = saved.occurrence() {
                let queued = Queued::new(seen, at_unix, config.after, event);
                self.events.push(Queued { attempts, is_forced: queued.event.is_reminder(), ..queued });
            }
        }
    }

    /// Drops the alarms that a reloaded handler no longer follows.
    pub fn reconfigure(&mut self, config: &Config, me: &str) {
        self.events
            .retain(|it| it.is_running || !it.event.is_alarm() || filter::follows(config, me, &it.event));
    }
}

impl Queued {
    fn new(seen: Instant, at_unix: u64, after: Duration, event: Occurrence) -> Self {
        let alarm = if event.is_alarm() { event.outage.as_ref() } else { None };
        let wait =
            alarm.map(|it| after.saturating_sub(Duration::from_secs(at_unix.saturating_sub(it.since))));
        let counts_from = seen + wait.unwrap_or_default();
        Self { event, seen, at_unix, counts_from, attempts: 0, is_forced: false, is_running: false }
    }
}
