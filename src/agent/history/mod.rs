//! The daemon's part of the history of uptime: its state, and the input for the children that read and write the file.
//!
//! The history has a row for each app on each server, and one for each site. A row consists of *spans*, which are times in
//! which the state stayed the same, such as "up from 10:00 to 10:20". A *sample* is a span with a measured share of failed
//! requests. The daemon keeps only the spans that are still *open*, and a *journal* of the ended ones that wait to be
//! written. In a *round* it asks one peer for the rows that differ from its own, and has a child merge all that into the
//! file.
//!
//! The *observation* of a span is its state and its *authority*, which says how reliable this node's view was.
//!
//! `observe` and `recorder` make the spans, and `exchange` the rounds and the writes. `src/history/README.md` has the
//! formats.

pub(super) mod app_history;
mod exchange;
mod journal;
mod observe;
mod open_span;
mod recorder;
mod sampler;
mod schedule;

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::logging::Outbox;
use super::{Facts, OwnApp};
use crate::collections::long_buffer;
use crate::encoding::json;
use crate::history::clock::Clock;
use crate::history::{Page, Pending, Reboot};
use crate::membership::StreamId;
use crate::rng::Rng;
use crate::text::printable;
use crate::time::{Date, Instant};
use journal::Journal;
use schedule::RoundSchedule;

/// After a reboot, a machine counts as off until picored has started, but for at most this long after the boot.
const BOOT_TIME_MAX: Duration = Duration::from_mins(1);

/// The part of the history's state that is not kept for each app.
#[derive(Default)]
pub struct HistoryState {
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

/// The history at work: its state and the apps' open spans, with what it may read.
pub struct Historian<'a> {
    pub history: &'a mut HistoryState,
    pub apps: &'a mut [OwnApp],
    pub facts: &'a Facts,
    pub rng: &'a mut Rng,
    pub outbox: &'a mut Outbox,
}

impl HistoryState {
    /// `unix` is the Unix time at `now`.
    pub fn new(page: Option<Page>, now: Instant, unix: Duration) -> Self {
        Self { page, origin: Date::new(now, unix), clock_set_at: now, ..Self::default() }
    }

    /// Gets a change into the file and to the peers soon.
    pub fn hurry(&mut self, now: Instant, members: usize, rng: &mut Rng) {
        self.schedule.handle_change(now, members, rng);
    }

    /// Begins to keep a history in `file`.
    pub fn keep(&mut self, now: Instant, me: &str, file: &str, booted_at: Instant) {
        self.file = file.into();
        self.schedule.due = Some(now);
        self.journal.written_at = self.process_time(now);

        if self.has_rebooted {
            let back_at = self.process_time(now.min(booted_at + BOOT_TIME_MAX));
            self.reboot = Some(Reboot { node: printable(me).into(), back_at });
        }
    }

    /// The input for a last `HistoryJob::Write` before the process ends. `None` if there is nothing to write.
    pub fn last_input(&self, now: Instant, me: &str, apps: &[OwnApp]) -> Option<String> {
        let pending = self.pending(now, me, apps);
        (!pending.spans.is_empty()).then(|| child_input(&pending, ""))
    }

    /// Everything that the daemon has recorded and that is not in the file yet.
    pub fn pending(&self, now: Instant, me: &str, apps: &[OwnApp]) -> Pending {
        let mut pending = self.shared(now, apps);
        self.append_open_samples(now, me, apps, &mut pending.spans);
        pending
    }

    /// When the next round is due. There are no rounds until the node has settled.
    pub fn deadline(&self, has_settled: bool) -> Option<Instant> {
        if has_settled { self.schedule.due } else { None }
    }

    /// The part of [`Self::pending`] that the peers may get. That is all but the open samples, whose share of
    /// failed requests can still fall.
    fn shared(&self, now: Instant, apps: &[OwnApp]) -> Pending {
        let mut spans = self.journal.text();
        self.append_open_spans(now, apps, &mut spans);

        Pending {
            file: (*self.file).into(),
            now: self.cluster_time(now),
            spans,
            written_at: Some(self.journal.written_at),
            reboot: self.reboot.clone(),
            offset: self.clock.offset,
            page: self.page.clone(),
        }
    }

    fn append_open_spans(&self, now: Instant, apps: &[OwnApp], lines: &mut String) {
        let time = self.process_time(now);
        for own in apps {
            lines.extend(own.history.spans.iter().map(|span| span.line(own.name(), time)));
        }
    }

    fn append_open_samples(&self, now: Instant, me: &str, apps: &[OwnApp], lines: &mut String) {
        let time = self.process_time(now);
        for own in apps {
            *lines += &own.history.sample_line(own.name(), me, time);
        }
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

/// The input of a child: `pending` as one line of JSON, and then `text`, which has a peer's rows or hashes.
fn child_input(pending: &Pending, text: &str) -> String {
    json::text_in(long_buffer(), pending) + "\n" + text
}
