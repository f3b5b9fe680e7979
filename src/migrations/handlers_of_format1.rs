//! Reads the handlers' part of a state file of format 1 (picored 0.1). The other parts are the same in format 2.
//!
//! The structs have the field names of that format. They are converted to the current types, in which a job's *record*
//! has its published set and each node's last run.

use std::rc::Rc;

use serde_json::Value;

use crate::delivery::inputs::saved_event::SavedEvent;
use crate::delivery::inputs::tag::{Hash, Tag};
use crate::delivery::records::record::{Record, RunEntry, hash};
use crate::delivery::saved::{Saved, SavedHandler, SavedJob, SavedQueue};
use crate::encoding::json::{self, objects};
use crate::safety::addresses::{Address, sorted};

objects! {
    struct OldHandler requires name {
        name: Box<str>,
        kind: Box<str>,
        jobs: Vec<OldJob>,
        queue: Option<OldQueue>,
    }

    /// One app of a `sync` or `picored1` handler.
    struct OldJob requires app, record {
        app: Box<str>,
        record: OldRuns,
        /// The published set.
        outside: Option<Vec<Address>>,
        /// The number of the run that published `outside`.
        outside_lc: u32,
        /// The hash of the handler's settings.
        told_with: Option<u32>,
        /// The `picored1` calls that are still to be repeated.
        round: Vec<Address>,
    }

    /// An `event` handler's runs and its unsent events.
    struct OldQueue requires record, events {
        record: OldRuns,
        events: Vec<SavedEvent>,
    }

    /// What a job or a queue knew about the runs.
    struct OldRuns requires own {
        /// This node's tag.
        own: Box<str>,
        /// When the current run started, in seconds since 1970.
        running_since: Option<u64>,
        /// The number, node and hash of the newest run.
        greatest: Option<(u32, Rc<str>, Box<str>)>,
        /// Two runs overlapped.
        repeat: bool,
    }
}

/// Converts the handlers' part of the file. `node` is the node that wrote it.
pub fn read(delivery: &Value, node: &str) -> serde_json::Result<Saved> {
    let handlers: Option<Vec<OldHandler>> = json::read(&serde_json::to_vec(&delivery["handlers"])?)?;
    Ok(Saved {
        handlers: handlers.into_iter().flatten().map(|old| old.convert(node)).collect(),
        ..Saved::default()
    })
}

impl OldHandler {
    fn convert(self, node: &str) -> SavedHandler {
        SavedHandler {
            name: self.name,
            kind: self.kind,
            jobs: self.jobs.into_iter().map(|job| job.convert(node)).collect(),
            queue: self.queue.map(OldQueue::convert),
            retest: None,
        }
    }
}

impl OldJob {
    fn convert(self, node: &str) -> SavedJob {
        let published = self.outside.map(|set| sorted(set).into());
        let mut record = Record { published, generation: self.outside_lc, ..Record::default() };
        if self.record.own().number > 0 {
            record.add_run(&node.into(), self.record.own());
        }
        if let Some((number, node, text)) = &self.record.greatest {
            let run = RunEntry { number: *number, hash: Hash::parse(text).and_then(Hash::value) };
            record.add_run(node, run);
            // The format has only the newest run, so all earlier ones count as known.
            record.known_below = run.number;
            // The record is only `certain` of what DNS has if the newest run has published this set, and no other run
            // overlapped that one. Otherwise all addresses are `doubtful`, so that the next run writes them again.
            let matches = record.published.as_deref().is_some_and(|set| run.hash == Some(hash(set)));
            record.certain = matches && !self.record.repeat;
            if !record.certain {
                record.doubtful = record.addresses().to_vec();
            }
        }
        let running_since = self.record.running_since;
        let repeat = sorted(self.round);
        SavedJob {
            app: self.app,
            record,
            running_since,
            settings: self.told_with,
            repeat,
            dns_differs: None,
            unmanaged: None,
        }
    }
}

impl OldQueue {
    fn convert(self) -> SavedQueue {
        let RunEntry { number, hash: delivered } = self.record.own();
        let greatest = self.record.greatest.map_or(0, |(number, ..)| number);
        let running_since = self.record.running_since;
        SavedQueue { number, greatest, delivered, running_since, events: self.events, ..Default::default() }
    }
}

impl OldRuns {
    /// This node's last run, from its tag. The number is 0 if the node never ran.
    fn own(&self) -> RunEntry {
        let Some(tag) = Tag::parse(&self.own) else { return RunEntry::default() };
        RunEntry { number: tag.number, hash: tag.hash.value() }
    }
}
