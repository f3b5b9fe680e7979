//! The rounds in which the servers exchange their history of uptime.
//!
//! The history file has a *row* for each app on each server, made of *spans*: times with one state. In a *round*, this node
//! sends one peer the hashes of its rows, and gets back the rows that differ. A child then adds those and this node's new
//! spans to the file.
//!
//! A round also compares clocks (`clocks.rs`). *Cluster time* is the time that the servers have agreed on, and a peer's rows
//! are used only if both sides have about the same.

use std::rc::Rc;

use super::child_input;
use super::peer_answer::PeerAnswer;
use crate::agent::{Action, Agent, HistoryJob};
use crate::history::clock;
use crate::membership::{Member, StreamId};
use crate::tags::Name;
use crate::time::Instant;

/// The start of a request. The hashes of the rows follow.
const REQUEST: &str = "history ";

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
        let position = self.history.schedule.rounds_begun + usize::from(self.identity.start);
        let request = [REQUEST, &self.history.hashes].concat();
        self.membership.request_records(now, &peers[position % peers.len()], request.as_bytes());
        // The request may have failed at once. Either way, `history_received` takes the result.
        self.drain_membership(now);
    }

    /// Ends a round, and writes the file if there is a reason to. `reply` has the peer's name and its answer. It is
    /// `None` if the peer has not answered, or if there is no peer.
    pub(crate) fn history_received(&mut self, now: Instant, reply: Option<(Rc<str>, &[u8])>) {
        let reply = reply.and_then(|(peer, bytes)| Some((peer, PeerAnswer::parse(bytes)?)));
        let answer = reply.as_ref().map(|(_, answer)| *answer);
        let members = self.membership.members().len();
        let peer_count = self.history_peers().len();

        // Agree on the time first. While too few peers have told theirs, ask the next one soon and write nothing.
        self.choose_clock(now, reply);
        if self.awaits_clock(peer_count) {
            return self.history.schedule.plan_quick_round(now, members, &mut self.rng);
        }

        // Use the peer's rows only if its cluster time is close to this node's.
        let time = self.history.cluster_time(now);
        let usable = answer.filter(|answer| answer.cluster_time.abs_diff(time) <= clock::SKEW_MAX);
        let has_failed = usable.is_none() && peer_count > 0;
        self.history.schedule.count_round(has_failed);

        // Write if the peer has sent rows, or if a write is due anyway. The end of a write plans the next round.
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
        self.before_input(now);
        match job {
            HistoryJob::Write => self.end_history_write(now, output),
            HistoryJob::Answer => self.send_rows(now, output.unwrap_or_default()),
        }
        self.after_frequent_input(now);
    }

    /// Sends the rows that the child has printed to the peer that has asked, after a line about this node's clocks.
    fn send_rows(&mut self, now: Instant, rows: &str) {
        let Some(id) = self.history.answering.take() else { return };

        let machine_time = self.wall.unix_secs(now);
        // For how long nobody has set this machine's clock.
        let steady_secs = now.since(self.history.clock_set_at).as_secs();
        let cluster_time = self.history.cluster_time(now);
        // The format that `PeerAnswer` reads.
        let answer = format!("{machine_time} {steady_secs} {cluster_time}\n{rows}");
        self.membership.answer_records(now, id, answer.as_bytes());
    }

    /// The names of the other members that can answer a round.
    fn history_peers(&self) -> Vec<Rc<str>> {
        let peers = self.membership.members().filter(|member| member.name != self.identity.node);
        peers.filter(|peer| serves_history(peer)).map(|peer| peer.name.clone()).collect()
    }
}

/// Whether the member can answer a round. Serf and memberlist announce no version.
fn serves_history(member: &Member) -> bool {
    member.heard && member.state.is_running() && member.tags().has(Name::Version)
}
