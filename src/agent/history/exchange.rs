//! The rounds in which the servers exchange their history of uptime.
//!
//! The history file has a *row* for each app on each server, made of *spans*: times with one state. In a *round*, this node
//! sends one peer the hashes of its rows, and gets back the rows that differ. A child then adds those and this node's new
//! spans to the file.
//!
//! A round also compares clocks. *Machine time* is what a server's own clock says. *Process time* is the date of the
//! daemon's start plus the time since then, so it never jumps. *Cluster time* is the time that the servers have agreed on.
//! A peer's rows are used only if both sides have about the same cluster time.

use std::rc::Rc;

use super::{HistoryJob, child_input};
use crate::agent::logging::events::Event;
use crate::agent::{Action, Agent, LogEvent};
use crate::history::clock::{self, ClockReading};
use crate::membership::{Member, StreamId};
use crate::tags::Name;
use crate::time::Instant;

/// The start of a request. The hashes of the rows follow.
const REQUEST: &str = "history ";

/// A peer's answer in a round. The first line has the three numbers, and the rows follow.
#[derive(Clone, Copy)]
struct PeerAnswer<'a> {
    machine_time: u32,
    /// The seconds since the peer started, or since its clock was set.
    steady_secs: u32,
    cluster_time: u32,
    rows: &'a str,
}

impl Agent {
    /// Asks the next peer for its rows if a round is due. Runs after every input.
    pub(crate) fn begin_round_when_due(&mut self, now: Instant) {
        if self.history_deadline().is_none_or(|due| due > now) {
            return;
        }
        self.history.schedule.begin_round();

        let peers = self.history_peers();
        if peers.is_empty() {
            return self.history_received(now, None);
        }

        // The peers are asked in rotation. `start` is random, so that the servers do not all begin with the same one.
        let turn = self.history.schedule.rounds_begun + usize::from(self.identity.start);
        let request = [REQUEST, &self.history.hashes].concat();
        self.membership.request_records(now, &peers[turn % peers.len()], request.as_bytes());
        self.drain_membership(now); // it may have failed at once
    }

    /// Takes a peer's name and its answer, and writes the file if there is a reason to.
    pub(crate) fn history_received(&mut self, now: Instant, reply: Option<(Rc<str>, &[u8])>) {
        let (peer, answer) = reply.and_then(|(peer, bytes)| Some((peer, PeerAnswer::parse(bytes)?))).unzip();
        let members = self.membership.members().len();
        let peer_count = self.history_peers().len();

        self.choose_clock(now, peer.zip(answer));
        if self.awaits_clock(peer_count) {
            return self.history.schedule.plan_quick_round(now, members, &mut self.rng);
        }

        let time = self.history.cluster_time(now);
        let usable = answer.filter(|answer| answer.cluster_time.abs_diff(time) <= clock::SKEW_MAX);
        self.history.schedule.count_round(usable.is_none() && peer_count > 0);

        let rows = usable.map_or("", |answer| answer.rows);
        if rows.is_empty() && !self.history.schedule.is_write_due(now) {
            self.history.schedule.plan_round(now, members, &mut self.rng);
        } else {
            self.history.schedule.handle_write(now, members);
            self.begin_history_write(now, rows);
        }
    }

    /// Starts a child that answers a peer's request. Only one such child runs at a time; meanwhile, another peer gets
    /// an empty answer and asks again in its next round.
    pub(crate) fn history_requested(&mut self, now: Instant, id: StreamId, request: &[u8]) {
        let can_answer = self.history.answering.is_none() && !self.history.file.is_empty();

        match str::from_utf8(request).ok().and_then(|text| text.strip_prefix(REQUEST)) {
            Some(hashes) if can_answer => {
                self.history.answering = Some(id);
                let input = child_input(&self.shared_history(now), hashes);
                self.actions.push_back(Action::History { job: HistoryJob::Answer, input });
            }
            _ => self.membership.answer_records(now, id, &[]),
        }
    }

    /// Takes the output of [`Action::History`], or why there is none.
    pub fn handle_history(&mut self, now: Instant, job: HistoryJob, output: Result<&str, String>) {
        self.begin(now);
        match job {
            HistoryJob::Write => self.end_history_write(now, output),
            HistoryJob::Answer => self.send_rows(now, output.unwrap_or_default()),
        }
        self.finish_frequent(now);
    }

    /// Notes the peer's clock, if it has answered, and chooses the cluster time anew from the peers' clocks and this
    /// machine's. Each clock is described by its offset from the process time, and by since when it has not been set.
    fn choose_clock(&mut self, now: Instant, answer: Option<(Rc<str>, PeerAnswer<'_>)>) {
        let time = i64::from(self.history.process_time(now));

        if let Some((peer, answer)) = answer {
            let offset = i64::from(answer.machine_time) - time;
            let steady_since = time - i64::from(answer.steady_secs);
            self.history.clock.handle_reading(peer, ClockReading { offset, steady_since });
        }

        let offset = self.wall.unix_secs(now) as i64 - time;
        let steady_since = self.history.process_time(self.history.clock_set_at).into();
        self.history.clock.vote(ClockReading { offset, steady_since });
    }

    /// Whether writing must wait until more peers have told their time. The wait ends after a few rounds if they keep
    /// failing to answer.
    fn awaits_clock(&self, peer_count: usize) -> bool {
        self.history.clock.peers.len() < peer_count.min(clock::PEERS)
            && self.history.schedule.rounds_begun < 2 * clock::PEERS
    }

    fn begin_history_write(&mut self, now: Instant, peer_rows: &str) {
        let pending = self.shared_history(now);
        let input = child_input(&pending, peer_rows);
        self.actions.push_back(Action::History { job: HistoryJob::Write, input });

        let time = self.history.process_time(now);
        self.history.journal.begin_write(time, pending.spans);
        // The write covers the open spans up to now, so only what follows remains to be written.
        for span in self.apps.iter_mut().flat_map(|own| &mut own.history.spans) {
            span.since = time;
        }
    }

    /// Takes the result of a write. The first line of `output` has the hashes, and further lines describe problems that
    /// did not stop the write.
    fn end_history_write(&mut self, now: Instant, output: Result<&str, String>) {
        let problem = match output {
            Ok(text) => {
                let (hashes, problem) = text.split_once('\n').unwrap_or((text, ""));
                self.history.hashes = hashes.into();
                self.history.reboot = None;
                self.history.journal.commit();
                Some(problem.trim_end().to_owned()).filter(|problem| !problem.is_empty())
            }
            Err(why) => {
                self.history.journal.roll_back();
                self.store.test_disk();
                Some(format!("cannot write the history of uptime: {why}"))
            }
        };

        if let Some(text) = &problem {
            self.history.schedule.handle_problem(now);
            if problem != self.history.problem {
                self.emit(Event::warn(now, LogEvent::HistoryFailed, text));
            }
        }
        self.history.problem = problem;
        self.history.schedule.plan_round(now, self.membership.members().len(), &mut self.rng);
    }

    fn send_rows(&mut self, now: Instant, rows: &str) {
        let Some(id) = self.history.answering.take() else { return };

        let machine_time = self.wall.unix_secs(now);
        let steady_secs = now.since(self.history.clock_set_at).as_secs();
        let cluster_time = self.history.cluster_time(now);
        let answer = format!("{machine_time} {steady_secs} {cluster_time}\n{rows}");
        self.membership.answer_records(now, id, answer.as_bytes());
    }

    fn history_peers(&self) -> Vec<Rc<str>> {
        let peers = self.membership.members().filter(|member| member.name != self.identity.node);
        peers.filter(|peer| serves_history(peer)).map(|peer| peer.name.clone()).collect()
    }
}

impl<'a> PeerAnswer<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (head, rows) = str::from_utf8(bytes).ok()?.split_once('\n')?;
        let mut numbers = head.split(' ').map_while(|number| number.parse().ok());

        Some(Self {
            machine_time: numbers.next()?,
            steady_secs: numbers.next()?,
            cluster_time: numbers.next()?,
            rows,
        })
    }
}

/// Whether the member can answer a round. Versions up to 0.3 keep no history.
fn serves_history(member: &Member) -> bool {
    let tags = member.tags();
    member.heard && member.state.is_running() && tags.has(Name::Version) && !tags.predate(4)
}
