//! The events that a handler has not delivered yet, in order.
//!
//! An *alarm* begins an outage, and a *recovery* ends it. A later event *replaces* an earlier one about the same *subject*,
//! such as an app on a node. The *log* has the last event that any node has sent about each subject.
//!
//! Comparing the open outages with the log would miss an outage that ends before its alarm is sent. So every node queues
//! the changes that it sees, and drops them when the log shows that they were sent. Here, a *standby* is any node but the
//! runner; it keeps its queue in case it has to take over. It only sends its *local* events, which no other node knows of,
//! such as the loss of its quorum.

use core::time::Duration;

use super::filter;
use super::outages::Outages;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, SavedEvent};
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::AlertLog;
use crate::delivery::runs::context::Pass;
use crate::limits::{ALERT_AGE_MAX, HANDLER_QUEUE_AGE_MAX, HANDLER_QUEUE_MAX};
use crate::membership::State;
use crate::time::Instant;

/// With `group`, a maintenance is reported in one message when it ends, unless it lasts longer than this.
const MAINT_REPORTED_AFTER: Duration = Duration::from_secs(900);
/// With `group`, a node waits this long before it reports that it has no quorum because it never saw some voters.
const FIRST_QUORUM_WITHIN: Duration = Duration::from_secs(600);
/// If a whole site is overloaded, or its pages lack the text that the check expects, the site's alarm says enough. With
/// `group`, a server of that site only gets its own alarm once it has been down for this long.
const INHIBITED_FOR: Duration = Duration::from_secs(120);
/// The events that are only sent if they close an alarm.
const ONLY_CLOSING: &[EventKind] = &[
    EventKind::HandlerRecovered,
    EventKind::AppRemoved,
    EventKind::CertificateRenewed,
    EventKind::NameRecovered,
    EventKind::CopyRecovered,
    EventKind::HandOverRecovered,
    EventKind::StandbyRecovered,
    EventKind::DataCopyRecovered,
    EventKind::WritesRecovered,
    EventKind::PrimaryRecovered,
    EventKind::SetupRecovered,
    EventKind::RenewalRecovered,
];

#[derive(Default)]
pub struct Backlog {
    queue: Vec<Queued>,
    /// How many events were lost since that was last logged.
    dropped: usize,
}

/// An event in the backlog.
pub struct Queued {
    pub event: Occurrence,
    pub due: Due,
    /// When this node saw the event.
    pub seen: Instant,
    /// When this node saw the event, in seconds since 1970. It is 0 if the date was unknown.
    pub seen_unix: u64,
    pub attempts: u32,
    /// When the outage will have lasted long enough for an alarm.
    pending_until: Instant,
    /// The run that is under way is sending it.
    is_in_flight: bool,
}

/// Whether the alert log can make a queued event unnecessary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// The event is dropped if the log has it, or has a newer alert.
    UnlessSent,
    /// A reminder, a follow-up or a correction, which is sent whatever the log says.
    Always,
}

impl Backlog {
    /// Adds an event, unless it ends an outage that nobody needs to hear of.
    pub fn push(&mut self, pass: &Pass<'_>, config: &Config, log: &AlertLog, event: Occurrence, due: Due) {
        let world = pass.world;

        let only_closes = due == Due::UnlessSent && ONLY_CLOSING.contains(&event.kind);
        let is_news = !only_closes && filter::follows(config, world.node, &event);
        if !is_news && !self.has_open_alarm(log, &event) {
            return;
        }

        if event.is_alarm() && event.kind.is_about_site() && config.group.is_some() {
            self.cancel_recovery(&event);
        }
        if !event.is_alarm() {
            let cancelled = self.cancel_alarms(pass, config, &event);
            if cancelled > 0 && event.kind != EventKind::NodeLeft && !self.has_open_alarm(log, &event) {
                return;
            }
        }

        if self.is_full() {
            self.drop_oldest();
        }
        let after = shortest_outage(world, config, event.kind);
        self.queue.push(Queued { due, ..Queued::new(pass.now, world.unix_now, after, event) });
    }

    /// Whether `event` replaces an alarm, be it queued or sent.
    fn has_open_alarm(&self, log: &AlertLog, event: &Occurrence) -> bool {
        match self.queue.iter().rfind(|queued| event.replaces(&queued.event)) {
            Some(last) => last.event.is_alarm(),
            None => log.open_alarms(event).next().is_some(),
        }
    }

    /// Drops the waiting alarms that `recovery` shows to be needless. Returns their number.
    fn cancel_alarms(&mut self, pass: &Pass<'_>, config: &Config, recovery: &Occurrence) -> usize {
        let before = self.queue.len();
        self.queue.retain(|queued| !queued.is_cancelled_by(pass, config, recovery));
        before - self.queue.len()
    }

    /// Drops the waiting recovery that `alarm` replaces. A site that fails again before its recovery was sent has had
    /// only one outage, and needs no second alarm.
    fn cancel_recovery(&mut self, alarm: &Occurrence) {
        self.queue.retain(|queued| {
            queued.attempts > 0 || queued.event.is_alarm() || !alarm.replaces(&queued.event)
        });
    }

    /// Drops the oldest event to make room. Events about sites go last, because they say more than those about their
    /// servers.
    fn drop_oldest(&mut self) {
        let oldest =
            self.queue.iter().position(|queued| !queued.is_in_flight && !queued.event.kind.is_about_site());
        self.queue.remove(oldest.unwrap_or(0));
        self.dropped += 1;
    }

    /// Drops the events that are obsolete or too old. Returns how many were lost since the last call.
    pub fn prune(&mut self, pass: &mut Pass<'_>, config: &Config, log: &AlertLog) -> usize {
        // People still want to hear of last night's outage. A handler that moves an address must not replay it.
        let age_max = if config.place == Place::OnePerSide { ALERT_AGE_MAX } else { HANDLER_QUEUE_AGE_MAX };

        let mut position = 0;
        while let Some(queued) = self.queue.get(position) {
            let is_obsolete = self.is_obsolete(pass.world, config, log, position);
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

    fn is_obsolete(&self, world: &World<'_>, config: &Config, log: &AlertLog, position: usize) -> bool {
        let Queued { event, due, .. } = self.entry(position);

        // If the server comes back, the comparison with the log finds the recovery again.
        let has_died = world.member(&event.node).is_some_and(|member| member.state == State::Dead);
        if event.kind == EventKind::AppUp && has_died {
            return true;
        }
        if *due == Due::Always {
            return false;
        }

        // A match in the log only counts for the first queued event of a subject. With `down, up` queued and an old `up` in
        // the log, the new `up` is still needed.
        let is_sent = log.has_sent(event) && self.previous(position).is_none();
        // It is also obsolete if a sent event rests on newer gossip, or if the same alarm was sent about another server.
        is_sent || log.is_ahead_of(world, event) || log.is_covered_by_peer(world, config, event)
    }

    /// The recoveries that `prune` has dropped while their server was dead, although their alarm is still waiting.
    pub fn lost_recoveries(&self, world: &World<'_>, outages: &Outages) -> Vec<Occurrence> {
        let mut recoveries = Vec::new();
        for (position, event) in self.events().enumerate() {
            if event.is_alarm() && self.successors(position).next().is_none() {
                match outages.current(world, event) {
                    Some(recovery) if recovery.kind == EventKind::AppUp => recoveries.push(recovery),
                    _ => {}
                }
            }
        }
        recoveries
    }

    /// Drops the outages that have been over for more than `time`, except local ones. The runner has either reported
    /// them, or never saw them.
    pub fn drop_ended(&mut self, pass: &mut Pass<'_>, time: Duration) {
        let mut position = 0;
        while let Some(queued) = self.queue.get(position) {
            let is_old_recovery = pass.has_reached(queued.seen + time) && !queued.event.is_alarm();
            let has_ended = self.successors(position).any(|later| pass.has_reached(later.seen + time));
            // `prune` drops the recovery of a dead server's app. If the outage lasts, the next runner finds it again.
            let has_died = queued.event.app.is_some()
                && (pass.world.member(&queued.event.node)).is_some_and(|member| {
                    member.state == State::Dead && pass.has_reached(member.since + time)
                });

            if queued.is_left_to_runner() && (is_old_recovery || has_ended || has_died) {
                self.queue.remove(position);
            } else {
                position += 1;
            }
        }
    }

    /// Drops the events that a standby leaves to the runner. The runner makes its own reminders and corrections, and
    /// knows which apps it saw start.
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

    pub fn drop_all(&mut self) {
        self.dropped += self.queue.len();
        self.queue.clear();
    }

    /// Drops the alarms that a reloaded handler no longer follows.
    pub fn reconfigure(&mut self, config: &Config, me: &str) {
        self.queue.retain(|queued| {
            queued.is_in_flight || !queued.event.is_alarm() || filter::follows(config, me, &queued.event)
        });
    }

    // Runs.

    /// The positions of the events that may be sent now. If an event is ready, so are the earlier events of its
    /// subject.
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

    pub fn mark_in_flight(&mut self, position: usize) {
        let queued = &mut self.queue[position];
        queued.is_in_flight = true;
        queued.attempts = queued.attempts.saturating_add(1);
    }

    pub fn remove_in_flight(&mut self) {
        self.queue.retain(|queued| !queued.is_in_flight);
    }

    pub fn requeue_in_flight(&mut self) {
        for queued in &mut self.queue {
            queued.is_in_flight = false;
        }
    }

    // Queries and the state file.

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

    /// The first event that ends the state at `position`. Maintenance only interrupts an outage.
    pub fn ending(&self, position: usize) -> Option<&Queued> {
        let event = self.event(position);
        self.successors(position).find(|later| {
            let interrupts = later.event.kind == EventKind::AppMaint && event.is_alarm();
            later.event.kind != event.kind && !interrupts
        })
    }

    /// Whether an event about the subject of `event` is waiting, or one that it would replace.
    pub fn has_subject_of(&self, event: &Occurrence) -> bool {
        self.events().any(|queued| queued.replaces(event) || event.replaces(queued))
    }

    pub fn has_failed_events(&self) -> bool {
        // An attempt that is still under way is counted already, but has not failed.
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

    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: Vec<SavedEvent>) {
        let excess = saved.len().saturating_sub(HANDLER_QUEUE_MAX);
        for saved in saved.into_iter().skip(excess) {
            let attempts = saved.attempts;
            let seen_unix = if saved.at == 0 { unix_now } else { saved.at };
            let seen = now - Duration::from_secs(unix_now.saturating_sub(seen_unix));

            let Some(event) = saved.occurrence() else { continue };
            let due = if event.is_reminder() { Due::Always } else { Due::UnlessSent };
            self.queue.push(Queued { attempts, due, ..Queued::new(seen, seen_unix, config.after, event) });
        }
    }
}

impl Queued {
    /// Queues an event that was never attempted. An alarm is pending until its outage has lasted for `after`.
    fn new(seen: Instant, seen_unix: u64, after: Duration, event: Occurrence) -> Self {
        let pending_until = match &event.outage {
            Some(outage) if event.is_alarm() => {
                let age = Duration::from_secs(seen_unix.saturating_sub(outage.since));
                seen + after.saturating_sub(age)
            }
            _ => seen,
        };
        Self { event, due: Due::UnlessSent, seen, seen_unix, attempts: 0, pending_until, is_in_flight: false }
    }

    /// When the outage has lasted long enough for an alarm.
    fn fires_at(&self, world: &World<'_>, config: &Config) -> Instant {
        let is_inhibited = self.event.kind == EventKind::AppDown
            && !self.event.is_failed_turn()
            && config.group.is_some()
            && world.app(self.event.app_name()).is_some_and(|app| app.explains_failure_of(&self.event.node));

        if is_inhibited { self.pending_until.max(self.seen + INHIBITED_FOR) } else { self.pending_until }
    }

    fn is_ready(&self, pass: &mut Pass<'_>, config: &Config, outages: &Outages) -> bool {
        if !pass.has_reached(self.fires_at(pass.world, config)) {
            return false;
        }

        let awaits_end_of_maintenance = config.group.is_some()
            && self.due == Due::UnlessSent
            && self.event.is_planned()
            && outages.is_in_maintenance(&self.event.node);
        !awaits_end_of_maintenance || pass.has_reached(self.seen + MAINT_REPORTED_AFTER)
    }

    /// Whether `recovery` makes this alarm unnecessary. That is so if the outage was too short, or if only this node
    /// was cut off.
    fn is_cancelled_by(&self, pass: &Pass<'_>, config: &Config, recovery: &Occurrence) -> bool {
        if self.is_in_flight || !recovery.replaces(&self.event) {
            return false;
        }

        // `was_cut` means that the member was running all the time, while this node had no quorum.
        let was_false_alarm = match (&self.event.outage, &recovery.outage) {
            (Some(begun), Some(ended)) => {
                self.event.is_alarm() && ended.was_cut && begun.since == ended.since
            }
            _ => false,
        };
        pass.now < self.fires_at(pass.world, config) || was_false_alarm
    }

    fn is_left_to_runner(&self) -> bool {
        !self.is_in_flight && !self.event.kind.is_local()
    }
}

/// How long an outage must last to get an alarm.
fn shortest_outage(world: &World<'_>, config: &Config, kind: EventKind) -> Duration {
    let is_new_cluster = kind == EventKind::NoQuorum && config.group.is_some() && world.never_seen.is_some();
    if is_new_cluster { config.after.max(FIRST_QUORUM_WITHIN) } else { config.after }
}
