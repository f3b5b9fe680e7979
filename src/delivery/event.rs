//! Mode `event`: one run for each event, in order.
//!
//! With `where: one`, every node queues every event. The runner's tag shows the hash of the last event that it delivered.
//! The other nodes then drop that event and all before it, so a new runner continues where the old one stopped.

use core::time::Duration;
use std::collections::VecDeque;

use super::config::{Config, Mode, Place};
use super::context::{HandlerContext, Outbox, Turn};
use super::occurrence::{Occurrence, Outage};
use super::outages::Outages;
use super::output::{HandlerStatus, Phase, ReportKind};
use super::retry::RunResult;
use super::run::{Run, RunInput};
use super::run_state::RunState;
use super::saved::{SavedEvent, SavedQueue};
use super::tag::{Availability, Hash, NUMBER_MAX, Tag};
use super::waiting::Waiting;
use super::world::{AppDecision, World};
use crate::hash::Fnv;
use crate::limits::{HANDLER_QUEUE_AGE_MAX, HANDLER_QUEUE_MAX};
use crate::safety::addresses::Addresses;
use crate::time::Instant;
use crate::view::Instance;

pub struct EventQueue {
    pub state: RunState,
    queue: VecDeque<Queued>,
    /// The event that is being delivered.
    current: Option<Queued>,
    /// The number of this node's last run.
    last_run_number: u32,
    /// The highest run number of any node.
    highest_run_number: u32,
    /// The hash of the last event that this node delivered.
    delivered: Option<u32>,
    /// Events lost since the last report.
    dropped: usize,
    runner_since: Option<Instant>,
    /// The reminders that were due up to this Unix time are queued, here or on the runner.
    reminded_until: Option<u64>,
    /// Another node has delivered an event since this node's last run.
    taken_over: bool,
    /// Apps with exactly one shared `sync` handler, and that handler's name. Events come with its desired set.
    sync_handlers: Vec<(Box<str>, Box<str>)>,
}

struct Queued {
    event: Occurrence,
    since: Instant,
    expires: Instant,
    /// When it happened, in seconds since 1970; 0 if unknown.
    at_unix: u64,
    attempts: u32,
}

impl EventQueue {
    pub fn new(config: &Config, all: &[Config]) -> Self {
        Self {
            state: RunState::new(config, None),
            queue: VecDeque::new(),
            current: None,
            last_run_number: 0,
            highest_run_number: 0,
            delivered: None,
            dropped: 0,
            runner_since: None,
            reminded_until: None,
            taken_over: false,
            sync_handlers: sync_handlers(config, all),
        }
    }

    pub fn reconfigure(&mut self, config: &Config, all: &[Config]) {
        self.sync_handlers = sync_handlers(config, all);
        self.queue.retain(|queued| is_wanted(config, &queued.event));
        self.state.retry.resume();
    }

    /// Queues the event if the handler wants it. A full queue drops its oldest event.
    pub fn push(&mut self, now: Instant, config: &Config, event: &Occurrence) {
        if !is_wanted(config, event) || (self.state.retry.gave_up && !config.place.is_one()) {
            return;
        }
        if self.queue.len() >= HANDLER_QUEUE_MAX {
            self.queue.pop_front();
            self.dropped += 1;
        }
        let expires = now + HANDLER_QUEUE_AGE_MAX;
        self.queue.push_back(Queued { event: event.clone(), since: now, expires, at_unix: 0, attempts: 0 });
    }

    /// Queues a reminder whenever an outage has lasted another `remind`. All nodes keep the same schedule, so a new runner
    /// needs no record of earlier reminders.
    pub fn remind(&mut self, turn: &mut Turn<'_>, config: &Config, outages: &Outages) {
        let Some(every) = config.remind.map(|every| every.as_secs().max(1)) else {
            return self.reminded_until = None;
        };
        let (now, unix_now) = (turn.now, turn.world.unix_now);
        let before = *self.reminded_until.get_or_insert(unix_now);
        for alarm in outages.iter().filter(|alarm| is_wanted(config, alarm)) {
            let Some(outage) = &alarm.outage else { continue };
            let age = |at: u64| at.saturating_sub(outage.since);
            turn.wake_at(Some(now + Duration::from_secs(every - age(unix_now) % every)));
            let is_due = age(unix_now) / every > age(before) / every;
            let is_mine = !config.place.is_one() || self.is_runner() || is_local(alarm);
            // The state of a failed node's apps is old news.
            let is_current =
                alarm.app.is_none() || turn.world.member(&alarm.node).is_some_and(|it| it.state.is_running());
            let reminder =
                Occurrence { outage: Some(Outage { is_reminder: true, ..outage.clone() }), ..alarm.clone() };
            if is_due
                && is_mine
                && is_current
                && self.current.iter().chain(&self.queue).all(|it| it.event != reminder)
            {
                self.push(now, config, &reminder);
            }
        }
        self.reminded_until = Some(unix_now);
    }

    pub fn read_tags(&mut self, world: &World<'_>) {
        for member in world.others() {
            if let Some(tag) = Tag::of(member, &self.state.key) {
                self.handle_tag(tag);
            }
        }
    }

    /// A peer still has this tag of this node. It may be newer than the state file.
    pub fn handle_own_tag(&mut self, now: Instant, unix_now: u64, config: &Config, tag: Tag) {
        match tag.state {
            Availability::Running if tag.number > self.last_run_number => {
                self.state.adopt_orphan(now, unix_now, config, unix_now)
            }
            Availability::Running => return,
            _ if tag.number >= self.last_run_number => self.state.orphan_until = None,
            _ => return,
        }
        (self.last_run_number, self.delivered) = (tag.number, tag.hash.value());
        self.handle_tag(tag);
    }

    /// Drops the event that the tag shows as delivered, and the cluster's events before it.
    fn handle_tag(&mut self, tag: Tag) {
        self.highest_run_number = self.highest_run_number.max(tag.number);
        let Some(delivered) = tag.hash.value() else { return };
        if let Some(index) = self.queue.iter().rposition(|queued| has_hash(&queued.event, delivered)) {
            let later = self.queue.split_off(index + 1);
            self.queue.retain(|queued| is_local(&queued.event));
            self.queue.extend(later);
            self.taken_over = true;
        }
    }

    /// Returns the run to start, if an event is ready.
    pub fn update(&mut self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>) -> Option<Run> {
        let (now, config, world) = (turn.now, handler.config, turn.world);
        self.update_availability(turn, handler);
        let runner = self.state.runner(config, world, self.tag());
        let is_runner = match world.allows(config.place) {
            Ok(()) => runner == Some(world.node),
            Err(_) => handler.alert_waited_too_long && runner.is_none_or(|runner| runner == world.node),
        };
        self.runner_since = is_runner.then(|| self.runner_since.unwrap_or(now));
        self.prune(turn, config, is_runner || runner.is_none() || !config.place.is_one());
        if self.current.is_some() {
            return None;
        }
        if self.queue.is_empty() {
            if self.taken_over {
                self.state.retry.nothing_due(now, config.place);
            }
            self.state.waiting = None;
            return None;
        }
        match self.next(turn, handler, runner) {
            Ok(index) => self.start(turn, handler, index),
            Err(waiting) => {
                self.state.wait(turn, handler, None, waiting);
                None
            }
        }
    }

    /// Other nodes need not wait for the run of a local event.
    fn update_availability(&mut self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>) {
        let is_shared = self.current.as_ref().is_some_and(|queued| !is_local(&queued.event));
        self.state.update_availability(turn, is_shared && !handler.run_is_stuck, handler.hands_over);
    }

    /// Dates new events and drops expired ones. Only a node that `is_responsible` for them reports the loss.
    fn prune(&mut self, turn: &mut Turn<'_>, config: &Config, is_responsible: bool) {
        if config.place == Place::SelfOnly {
            self.queue.retain(|queued| *queued.event.node == *turn.world.node);
        }
        for queued in self.queue.iter_mut().filter(|queued| queued.at_unix == 0) {
            queued.at_unix = turn.world.unix_now;
        }
        let before = self.queue.len();
        self.queue.retain(|queued| !turn.has_reached(queued.expires));
        let count = core::mem::take(&mut self.dropped) + before - self.queue.len();
        if count > 0 && is_responsible {
            turn.out.report(config, None, ReportKind::Dropped { count });
        }
    }

    /// The position of the event to deliver now. There is no debounce, because an event does not change while it waits.
    fn next(
        &self,
        turn: &Turn<'_>,
        handler: &HandlerContext<'_>,
        runner: Option<&str>,
    ) -> Result<usize, Waiting> {
        let config = handler.config;
        if self.state.retry.gave_up {
            return Err(Waiting::GaveUp);
        }
        let delivers_all = !config.place.is_one() || self.is_runner();
        let Some(index) = self.queue.iter().position(|queued| delivers_all || is_local(&queued.event)) else {
            turn.world.allows(config.place).map_err(|reason| Waiting::Safety(reason.clone()))?;
            return Err(self.state.left_to(turn.now, runner));
        };
        let other_run = match is_local(&self.queue[index].event) {
            true => self.state.orphan_until.map(|until| Waiting::Orphan { until }),
            false => handler.other_run.clone(),
        };
        let timers = [self.state.backoff(), self.state.min_interval(config), other_run];
        Waiting::longest(turn.now, timers).or(handler.busy.clone()).map_or(Ok(index), Err)
    }

    fn start(&mut self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>, index: usize) -> Option<Run> {
        let (config, world) = (handler.config, turn.world);
        let mut queued = self.queue.remove(index)?;
        queued.attempts = queued.attempts.saturating_add(1);
        let (event, attempt) = (queued.event.clone(), queued.attempts);
        let is_shared = config.place.is_one() && !is_local(&event);
        // A local event gets no new number, which would make this node the runner.
        if is_shared || !config.place.is_one() {
            self.highest_run_number = self.highest_run_number.saturating_add(1).min(NUMBER_MAX);
            self.last_run_number = self.highest_run_number;
        }
        let reason = match attempt {
            1 if is_shared && self.runner_since > Some(queued.since) => "takeover",
            1 if event.is_reminder() => "remind",
            1 => "change",
            _ => "retry",
        };
        let app = event.app.as_deref().and_then(|name| world.app(name));
        let (set, guard) = app.map(|app| self.addresses(app)).unwrap_or_default();
        let report =
            self.state.start(turn, reason, attempt, set.iter().map(|address| address.addr).collect());
        turn.out.report(config, event.app.as_deref(), report);
        (self.current, self.taken_over) = (Some(queued), false);
        self.update_availability(turn, handler);
        let (now, generation, publish, about) = (turn.now, self.last_run_number, &*set, Some(event));
        Some(
            RunInput {
                config,
                now,
                world,
                app,
                reason,
                generation,
                attempt,
                publish,
                guard,
                change: None,
                about,
            }
            .run(),
        )
    }

    /// The addresses that come with an event of `app`, and the value of `PICORED_GUARD`.
    fn addresses(&self, app: &AppDecision) -> (Addresses, &'static str) {
        let handler = self.sync_handlers.iter().find(|(name, _)| *name == app.name);
        let decision = handler.map(|(_, handler)| app.decision_for(handler));
        let desired = decision.and_then(|decision| Some((decision.desired.clone()?, decision.guard())));
        let is_backup = |it: &Instance| app.overall.backups.iter().any(|(backup, _)| backup.node == it.node);
        desired.unwrap_or_else(|| (app.addresses(|it| it.is_good() && !is_backup(it)).into(), ""))
    }

    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        let Some(queued) = self.current.take() else { return };
        let app = queued.event.app.as_deref();
        if result == RunResult::Success {
            self.state.report_end(now, config, app, out);
            self.state.retry.succeeded();
            if !is_local(&queued.event) {
                self.delivered = Some(hash(&queued.event, queued.event.incarnation));
            }
            return;
        }
        self.state.fail(now, config, app, result, out);
        self.queue.push_front(queued);
        if self.state.retry.gave_up && !config.place.is_one() {
            self.dropped += self.queue.drain(..).count();
        }
    }

    pub fn is_runner(&self) -> bool {
        self.runner_since.is_some()
    }

    pub fn current_app(&self) -> Option<Box<str>> {
        self.current.as_ref()?.event.app.clone()
    }

    pub fn tag(&self) -> Tag {
        Tag {
            state: self.state.availability,
            number: self.last_run_number,
            hash: self.delivered.map_or(Hash::Nothing, Hash::Of),
        }
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let status = self.state.status(config, world, self.tag());
        let is_paused = config.place.is_one() && self.state.availability == Availability::Paused;
        match status.phase {
            Phase::Idle if is_paused || self.state.retry.gave_up => {
                HandlerStatus { phase: Phase::StandsBack, ..status }
            }
            _ => status,
        }
    }

    /// The current event counts as not delivered.
    pub fn saved(&self) -> SavedQueue {
        let events = self.current.iter().chain(&self.queue);
        SavedQueue {
            number: self.last_run_number,
            greatest: self.highest_run_number,
            delivered: self.delivered,
            running_since: self.state.running_since(),
            events: events
                .map(|queued| SavedEvent::new(&queued.event, queued.at_unix, queued.attempts))
                .collect(),
        }
    }

    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: SavedQueue) {
        (self.last_run_number, self.highest_run_number) =
            (saved.number.min(NUMBER_MAX), saved.greatest.max(saved.number));
        self.delivered = saved.delivered;
        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
        let excess = saved.events.len().saturating_sub(HANDLER_QUEUE_MAX);
        for saved in saved.events.into_iter().skip(excess) {
            let (at_unix, attempts) = (saved.at, saved.attempts);
            let age = if at_unix == 0 { 0 } else { unix_now.saturating_sub(at_unix) };
            let expires = now + HANDLER_QUEUE_AGE_MAX.saturating_sub(Duration::from_secs(age));
            if let Some(event) = saved.occurrence().filter(|_| expires > now) {
                self.queue.push_back(Queued { event, since: now, expires, at_unix, attempts });
            }
        }
    }
}

fn is_wanted(config: &Config, event: &Occurrence) -> bool {
    let wants_kind = config.events.is_empty() || config.events.contains(&event.kind);
    wants_kind && event.app.as_ref().is_none_or(|app| config.has_app(app))
}

fn sync_handlers(config: &Config, all: &[Config]) -> Vec<(Box<str>, Box<str>)> {
    let only_handler = |app: &str| {
        let mut found =
            all.iter().filter(|it| it.mode == Mode::Sync && it.place == Place::One && it.has_app(app));
        let only = found.next().filter(|_| found.next().is_none())?;
        Some((app.into(), only.name.clone()))
    };
    config.apps.iter().filter_map(|app| only_handler(app)).collect()
}

/// Only this node has queued a local event, so it delivers the event itself, whatever `where` says.
fn is_local(event: &Occurrence) -> bool {
    event.kind.is_local() || event.is_reminder()
}

/// An app event's incarnation may be off by one. When the runner's own app changes, it raises its incarnation for the app's
/// tag and at once again for the run, and others see only the second. Two events of one kind are at least two apart.
fn has_hash(event: &Occurrence, wanted: u32) -> bool {
    let offsets: &[i32] = if event.app.is_some() { &[-1, 0, 1] } else { &[0] };
    let matches = |&offset: &i32| hash(event, event.incarnation.wrapping_add_signed(offset)) == wanted;
    !is_local(event) && offsets.iter().any(matches)
}

/// Identifies an event across nodes.
fn hash(event: &Occurrence, incarnation: u32) -> u32 {
    let mut hash = Fnv::start();
    hash.field(event.kind.as_str().as_bytes());
    hash.field(event.app.as_deref().unwrap_or_default().as_bytes());
    hash.field(event.node.as_bytes());
    hash.write(&incarnation.to_be_bytes()).hash()
}
