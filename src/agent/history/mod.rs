//! Keeps the history in rounds. A round asks one peer for the rows that differ, and has a child process add them and
//! the new spans to the file. Rounds follow each other quickly after a change, and are otherwise ten minutes apart.

pub(super) mod open;
mod recorder;

use core::time::Duration;
use std::rc::Rc;

use crate::agent::logging::events::Event;
use crate::agent::{Action, Agent, LogEvent};
use crate::collections::long_buffer;
use crate::encoding::json;
use crate::history::Page;
use crate::history::Pending;
use crate::history::clock::{self, Clock, Reading};
use crate::limits::HISTORY_JOURNAL_MAX;
use crate::membership::StreamId;
use crate::tags::Name;
use crate::time::{Date, Instant};

const IDLE_PAUSE: Duration = Duration::from_secs(600);
/// The pause between quick rounds grows with the cluster. All servers together then make about three rounds a second.
const PAUSE_PER_MEMBER: Duration = Duration::from_millis(400);
/// An earlier write may not show a change: its span has no length yet, or a peer that learned of it later overrules it.
const SETTLE: Duration = Duration::from_secs(5);
/// The start of a request. The hashes of the rows follow.
const ASK: &str = "history ";

/// What a child does with the history. Its input is [`Pending`] on one line, and then the text named here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryJob {
    /// Takes a peer's rows, writes the file and the page, and prints the hashes.
    Write,
    /// Takes a peer's hashes, and prints the rows that differ.
    Answer,
}

#[derive(Default)]
pub(crate) struct Keeper {
    /// Empty if this agent keeps no history.
    file: Box<str>,
    pub page: Option<Page>,
    /// The date when the process started. Spans count from it, whatever happens to the machine's clock.
    origin: Date,
    clock: Clock,
    pub clock_set_at: Instant,
    /// The spans that have ended since the last write began.
    journal: String,
    /// Those of that write, until it has succeeded.
    writing: String,
    had_majority: bool,
    /// When this node has probably lost the majority, until the witnesses have had their first probe.
    alone_since: Option<u32>,
    /// The name of a site's own row.
    site: Rc<str>,
    /// `None` during a round.
    due: Option<Instant>,
    rounds: usize,
    quick_rounds: usize,
    changed_at: Instant,
    /// Until then, a round writes only if the peer has sent rows. A change resets it.
    is_current_until: Instant,
    hashes: Box<str>,
    /// The request that a child is answering.
    answering: Option<StreamId>,
    pub problem: Option<String>,
}

impl Keeper {
    pub fn new(page: Option<Page>, now: Instant, unix: Duration) -> Self {
        Self { page, origin: Date::new(now, unix), clock_set_at: now, ..Self::default() }
    }

    fn time(&self, at: Instant) -> u32 {
        self.origin.unix(at).as_secs() as u32
    }

    /// While the file cannot be written, old spans are dropped. The peers have them too.
    fn add_to_journal(&mut self, lines: &str) {
        if self.journal.len() > HISTORY_JOURNAL_MAX {
            self.journal = String::new();
        }
        self.journal += lines;
    }
}

impl Agent {
    /// Makes the agent keep a history in `file`. Call it once, right after the start.
    pub fn keep_history(&mut self, now: Instant, file: &str) {
        (self.history.file, self.history.due) = (file.into(), Some(now));
    }

    /// Takes the output of [`Action::History`], or why there is none.
    pub fn handle_history(&mut self, now: Instant, job: HistoryJob, output: Result<&str, String>) {
        self.begin(now);
        match job {
            HistoryJob::Write => self.end_round(now, output),
            HistoryJob::Answer => {
                let (wall, cluster) = (self.wall.unix_secs(now), self.history_time(now));
                let steady = now.since(self.history.clock_set_at).as_secs();
                let answer = format!("{wall} {steady} {cluster}\n{}", output.unwrap_or_default());
                if let Some(id) = self.history.answering.take() {
                    self.membership.answer_records(now, id, answer.as_bytes());
                }
            }
        }
        self.finish_frequent(now);
    }

    /// The input of a last [`HistoryJob::Write`] before the process ends.
    pub fn last_history(&self, now: Instant) -> Option<String> {
        let pending = self.pending_history(now);
        (!pending.spans.is_empty()).then(|| child_input(&pending, ""))
    }

    pub(crate) fn pending_history(&self, now: Instant) -> Pending {
        let Keeper { file, page, clock, journal, writing, .. } = &self.history;
        let mut spans = String::from_utf8(long_buffer()).unwrap_or_default() + writing + journal;
        let (time, now) = (self.history.time(now), self.history_time(now));
        for own in &self.apps {
            spans.extend(own.history.iter().map(|open| open.line(own.name(), time)));
        }
        Pending { file: (**file).into(), now, spans, offset: clock.offset, page: page.clone() }
    }

    pub(crate) fn history_deadline(&self) -> Option<Instant> {
        self.history.due.filter(|_| self.rules.has_settled)
    }

    /// Starts quick rounds: enough for one server's news to reach all. In a small cluster that is one for each peer.
    pub(crate) fn hurry_history(&mut self, now: Instant) {
        let count = self.membership.members().len();
        let rounds = (2 * count.next_power_of_two().ilog2() as usize).min(count - 1).max(1);
        // The answer in a round that has begun may be older than the change.
        self.history.quick_rounds = rounds + usize::from(self.history.due.is_none());
        (self.history.changed_at, self.history.is_current_until) = (now, now);
        if self.history.due.is_some_and(|due| due > now + self.longest_quick_pause()) {
            self.history.due = Some(now + self.quick_pause());
        }
    }

    /// Runs after every input.
    pub(crate) fn begin_round_when_due(&mut self, now: Instant) {
        if self.history_deadline().is_none_or(|due| due > now) {
            return;
        }
        (self.history.due, self.history.rounds) = (None, self.history.rounds + 1);
        let (peers, turn) = (self.history_peers(), self.history.rounds + usize::from(self.identity.start));
        let Some(turn) = turn.checked_rem(peers.len()) else { return self.history_received(now, None) };
        self.membership.request_records(now, &peers[turn], [ASK, &self.history.hashes].concat().as_bytes());
        self.drain_membership(now); // it may have failed at once
    }

    /// One child answers at a time. Another peer gets nothing, and asks again in its next round.
    pub(crate) fn history_requested(&mut self, now: Instant, id: StreamId, request: &[u8]) {
        let hashes = str::from_utf8(request).ok().and_then(|text| text.strip_prefix(ASK));
        match hashes.filter(|_| self.history.answering.is_none() && !self.history.file.is_empty()) {
            Some(hashes) => {
                self.history.answering = Some(id);
                let input = child_input(&self.pending_history(now), hashes);
                self.actions.push_back(Action::History { job: HistoryJob::Answer, input });
            }
            None => self.membership.answer_records(now, id, &[]),
        }
    }

    /// Takes a peer's name and its answer, and writes the file.
    pub(crate) fn history_received(&mut self, now: Instant, answer: Option<(Rc<str>, &[u8])>) {
        let time = i64::from(self.history.time(now));
        let answer = answer.and_then(|(node, bytes)| Some((node, parse_answer(bytes)?)));
        if let Some((node, ([wall, steady, _], _))) = answer.clone() {
            let reading = Reading { offset: wall - time, steady_since: time - steady };
            self.history.clock.handle_reading(node, reading);
        }
        let steady_since = self.history.time(self.history.clock_set_at).into();
        self.history.clock.vote(Reading { offset: self.wall.unix_secs(now) as i64 - time, steady_since });
        // Nothing is dated until the clock is known, unless the peers keep failing to answer.
        let needed = self.history_peers().len().min(clock::PEERS);
        if self.history.clock.peers.len() < needed && self.history.rounds < 2 * clock::PEERS {
            self.history.due = Some(now + self.quick_pause());
            return;
        }
        // Every second round without an answer is made up for.
        let counts = answer.is_some() || needed == 0 || self.history.rounds.is_multiple_of(2);
        self.history.quick_rounds = self.history.quick_rounds.saturating_sub(counts.into());
        let is_in_step = |its: i64| its.abs_diff(self.history_time(now).into()) <= 2 * clock::TOLERANCE;
        let rows =
            answer.filter(|(_, ([.., cluster], _))| is_in_step(*cluster)).map_or("", |(_, (_, rows))| rows);
        if rows.is_empty() && now < self.history.is_current_until {
            return self.plan_round(now);
        }
        let settled = self.history.changed_at + SETTLE;
        self.history.is_current_until = if now < settled { settled } else { now + IDLE_PAUSE };
        let pending = self.pending_history(now);
        let input = child_input(&pending, rows);
        self.actions.push_back(Action::History { job: HistoryJob::Write, input });
        (self.history.writing, self.history.journal) = (pending.spans, String::new());
        self.apps.iter_mut().flat_map(|own| &mut own.history).for_each(|open| open.since = time as u32);
    }

    /// The output has the hashes, and on further lines what has gone wrong beside the write itself.
    fn end_round(&mut self, now: Instant, output: Result<&str, String>) {
        let written = core::mem::take(&mut self.history.writing);
        let problem = match output.map(|text| text.split_once('\n').unwrap_or((text, ""))) {
            Ok((hashes, problem)) => {
                self.history.hashes = hashes.into();
                Some(problem.trim_end().to_owned()).filter(|problem| !problem.is_empty())
            }
            Err(why) => {
                let newer = core::mem::replace(&mut self.history.journal, written);
                self.history.add_to_journal(&newer);
                Some(format!("cannot write the history of uptime: {why}"))
            }
        };
        if let Some(text) = problem.as_ref().filter(|_| problem != self.history.problem) {
            self.emit(Event::warn(now, LogEvent::HistoryFailed, text));
        }
        if problem.is_some() {
            // A repair should show in `status` soon.
            self.history.is_current_until = self.history.is_current_until.min(now + IDLE_PAUSE / 10);
        }
        self.history.problem = problem;
        self.plan_round(now);
    }

    fn plan_round(&mut self, now: Instant) {
        let quick = (self.history.quick_rounds > 0).then(|| now + self.quick_pause());
        self.history.due = quick.or(Some(self.history.is_current_until));
    }

    fn history_time(&self, now: Instant) -> u32 {
        (i64::from(self.history.time(now)) + self.history.clock.offset) as u32
    }

    /// The random part keeps the servers from asking each other at the same moment.
    fn quick_pause(&mut self) -> Duration {
        let pause = self.longest_quick_pause();
        pause - self.rng.duration_below(pause / 3)
    }

    fn longest_quick_pause(&self) -> Duration {
        PAUSE_PER_MEMBER * (self.membership.members().len() as u32 + 2)
    }

    /// Versions up to 0.3 keep no history.
    fn history_peers(&self) -> Vec<Rc<str>> {
        let is_new = |version: &str| !matches!(version.get(..4), Some("0.1." | "0.2." | "0.3."));
        let peers = self.membership.members().filter(|it| it.name != self.identity.node && it.heard);
        let peers =
            peers.filter(|it| it.state.is_running() && it.tags().get(Name::Version).is_some_and(is_new));
        peers.map(|it| it.name.clone()).collect()
    }
}

/// See [`HistoryJob`].
fn child_input(pending: &Pending, text: &str) -> String {
    json::text_in(long_buffer(), pending) + "\n" + text
}

/// The first line has the peer's own time, the seconds since its clock was set, and the cluster's time. Rows follow.
fn parse_answer(answer: &[u8]) -> Option<([i64; 3], &str)> {
    let (head, rows) = str::from_utf8(answer).ok()?.split_once('\n')?;
    let mut numbers = head.split(' ').map(|number| number.parse::<u32>().ok().map(i64::from));
    Some(([numbers.next()??, numbers.next()??, numbers.next()??], rows))
}
