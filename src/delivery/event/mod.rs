//! Mode `event`. The runner compares what is (`outages`) with what people were told (`told`), and tells the difference.
//! `backlog` keeps the changes in order until they are delivered.
//!
//! With `where: one`, the record travels like a job's: a tag announces each run, and the peers fetch the record.

mod backlog;
mod causes;
mod filter;
mod message;
mod outages;
mod publication;

use core::time::Duration;
use std::rc::Rc;

use super::inputs::config::{Config, Mode, Place};
use super::inputs::env_file::Variables;
use super::inputs::event_kind::EventKind;
use super::inputs::occurrence::{Occurrence, Outage};
use super::inputs::tag::{Availability, Hash, NUMBER_MAX, Tag};
use super::inputs::world::{AppDecision, World};
use super::records::record::{Record, RunEntry};
use super::records::replica::Replica;
use super::records::told::{SavedWord, Told, Word};
use super::runs::context::{HandlerContext, Outbox, Turn};
use super::runs::output::{HandlerStatus, Phase, ReportKind};
use super::runs::retry::RunResult;
use super::runs::run::{Run, RunInput};
use super::runs::run_state::RunState;
use super::runs::waiting::Waiting;
use super::saved::SavedQueue;
use crate::encoding::hash::Fnv;
use crate::limits::{GROUP_MAX, HANDLER_QUEUE_MAX, WORDS_MAX};
use crate::membership::{Member, State};
use crate::safety::addresses::Addresses;
use crate::tags::Name;
use crate::time::Instant;
use backlog::{Backlog, Item};
pub use causes::Causes;
use message::{Detail, Message};
pub use outages::Outages;
pub use publication::Publication;

/// How much longer than `group` a message with an alarm waits for the published set to follow.
const ALARM_WAIT_MAX: Duration = Duration::from_secs(90);
/// The same for other messages. A server that returns has to pass its checks and `hold_up`.
const RECOVERY_WAIT_MAX: Duration = Duration::from_secs(180);
/// The same for news about the handlers of many apps. It covers their longest backoff, and a round of dry runs.
const HANDLERS_WAIT: Duration = Duration::from_secs(360);
/// A standby keeps an outage that is over for this long, because the runner may have died unnoticed.
const STANDBY_KEEPS: Duration = Duration::from_secs(60);
/// A runner that has been idle for this long is not between two attempts, nor waiting for a record.
const RUNNER_IDLE_AFTER: Duration = Duration::from_secs(15);
/// Gossip has settled a disagreement by then. If the record still seems ahead, a node has lost its incarnation.
const OVERRULE_AFTER: Duration = Duration::from_secs(120);
/// A run whose record was lost is looked for again after this long.
const FETCH_AGAIN_AFTER: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct EventQueue {
    pub state: RunState,
    /// The runs of the record. Its published set is unused.
    pub replica: Replica,
    pub told: Told,
    backlog: Backlog,
    current: Option<Current>,
    /// The highest run number in any tag or record.
    highest_run_number: u32,
    runner_since: Option<Instant>,
    /// Another node is the runner, and has shown this tag without a failure since then.
    idle_runner: Option<(Tag, Instant)>,
    /// The backlog is the queue of version 0.1 or 0.2, which keeps events that the runner never saw.
    has_old_queue: bool,
    /// Since when events have been ready. `group` counts from here.
    ready_since: Option<Instant>,
    /// Since when the record has been ahead of what this node sees.
    behind_since: Option<Instant>,
    /// The reminders that were due up to this Unix time are queued, here or on the runner.
    reminded_until: Option<u64>,
}

/// The run that is under way.
struct Current {
    /// Each with whether it still held when the run began.
    words: Vec<(Word, bool)>,
    /// The record's runs when it began.
    known: Record,
}

/// What one pass has found, for all `event` handlers.
#[derive(Clone, Copy)]
pub struct Findings<'a> {
    pub outages: &'a Outages,
    /// The changes since the last pass.
    pub events: &'a [Occurrence],
    pub publication: Publication<'a>,
}

impl EventQueue {
    pub fn new(me: &Rc<str>, config: &Config, now: Instant) -> Self {
        let replica = Replica::new(me.clone(), Record::default(), now);
        Self { state: RunState::new(config, None), replica, ..Self::default() }
    }

    pub fn reconfigure(&mut self, config: &Config) {
        self.backlog.reconfigure(config, &self.replica.me);
        self.state.retry.resume();
    }

    // Keeping the record up to date.

    pub fn read_tags(&mut self, turn: &mut Turn<'_>) {
        self.replica.missing.retain(|_, missing| !turn.has_reached(missing.lost_at + FETCH_AGAIN_AFTER));
        for member in turn.world.others() {
            let Some(tag) = Tag::of(member, &self.state.key) else { continue };
            self.note_number(tag.number);
            if member.state.is_running() && keeps_a_record(member) {
                self.replica.handle_tag(turn.now, &member.name, tag);
            }
        }
    }

    fn note_number(&mut self, number: u32) {
        if self.replica.is_plausible(number) {
            self.highest_run_number = self.highest_run_number.max(number);
        }
    }

    /// A peer still has this tag of this node. It may be newer than the state file.
    pub fn handle_own_tag(&mut self, now: Instant, unix_now: u64, config: &Config, tag: Tag) {
        let own = self.replica.own_run().number;
        match tag.state {
            Availability::Running if tag.number > own.max(self.highest_run_number) => {
                self.state.adopt_orphan(now, unix_now, config, unix_now)
            }
            Availability::Running => {}
            _ if tag.number >= own => self.state.orphan_until = None,
            _ => {}
        }
        self.note_number(tag.number);
    }

    pub fn merge(&mut self, runs: &Record, words: &[SavedWord]) {
        self.told.merge(&self.replica.record, Told::restore(words, runs), runs);
        self.replica.add_runs(runs);
        self.note_number(runs.greatest_number());
    }

    /// Enters the event that a node without a record has last delivered, which its tag shows. That says nothing about other
    /// subjects, because those versions miss some events.
    fn note_delivery(&mut self, world: &World<'_>, old: &Member) {
        let Some(Tag { state, number, hash: Hash::Of(delivered) }) = Tag::of(old, &self.state.key) else {
            return;
        };
        if self.replica.record.run_of(&old.name).hash == Some(delivered) || !self.replica.is_plausible(number)
        {
            return;
        }
        let mut news = self.backlog.events().filter(|event| !self.told.is_ahead_of(world, event));
        let Some(event) = news.find(|event| has_hash(event, &old.name, delivered)).cloned() else { return };
        // During a run, the hash is still that of the one before.
        let number = number.saturating_sub((state == Availability::Running).into());
        let run = RunEntry { number, hash: Some(delivered) };
        self.replica.record.add_run(&old.name, run);
        self.told.succeed(Word { event, by: old.name.clone(), run, awaits_set: false }, &self.replica.record);
    }

    // Finding what is due.

    /// Returns the run to start, if events are ready. `findings` is `None` until this node has heard from its peers.
    pub fn update(
        &mut self,
        turn: &mut Turn<'_>,
        handler: &HandlerContext<'_>,
        findings: Option<Findings<'_>>,
    ) -> Option<Run> {
        let config = handler.config;
        let world = turn.world;
        self.update_availability(turn, handler);
        let runner = self.state.runner(config, world, self.tag());
        let is_runner = match world.allows(config.place) {
            Ok(()) => runner == Some(world.node),
            Err(_) => handler.alert_waited_too_long && runner.is_none_or(|runner| runner == world.node),
        };
        let was_runner = self.is_runner();
        self.runner_since = is_runner.then(|| self.runner_since.unwrap_or(turn.now));
        let findings = findings?;
        // An app's first result is news only to the node that saw the app start.
        let is_first_up = |it: &Occurrence| it.kind == EventKind::AppUp && it.outage.is_none();
        let is_news = |it: &&Occurrence| !is_first_up(it) || was_runner || !config.place.is_one();
        for event in findings.events.iter().filter(is_news) {
            self.push(turn, config, event.clone(), false);
        }
        if config.place.is_one() {
            world.others().filter(|it| !keeps_a_record(it)).for_each(|old| self.note_delivery(world, old));
        }
        if !self.delivers_all(config) {
            for recovery in self.backlog.lost_recoveries(world, findings.outages) {
                self.push(turn, config, recovery, false);
            }
            self.stand_by(turn, handler, runner);
        }
        // Events that the handler does not want go into the record without a run.
        for _ in 0..HANDLER_QUEUE_MAX + WORDS_MAX {
            let count = self.backlog.prune(turn, config, &self.told);
            if count > 0 && (self.delivers_all(config) || runner.is_none()) {
                turn.out.report(config, None, ReportKind::Dropped { count });
            }
            if self.current.is_some() {
                return None;
            }
            self.compare(turn, config, findings);
            self.remind(turn, config, findings.outages);
            let items = match self.next(turn, handler, findings, runner) {
                Ok(items) => items,
                Err(waiting) => return self.wait(turn, config, waiting),
            };
            if items.iter().any(|item| item.is_wanted) {
                return Some(self.start(turn, handler, findings, &items));
            }
            self.begin(config, findings, &items);
            self.finish(true);
        }
        None
    }

    fn push(&mut self, turn: &Turn<'_>, config: &Config, event: Occurrence, is_forced: bool) {
        if config.place.is_one() || !self.state.retry.gave_up {
            self.backlog.push(turn, config, &self.told, event, is_forced);
        }
    }

    /// Other nodes need not wait for the run of a local event.
    fn update_availability(&mut self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>) {
        let is_shared =
            self.current.iter().flat_map(|it| &it.words).any(|(word, _)| !word.event.kind.is_local());
        self.state.update_availability(turn, is_shared && !handler.run_is_stuck, handler.hands_over);
    }

    /// Forgets the past once the runner has had its chance to tell it.
    fn stand_by(&mut self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>, runner: Option<&str>) {
        self.backlog.drop_forced();
        let config = handler.config;
        let member = runner.and_then(|runner| turn.world.member(runner));
        let tag = member.filter(|it| it.state == State::Alive).and_then(|it| Tag::of(it, &self.state.key));
        let is_idle = |tag: &Tag| tag.state == Availability::Idle && tag.hash != Hash::Unknown;
        self.idle_runner = tag
            .filter(|tag| is_idle(tag) && handler.other_run.is_none())
            .map(|tag| self.idle_runner.filter(|(before, _)| *before == tag).unwrap_or((tag, turn.now)));
        if self.idle_runner.is_some() && core::mem::take(&mut self.has_old_queue) {
            self.backlog.drop_ended(turn, Duration::ZERO);
        }
        if let Some((_, since)) = self.idle_runner
            && !self.backlog.is_empty()
            && turn.has_reached(since + RUNNER_IDLE_AFTER)
        {
            let group = config.group.map(|group| group + RECOVERY_WAIT_MAX).unwrap_or_default();
            self.backlog.drop_ended(turn, STANDBY_KEEPS + config.min_interval + group);
        }
    }

    /// Queues what is true and was not told, and a correction for what was told and is not true.
    fn compare(&mut self, turn: &mut Turn<'_>, config: &Config, findings: Findings<'_>) {
        let Findings { outages, publication, .. } = findings;
        let world = turn.world;
        let is_uncertain = |word: &Word| !word.is_sure() || self.told.last(&word.event).is_none();
        let is_open = |word: &&Word| word.event.is_alarm() || word.awaits_set || is_uncertain(word);
        let followed = outages.iter().filter(|alarm| filter::follows(config, world.node, alarm));
        let subjects = followed.chain(self.told.iter().filter(is_open).map(|word| &word.event));
        let events: Vec<Occurrence> = subjects.filter_map(|about| outages.current(world, about)).collect();
        let mut is_behind = false;
        for event in events {
            let is_queued = self.backlog.concerns(&event) || self.backlog.is_full();
            if is_queued || !self.is_mine(config, &event) || self.told.is_told_for_all(world, config, &event)
            {
                continue;
            }
            let last = self.told.last(&event);
            if self.told.has(&event) {
                if last.is_some_and(|word| word.awaits_set) && !publication.lags(config, &event) {
                    self.push(turn, config, event, true);
                }
                continue;
            }
            // The runner may have been told to forget a failed member, and this node not.
            let is_forgotten =
                event.is_alarm() && last.is_some_and(|it| it.event.kind == EventKind::NodeLeft);
            if !self.told.is_ahead_of(world, &event) {
                self.push(turn, config, event, false);
            } else if !is_forgotten {
                is_behind = true;
                let since = *self.behind_since.get_or_insert(turn.now);
                if world.may_act.is_ok() && turn.has_reached(since + OVERRULE_AFTER) {
                    self.push(turn, config, event, true);
                }
            }
        }
        self.behind_since.take_if(|_| !is_behind);
    }

    /// Queues a reminder whenever an outage has lasted another `remind`. All nodes keep the same schedule, so a new runner
    /// needs no record of earlier reminders.
    fn remind(&mut self, turn: &mut Turn<'_>, config: &Config, outages: &Outages) {
        let Some(every) = config.remind.map(|every| every.as_secs().max(1)) else {
            return self.reminded_until = None;
        };
        let unix_now = turn.world.unix_now;
        let before = self.reminded_until.replace(unix_now).unwrap_or(unix_now);
        // A maintenance may be forgotten. What it explains needs no reminder of its own.
        let is_repeated = |it: &&Occurrence| !it.is_planned() || it.kind == EventKind::AppMaint;
        for alarm in outages.iter().filter(is_repeated).filter(|alarm| filter::wants(config, alarm, false)) {
            let Some(outage) = &alarm.outage else { continue };
            let age = |at: u64| at.saturating_sub(outage.since);
            turn.wake_at(Some(turn.now + Duration::from_secs(every - age(unix_now) % every)));
            if age(unix_now) / every > age(before) / every
                && self.is_mine(config, alarm)
                && self.told.has(alarm)
                && !self.backlog.concerns(alarm)
                && outages.current(turn.world, alarm).is_some()
            {
                let outage = Some(Outage { is_reminder: true, ..outage.clone() });
                self.push(turn, config, Occurrence { outage, ..alarm.clone() }, true);
            }
        }
    }

    fn delivers_all(&self, config: &Config) -> bool {
        !config.place.is_one() || self.is_runner()
    }

    /// Only this node knows of its local events, so it delivers them itself, whatever `where` says.
    fn is_mine(&self, config: &Config, event: &Occurrence) -> bool {
        self.delivers_all(config) || event.kind.is_local()
    }

    // Runs.

    /// The events to deliver now. Otherwise what they are waiting for, if there are any.
    fn next(
        &mut self,
        turn: &mut Turn<'_>,
        handler: &HandlerContext<'_>,
        findings: Findings<'_>,
        runner: Option<&str>,
    ) -> Result<Vec<Item>, Option<Waiting>> {
        let config = handler.config;
        let mut positions = self.backlog.next(turn, config, findings.outages);
        let is_ready = !positions.is_empty();
        positions.retain(|&at| self.is_mine(config, self.backlog.event(at)));
        positions.truncate(if config.group.is_some() { GROUP_MAX } else { 1 });
        let ready_since = *self.ready_since.get_or_insert(turn.now);
        self.ready_since.take_if(|_| positions.is_empty());
        if !is_ready || self.state.retry.gave_up {
            return Err(is_ready.then_some(Waiting::GaveUp));
        }
        if positions.is_empty() {
            turn.world.allows(config.place).map_err(|reason| Waiting::Safety(reason.clone()))?;
            return Err(Some(self.state.left_to(turn.now, runner)));
        }
        let items = self.backlog.items(config, &self.told, findings.outages, &positions);
        let is_local = items.iter().all(|item| item.event.kind.is_local());
        let other_run = if is_local { self.state.orphan() } else { handler.other_run.clone() };
        let mut timers = Vec::new();
        if items.iter().any(|item| item.is_wanted) {
            let group = self.group(config, findings.publication, &items, ready_since);
            timers = vec![self.state.backoff(), self.state.min_interval(config), group];
        }
        timers.push(other_run);
        let missing = self.replica.missing.iter().find(|(_, missing)| !turn.has_reached(missing.lost_at));
        let peer = if is_local { None } else { missing.map(|(node, _)| node).or(handler.unasked_peer) };
        let fetch = peer.map(|node| Waiting::Fetch { node: node.clone() });
        match Waiting::longest(turn.now, &timers).or(fetch).or(handler.busy.clone()) {
            None => Ok(items),
            waiting => Err(waiting),
        }
    }

    /// The wait of the setting `group`, which is longer while the published set is about to follow.
    fn group(&self, config: &Config, dns: Publication<'_>, items: &[Item], from: Instant) -> Option<Waiting> {
        let (group, told) = (config.group?, &self.told);
        let current = || items.iter().filter(|item| item.is_wanted && !item.is_over);
        // Many handlers fail, and catch up again, one by one. Other news ends that wait, and gets its own.
        let slow = [EventKind::HandlerFailing, EventKind::RetestFailing];
        let lags = || told.iter().any(|word| word.awaits_set && dns.lags(config, &word.event));
        let is_slow = |it: &Item| slow.contains(&it.event.kind.topic()) || (told.has(&it.event) && lags());
        let is_news = |it: &&Item| it.is_wanted && !is_slow(it);
        let until = match causes::has_many_apps(dns.world).then(|| items.iter().find(is_news)) {
            Some(None) => return Some(Waiting::Group { until: from + group + HANDLERS_WAIT }),
            Some(Some(news)) => from.max(self.backlog.events[news.position].seen) + group,
            None => from + group,
        };
        let is_pending = |it: &Item| dns.servers(config, &it.event).iter().any(|it| it.is_pending());
        let longer = if current().any(|it| it.event.is_alarm()) { ALARM_WAIT_MAX } else { RECOVERY_WAIT_MAX };
        Some(Waiting::Group { until: if current().any(is_pending) { until + longer } else { until } })
    }

    fn wait(&mut self, turn: &mut Turn<'_>, config: &Config, waiting: Option<Waiting>) -> Option<Run> {
        let newest = self.replica.record.newest_run();
        let is_taken_over = newest.is_some_and(|(node, run)| *node != self.replica.me && run.hash.is_some());
        if waiting.is_none() && is_taken_over {
            self.state.retry.nothing_due(turn.now, config.place);
        }
        self.state.wait(turn, config, waiting);
        None
    }

    fn start(
        &mut self,
        turn: &mut Turn<'_>,
        handler: &HandlerContext<'_>,
        findings: Findings<'_>,
        items: &[Item],
    ) -> Run {
        let config = handler.config;
        let world = turn.world;
        let Findings { outages, publication, .. } = findings;
        let message = Message { config, publication, outages, told: &self.told, items, detail: Detail::All };
        let event = message.main().event.clone();
        let variables = message.variables();
        let (attempt, seen) = self.begin(config, findings, items);
        let is_takeover = config.place.is_one() && !event.kind.is_local() && self.runner_since > Some(seen);
        let reason = match attempt {
            1 if event.is_reminder() => "remind",
            1 if is_takeover => "takeover",
            1 => "change",
            _ => "retry",
        };
        let app = event.app.as_deref().and_then(|name| world.app(name));
        let (set, guard) = app.map(|app| addresses(publication, app)).unwrap_or_default();
        let publish = set.iter().map(|address| address.addr).collect();
        self.state.start(turn);
        turn.out.report(config, event.app.as_deref(), ReportKind::Started { reason, attempt, publish });
        self.state.app = event.app.clone();
        self.update_availability(turn, handler);
        let input = RunInput::new(config, turn.now, world, app, reason);
        let generation = self.highest_run_number;
        let mut run =
            RunInput { generation, attempt, publish: &set, guard, about: Some(event), ..input }.run();
        run.env.extend(variables);
        run
    }

    /// Enters a run into the record and the tag. Returns the number of the attempt, and when its first event was seen.
    fn begin(&mut self, config: &Config, findings: Findings<'_>, items: &[Item]) -> (u32, Instant) {
        let run = self.add_run();
        let word = |Item { event, is_over, is_wanted, .. }: &Item| {
            let is_said = config.group.is_some() && *is_wanted && !is_over;
            let awaits_set = is_said && findings.publication.lags(config, event);
            Word { event: event.clone(), by: self.replica.me.clone(), run, awaits_set }
        };
        let words: Vec<Word> = items.iter().map(word).collect();
        words.iter().for_each(|word| self.told.begin(word.clone()));
        // After "it was down", people may take the subject for open or closed. Only the next word makes that certain.
        let is_final = |(word, item): (Word, &Item)| (word, !item.is_over);
        let words = words.into_iter().zip(items).map(is_final).collect();
        self.current = Some(Current { words, known: self.replica.record.clone() });
        let first = self.backlog.begin(items);
        (first.attempts, first.seen)
    }

    fn add_run(&mut self) -> RunEntry {
        self.highest_run_number = self.highest_run_number.saturating_add(1).min(NUMBER_MAX);
        let run = RunEntry { number: self.highest_run_number, hash: None };
        self.replica.record.add_run(&self.replica.me.clone(), run);
        run
    }

    /// Other nodes wait for a run only until its timeout. One that ends later, as on a machine that was suspended, may
    /// have had the last word after theirs, so it is entered again as a run that they do not know.
    fn enter_again(&mut self) {
        let Some(current) = self.current.take() else { return };
        let run = self.add_run();
        current.words.iter().for_each(|(word, _)| self.told.begin(Word { run, ..word.clone() }));
        self.current = Some(current);
    }

    /// Ends the run in the record.
    fn finish(&mut self, succeeded: bool) {
        let Some(Current { words, known }) = self.current.take() else { return };
        self.backlog.end(succeeded);
        if succeeded && let Some((last, _)) = words.last() {
            let run = RunEntry { hash: Some(hash(&last.event, last.event.incarnation)), ..last.run };
            self.replica.record.add_run(&last.by, run);
            for (word, holds) in words {
                self.told.succeed(if holds { Word { run, ..word } } else { word }, &known);
            }
            self.ready_since = None;
        }
    }

    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        let is_late = self.state.last.as_ref().is_some_and(|last| now.since(last.started) > config.timeout);
        if is_late && result != RunResult::Success {
            self.enter_again();
        }
        self.finish(result == RunResult::Success);
        if result == RunResult::Success {
            self.state.report_end(now, config, out);
            self.state.retry.succeeded();
        } else {
            self.state.fail(now, config, result, out);
        }
        self.state.app = None;
        if self.state.retry.gave_up && !config.place.is_one() {
            self.backlog.drop_all();
        }
    }

    // Queries and the state file.

    pub fn is_runner(&self) -> bool {
        self.runner_since.is_some()
    }

    pub fn has_failed_events(&self) -> bool {
        self.backlog.has_failed_events()
    }

    pub fn tag(&self) -> Tag {
        self.replica.tag(self.state.availability)
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let status = self.state.status(config, world, self.tag());
        let is_paused = config.place.is_one() && self.state.availability == Availability::Paused;
        let stands_back = status.phase == Phase::Idle && (is_paused || self.state.retry.gave_up);
        if stands_back { HandlerStatus { phase: Phase::StandsBack, ..status } } else { status }
    }

    pub fn saved(&self) -> SavedQueue {
        let RunEntry { number, hash: delivered } = self.replica.own_run();
        SavedQueue {
            number,
            greatest: self.highest_run_number,
            delivered,
            running_since: self.state.running_since(),
            events: self.backlog.saved(),
            runs: Some(self.replica.record.clone()),
            words: self.told.saved(),
        }
    }

    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: SavedQueue) {
        self.has_old_queue = saved.runs.is_none() && !saved.events.is_empty();
        if let Some(runs) = saved.runs.filter(Record::is_valid) {
            self.told = Told::restore(&saved.words, &runs);
            self.replica.record = runs;
        }
        let own = RunEntry { number: saved.number.min(NUMBER_MAX), hash: saved.delivered };
        if own.number > 0 {
            self.replica.record.add_run(&self.replica.me, own);
        }
        self.highest_run_number = saved.greatest.max(self.replica.record.greatest_number());
        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
        self.backlog.restore(now, unix_now, config, saved.events);
    }
}

/// The variables of a test run about `event`.
pub fn test_variables(config: &Config, findings: Findings<'_>, event: Occurrence) -> Variables {
    let Findings { outages, publication, .. } = findings;
    let items = [Item { position: 0, event, is_over: false, is_wanted: true }];
    Message { config, publication, outages, told: &Told::default(), items: &items, detail: Detail::All }
        .variables()
}

/// The addresses that come with an event of `app`, and the value of `PICORED_GUARD`. If the app has exactly one shared
/// `sync` handler, they are its desired set.
fn addresses(publication: Publication<'_>, app: &AppDecision) -> (Addresses, &'static str) {
    let handlers = publication.jobs_of(&app.name).map(|(config, _)| config);
    let mut shared = handlers.filter(|config| config.mode == Mode::Sync && config.place == Place::One);
    if let Some(decision) = shared.next().map(|config| app.decision_for(&config.name))
        && shared.next().is_none()
        && let Some(desired) = &decision.desired
    {
        return (desired.clone(), decision.guard());
    }
    (app.addresses(&|it| it.is_good() && !app.overall.is_backup(&it.node)).into(), "")
}

/// Versions 0.1 and 0.2 have the same tag, but no record of what they told.
fn keeps_a_record(member: &Member) -> bool {
    member.tags().get(Name::Version).is_some_and(|it| !it.starts_with("0.1.") && !it.starts_with("0.2."))
}

/// Two nodes may see an app's change one incarnation apart. If it is the runner's own app, they may be two apart, because the
/// start and the end of the run each raise the incarnation.
fn has_hash(event: &Occurrence, runner: &str, wanted: u32) -> bool {
    let apart = if event.app.is_some() { 1 + i32::from(*event.node == *runner) } else { 0 };
    (-apart..=apart).any(|offset| hash(event, event.incarnation.wrapping_add_signed(offset)) == wanted)
}

/// The hash in the tag. By it, nodes of versions 0.1 and 0.2 find the delivered event in their queues.
fn hash(event: &Occurrence, incarnation: u32) -> u32 {
    let mut hash = Fnv::start();
    hash.field(event.kind.as_str().as_bytes());
    hash.field(event.app.as_deref().unwrap_or_default().as_bytes());
    hash.field(event.node.as_bytes());
    hash.write(&incarnation.to_be_bytes()).hash()
}
