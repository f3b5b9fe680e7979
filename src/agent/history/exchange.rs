//! The rounds in which the servers exchange their history, and the writes of its file.
//!
//! In a round, this node sends one peer the hashes of its rows, and gets back the rows that differ. A child then adds those and
//! this node's new spans to the file. The journal keeps the spans until the write has succeeded.
//!
//! A round also compares clocks. *Machine time* is what a server's own clock says. *Process time* is the date of the daemon's
//! start plus the time since then, so it never jumps. *Cluster time* is the time that the servers have agreed on, and a peer's
//! rows are used only if both sides have about the same.

use std::rc::Rc;

use super::{Historian, child_input};
use crate::agent::logging::events::Event;
use crate::agent::{Action, HistoryJob, LogEvent};
use crate::history::clock::{self, ClockReading};
use crate::membership::{Member, StreamId};
use crate::tags::Name;
use crate::time::Instant;

/// The start of a request. The hashes of the rows follow.
const REQUEST: &str = "history ";

impl Historian<'_> {
    /// Begins a round. Returns the peer to ask for its rows and the request, unless there is no peer.
    pub fn begin_round(&mut self, now: Instant) -> Option<(Rc<str>, String)> {
        self.history.schedule.begin_round();
        let peers = self.history_peers();
        if peers.is_empty() {
            self.end_round(now, None);
            return None;
        }

        // The peers are asked in rotation. `start` is random, so that the servers do not all begin with the same one.
        let position = self.history.schedule.rounds_begun + usize::from(self.facts.identity.start);
        Some((peers[position % peers.len()].clone(), [REQUEST, &self.history.hashes].concat()))
    }

    /// Ends a round, and writes the file if there is a reason to. `reply` has the peer's name and its answer. It is
    /// `None` if the peer has not answered, or if there is no peer.
    pub fn end_round(&mut self, now: Instant, reply: Option<(Rc<str>, &[u8])>) {
        let reply = reply.and_then(|(peer, bytes)| Some((peer, PeerAnswer::parse(bytes)?)));
        let answer = reply.as_ref().map(|(_, answer)| *answer);
        let members = self.facts.membership.members().len();
        let peer_count = self.history_peers().len();

        // Agree on the time first. While too few peers have told theirs, ask the next one soon and write nothing.
        self.choose_clock(now, reply);
        if self.awaits_clock(peer_count) {
            return self.history.schedule.plan_quick_round(now, members, self.rng);
        }

        // Use the peer's rows only if its cluster time is close to this node's.
        let time = self.history.cluster_time(now);
        let usable = answer.filter(|answer| answer.cluster_time.abs_diff(time) <= clock::SKEW_MAX);
        let has_failed = usable.is_none() && peer_count > 0;
        self.history.schedule.count_round(has_failed);

        // Write if the peer has sent rows, or if a write is due anyway. The end of a write plans the next round.
        let rows = usable.map_or("", |answer| answer.rows);
        if rows.is_empty() && !self.history.schedule.is_write_due(now) {
            self.history.schedule.plan_round(now, members, self.rng);
        } else {
            self.history.schedule.handle_write(now, members);
            self.begin_write(now, rows);
        }
    }

    /// Starts a child that answers a peer's request, and returns whether it did. Only one such child runs at a time.
    pub fn handle_request(&mut self, now: Instant, id: StreamId, request: &[u8]) -> bool {
        let can_answer = self.history.answering.is_none() && !self.history.file.is_empty();

        match str::from_utf8(request).ok().and_then(|text| text.strip_prefix(REQUEST)) {
            Some(hashes) if can_answer => {
                self.history.answering = Some(id);
                let input = child_input(&self.history.shared(now, self.apps), hashes);
                self.outbox.push(Action::History { job: HistoryJob::Answer, input });
                true
            }
            _ => false,
        }
    }

    /// The stream of the peer that has asked, and its answer: the rows that the child has printed, after a line about
    /// this node's clocks.
    pub fn answer(&mut self, now: Instant, rows: &str) -> Option<(StreamId, String)> {
        let id = self.history.answering.take()?;

        let machine_time = self.facts.wall.unix_secs(now);
        // For how long nobody has set this machine's clock.
        let steady_secs = now.since(self.history.clock_set_at).as_secs();
        let cluster_time = self.history.cluster_time(now);
        // The format that `PeerAnswer` reads.
        Some((id, format!("{machine_time} {steady_secs} {cluster_time}\n{rows}")))
    }

    /// The names of the other members that can answer a round.
    fn history_peers(&self) -> Vec<Rc<str>> {
        let peers = self.facts.membership.members().filter(|member| member.name != self.facts.identity.node);
        peers.filter(|peer| serves_history(peer)).map(|peer| peer.name.clone()).collect()
    }
}

/// Whether the member can answer a round. Serf and memberlist announce no version.
fn serves_history(member: &Member) -> bool {
    member.heard && member.state.is_running() && member.tags().has(Name::Version)
}

impl Historian<'_> {
    /// Starts the child. `peer_rows` is the part of the history that a peer has sent, and may be empty.
    fn begin_write(&mut self, now: Instant, peer_rows: &str) {
        let pending = self.history.shared(now, self.apps);
        let input = child_input(&pending, peer_rows);
        self.outbox.push(Action::History { job: HistoryJob::Write, input });

        let time = self.history.process_time(now);
        self.history.journal.begin_write(time, pending.spans);
        // The write covers the open spans up to now, so only what follows remains to be written.
        for span in self.apps.iter_mut().flat_map(|own| &mut own.history.spans) {
            span.since = time;
        }
    }

    /// Takes the result of a write, and plans the next exchange with a peer. The first line of `output` has the hashes
    /// of the file's rows, which that exchange sends. Further lines describe problems that did not stop the write.
    pub fn end_write(&mut self, now: Instant, output: Result<&str, String>) {
        let problem = match output {
            Ok(text) => {
                let (hashes, problem) = text.split_once('\n').unwrap_or((text, ""));
                self.history.hashes = hashes.into();
                // The file has recorded the last reboot, if there was one.
                self.history.reboot = None;
                self.history.journal.commit();
                Some(problem.trim_end().to_owned()).filter(|problem| !problem.is_empty())
            }
            Err(why) => {
                self.history.journal.roll_back();
                Some(format!("cannot write the history of uptime: {why}"))
            }
        };

        // After a problem, write again soon. Log the problem only if it is new.
        if let Some(text) = &problem {
            self.history.schedule.handle_problem(now);
            if problem != self.history.problem {
                self.outbox.emit(Event::warn(now, LogEvent::HistoryFailed, text));
            }
        }
        self.history.problem = problem;
        self.history.schedule.plan_round(now, self.facts.membership.members().len(), self.rng);
    }

    /// Notes the peer's clock, if it has answered, and chooses the cluster time anew from the peers' clocks and this
    /// machine's. A reading of a clock has two parts: its `offset` from this node's process time, and `steady_since`,
    /// the process time since which nobody has set it. Both are in seconds.
    fn choose_clock(&mut self, now: Instant, answer: Option<(Rc<str>, PeerAnswer<'_>)>) {
        let time = i64::from(self.history.process_time(now));

        if let Some((peer, answer)) = answer {
            let offset = i64::from(answer.machine_time) - time;
            let steady_since = time - i64::from(answer.steady_secs);
            self.history.clock.handle_reading(peer, ClockReading { offset, steady_since });
        }

        // This machine's own clock.
        let offset = self.facts.wall.unix_secs(now) as i64 - time;
        let steady_since = self.history.process_time(self.history.clock_set_at).into();
        self.history.clock.vote(ClockReading { offset, steady_since });
    }

    /// Whether the write of the history file must wait until more peers have told their time. Up to [`clock::PEERS`] of
    /// them are needed. If they keep failing to answer, the wait ends after twice that many rounds.
    fn awaits_clock(&self, peer_count: usize) -> bool {
        self.history.clock.peers.len() < peer_count.min(clock::PEERS)
            && self.history.schedule.rounds_begun < 2 * clock::PEERS
    }
}

/// The first line has the three numbers, and the rows follow.
#[derive(Clone, Copy)]
pub(super) struct PeerAnswer<'a> {
    /// What the peer's own clock says, in Unix seconds.
    pub machine_time: u32,
    /// The seconds since the peer started, or since its clock was set.
    pub steady_secs: u32,
    /// The time that the peer has agreed on with the other servers, in Unix seconds.
    pub cluster_time: u32,
    /// The parts of its history that differ from this node's.
    pub rows: &'a str,
}

impl<'a> PeerAnswer<'a> {
    /// Reads an answer. `None` if it is empty or malformed.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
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
