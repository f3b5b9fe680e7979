//! The daemon's part of the history of uptime: its state, and the input for the children that read and write the file.
//!
//! The history has a *row* for each app on each server, and one for each site. A row consists of *spans*, which are times
//! in which the state stayed the same, such as "up from 10:00 to 10:20". A *sample* is a span with a measured share of
//! failed requests. The daemon keeps only the spans that are still *open*, and a *journal* of the ended ones that wait to
//! be written. In a *round* it asks one peer for the rows that differ from its own, and has a child merge all that into the
//! file.
//!
//! `observe` and `recorder` make the spans, `exchange` the rounds, and `writing` the file. `src/history/README.md` has the
//! formats.

pub(super) mod app_history;
mod backdating;
mod clocks;
mod exchange;
mod journal;
mod observe;
mod open_span;
mod peer_answer;
mod recorder;
mod sampler;
mod schedule;
mod server_state;
mod writing;

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use crate::agent::Agent;
use crate::collections::long_buffer;
use crate::encoding::json;
use crate::history::clock::Clock;
use crate::history::{Page, Pending, Reboot};
use crate::membership::StreamId;
use crate::text::printable;
use crate::time::{Date, Instant};
use journal::Journal;
use schedule::RoundSchedule;

/// After a reboot, a machine counts as off until picored has started, but for at most this long after the boot.
const BOOT_TIME_MAX: Duration = Duration::from_mins(1);

/// The part of the history's state that is not kept for each app.
#[derive(Default)]
pub(crate) struct HistoryState {
    /// The path of the history file. Empty if this agent keeps no history.
    file: Box<str>,
    /// The settings of the status page, which is written together with the file.
    pub page: Option<Page>,
    /// What went wrong in the last write, for `status`.
    pub problem: Option<String>,

    /// The date when the process started, from which [`HistoryState::process_time`] counts.
    origin: Date,
    /// The difference between this process's time and the time that the servers have agreed on.
    clock: Clock,
    /// When the machine's clock last jumped, or else when the process started.
    pub clock_set_at: Instant,

    /// The spans that have ended and are not in the file yet.
    journal: Journal,
    /// Set if the machine has booted since picored last ran.
    pub has_rebooted: bool,
    /// When the machine was back from a reboot. It is kept until a write has succeeded.
    reboot: Option<Reboot>,
    /// Whether this node had a majority in the last pass.
    had_majority: bool,
    /// When this node has probably lost the majority, by [`HistoryState::process_time`]. The spans since then are
    /// recorded as less reliable. It is cleared when the majority is back, or when the witnesses have had their first
    /// probe.
    alone_since: Option<u32>,
    /// The listening sockets that the checks connect to, and when each was last seen.
    listeners: Vec<(SocketAddr, Instant)>,
    /// When the next server that is switched off for maintenance should be back. A pass must run then, to record the
    /// server as failed if it is not.
    pub next_pass: Option<Instant>,
    /// The node name in the row of a whole site, which is the empty text. It is kept here so that it is allocated only
    /// once.
    site_row: Rc<str>,

    schedule: RoundSchedule,
    /// The hashes of the rows in the file, which a round sends to a peer.
    hashes: Box<str>,
    /// The stream of the peer whose request a child is answering.
    answering: Option<StreamId>,
}

impl HistoryState {
    /// `unix` is the Unix time at `now`.
    pub fn new(page: Option<Page>, now: Instant, unix: Duration) -> Self {
        Self { page, origin: Date::new(now, unix), clock_set_at: now, ..Self::default() }
    }

    /// Unix time that counts on from the start of the process, whatever happens to the machine's clock.
    fn process_time(&self, at: Instant) -> u32 {
        self.origin.unix(at).as_secs() as u32
    }

    /// Unix time by the clock that the servers have agreed on.
    fn cluster_time(&self, at: Instant) -> u32 {
        (i64::from(self.process_time(at)) + self.clock.offset) as u32
    }
}

impl Agent {
    /// Makes the agent keep a history in `file`. Call it once, right after [`Agent::handle_boot`].
    pub fn keep_history(&mut self, now: Instant, file: &str, booted_at: Instant) {
        let history = &mut self.history;
        history.file = file.into();
        history.schedule.due = Some(now);
        history.journal.written_at = history.process_time(now);

        if history.has_rebooted {
            let back_at = history.process_time(now.min(booted_at + BOOT_TIME_MAX));
            history.reboot = Some(Reboot { node: printable(&self.identity.node).into(), back_at });
        }
    }

    /// The input for a last `HistoryJob::Write` before the process ends. `None` if there is nothing to write.
    pub fn last_history(&self, now: Instant) -> Option<String> {
        let pending = self.pending_history(now);
        (!pending.spans.is_empty()).then(|| child_input(&pending, ""))
    }

    /// Everything that the daemon has recorded and that is not in the file yet.
    pub(crate) fn pending_history(&self, now: Instant) -> Pending {
        let mut pending = self.shared_history(now);
        self.append_open_samples(now, &mut pending.spans);
        pending
    }

    /// When the next round is due. There are no rounds until the node has settled, which ends its wait after the start.
    pub(crate) fn history_deadline(&self) -> Option<Instant> {
        if self.rules.has_settled { self.history.schedule.due } else { None }
    }

    /// Gets a change into the file and to the peers soon.
    pub(crate) fn hurry_history(&mut self, now: Instant) {
        self.history.schedule.handle_change(now, self.membership.members().len(), &mut self.rng);
    }

    /// The part of [`Agent::pending_history`] that the peers may get. That is all but the open samples, whose share of
    /// failed requests can still fall.
    fn shared_history(&self, now: Instant) -> Pending {
        let history = &self.history;
        let mut spans = history.journal.text();
        self.append_open_spans(now, &mut spans);

        Pending {
            file: (*history.file).into(),
            now: history.cluster_time(now),
            spans,
            written_at: Some(history.journal.written_at),
            reboot: history.reboot.clone(),
            offset: history.clock.offset,
            page: history.page.clone(),
        }
    }

    fn append_open_spans(&self, now: Instant, lines: &mut String) {
        let time = self.history.process_time(now);
        for own in &self.apps {
            lines.extend(own.history.spans.iter().map(|span| span.line(own.name(), time)));
        }
    }

    fn append_open_samples(&self, now: Instant, lines: &mut String) {
        let time = self.history.process_time(now);
        for own in &self.apps {
            *lines += &own.history.sample_line(own.name(), &self.identity.node, time);
        }
    }
}

/// The input of a child: `pending` as one line of JSON, and then `text`, which has a peer's rows or hashes.
fn child_input(pending: &Pending, text: &str) -> String {
    json::text_in(long_buffer(), pending) + "\n" + text
}
