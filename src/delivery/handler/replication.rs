//! What a handler exchanges with other nodes and with the state file.
//!
//! Each job, and each `event` handler, has a *record* of what it has published or sent. The nodes announce their runs
//! in their tags, and fetch each other's records. This file passes tags and records to the right job or queue, and
//! collects this node's records for its peers. A `Replica` is this node's version of a record.

use super::{Handler, ModeState};
use crate::delivery::inputs::tag::Tag;
use crate::delivery::job::Job;
use crate::delivery::peers::fetch::SharedRecord;
use crate::delivery::records::replica::Replica;
use crate::delivery::runs::context::{Outbox, Pass};
use crate::delivery::runs::run_state::RunState;
use crate::delivery::saved::SavedHandler;
use crate::tags::{Name, Tags};
use crate::time::Instant;

impl Handler {
    /// Takes in what the other nodes' tags say about this `where: one` handler.
    pub fn read_tags(&mut self, pass: &mut Pass<'_>) {
        self.peer_runs.read_tags(pass, &self.config);
        match &mut self.work {
            ModeState::Jobs(jobs) => {
                jobs.iter_mut().for_each(|job| job.read_tags(pass, &self.config, &self.peer_runs))
            }
            ModeState::Events(queue) => queue.read_tags(pass),
            ModeState::Serf(_) | ModeState::Fence(_) => {}
        }
    }

    /// Merges a peer's record, if it is one of this handler's. A record with an absurdly high run number is ignored.
    pub fn handle_record(&mut self, now: Instant, shared: &SharedRecord, out: &mut Outbox) {
        // `kind` is the handler's mode and `where`. `said` is the last line that a job's newest run has printed.
        // `words` is an `event` handler's log of sent alerts.
        let SharedRecord { handler, kind, app, record, said, words } = shared;
        let is_this_handler = *handler == self.config.name && **kind == *self.config.kind();
        if !is_this_handler || !record.is_valid() {
            return;
        }

        let newest_run = record.greatest_number();
        for job in self.work.jobs_mut() {
            if job.app != *app || !job.replica.is_plausible(newest_run) {
                continue;
            }
            job.merge(now, &self.config, record, out);
            if let Some(said) = said {
                job.handle_said(said);
            }
        }
        if let ModeState::Events(queue) = &mut self.work
            && queue.replica.is_plausible(newest_run)
        {
            queue.merge(record, words);
        }
    }

    /// This handler's part of the answer to a peer's request for records.
    pub fn records(&self) -> Vec<SharedRecord> {
        if let ModeState::Events(queue) = &self.work {
            // An `event` handler has one record for all apps, so its app is empty.
            return vec![SharedRecord { words: queue.log.saved(), ..self.shared_record("", &queue.replica) }];
        }
        let jobs = self.work.jobs().iter();
        jobs.map(|job| SharedRecord {
            said: job.said().cloned(),
            ..self.shared_record(&job.app, &job.replica)
        })
        .collect()
    }

    /// The fields that the records of jobs and of `event` handlers have in common.
    fn shared_record(&self, app: &str, replica: &Replica) -> SharedRecord {
        SharedRecord {
            handler: self.config.name.clone(),
            kind: self.config.kind().into(),
            app: app.into(),
            record: replica.record.clone(),
            ..SharedRecord::default()
        }
    }

    /// Takes an outdated version of this node's tags that a peer has, encoded in `meta`. They may be from before a
    /// restart, and show a run that is missing from the state file.
    pub fn handle_own_tags(&mut self, now: Instant, unix_now: u64, meta: &[u8]) {
        for job in self.work.jobs_mut() {
            if let Some(tag) = tag_in(meta, &job.state.key) {
                job.replica.handle_tag(now, &job.replica.me.clone(), tag);
            }
        }
        if let ModeState::Events(queue) = &mut self.work
            && let Some(tag) = tag_in(meta, &queue.state.key)
        {
            queue.handle_own_tag(now, unix_now, &self.config, tag);
        }
    }

    /// The tag of each job or queue, together with its state, which has the tag's name.
    pub fn tags(&self) -> Vec<(&RunState, Tag)> {
        match &self.work {
            ModeState::Jobs(jobs) => jobs.iter().map(|job| (&job.state, job.tag())).collect(),
            ModeState::Events(queue) => vec![(&queue.state, queue.tag())],
            ModeState::Serf(queue) => vec![(&queue.state, queue.tag())],
            ModeState::Fence(_) => Vec::new(),
        }
    }

    /// The handler's part of the state file.
    pub fn saved(&self) -> SavedHandler {
        SavedHandler {
            name: self.config.name.clone(),
            kind: self.config.kind().into(),
            jobs: self.work.jobs().iter().map(Job::saved).collect(),
            // The last result of the periodic dry runs, if the handler has the setting `retest`.
            retest: self
                .config
                .retest
                .map(|_| self.retest.as_ref().map(|retest| retest.last.clone()).unwrap_or_default()),
            queue: if let ModeState::Events(queue) = &self.work { Some(queue.saved()) } else { None },
        }
    }

    /// Loads the handler's part of the state file. Invalid records, and those of apps that it no longer has, are
    /// skipped.
    pub fn restore(&mut self, now: Instant, unix_now: u64, saved: SavedHandler) {
        if let Some(last) = saved.retest {
            self.retest.get_or_insert_default().last = last;
        }
        for saved in saved.jobs.into_iter().filter(|saved| saved.record.is_valid()) {
            if let Some(job) = self.work.jobs_mut().iter_mut().find(|job| job.app == saved.app) {
                job.restore(now, unix_now, &self.config, saved);
            }
        }
        if let (ModeState::Events(queue), Some(saved)) = (&mut self.work, saved.queue) {
            queue.restore(now, unix_now, &self.config, saved);
        }
    }
}

/// The handler's tag with this key, from a member's encoded tags.
fn tag_in(meta: &[u8], key: &str) -> Option<Tag> {
    Tags::of(meta).get(Name::Handler(key)).and_then(Tag::parse)
}
