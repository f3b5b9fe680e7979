//! One node's version (*replica*) of a *record*, which has a job's published set and the last run of each node.
//!
//! A peer's tag shows only the number of its last run and a hash of the set. If the record lacks that run, the run is
//! *missing*, and the peers are asked for their records. If none supplies it in time, the run is *lost*. This node then
//! tries to recognize the set by its hash. Failing that, it treats the addresses as *doubtful*, so that the next run
//! writes them all again.
//!
//! A run is *forgotten* if it is this node's own, and only a peer's record has it.

use core::time::Duration;
use std::rc::Rc;

use super::record::{Change, Record, RunEntry, hash};
use crate::collections::sorted_map::SortedMap;
use crate::delivery::inputs::tag::{Availability, Hash, Tag};
use crate::limits::{MEMBERS_MAX, RUN_NUMBER_JUMP_MAX};
use crate::safety::addresses::{Address, Addresses};
use crate::time::Instant;

/// A run is lost if no peer supplies a record of it within this time.
const LOST_AFTER: Duration = Duration::from_secs(10);

/// This node's version of a record.
#[derive(Default)]
pub struct Replica {
    /// This node's name.
    pub me: Rc<str>,
    pub record: Record,
    /// When the record last changed. The setting `resync` counts from then.
    pub changed_at: Instant,
    /// Runs that a tag has shown and the record does not know, by node.
    pub missing: SortedMap<Rc<str>, MissingRun>,
}

/// A run that a tag has announced, and whose record has not arrived.
pub struct MissingRun {
    pub run: RunEntry,
    /// When the run counts as lost, unless a peer has supplied its record by then.
    pub lost_at: Instant,
    /// When a peer was last asked for it.
    pub asked_at: Option<Instant>,
}

impl Replica {
    pub fn new(me: Rc<str>, record: Record, now: Instant) -> Self {
        Self { me, record, changed_at: now, missing: SortedMap::default() }
    }

    /// This node's last run.
    pub fn own_run(&self) -> RunEntry {
        self.record.run_of(&self.me)
    }

    /// The tag that announces this node's last run.
    pub fn tag(&self, state: Availability) -> Tag {
        let run = self.own_run();
        let hash = if run.number == 0 { Hash::Nothing } else { run.hash.map_or(Hash::Unknown, Hash::Of) };
        Tag { state, number: run.number, hash }
    }

    /// Whether to believe a run number from a peer. Numbers only rise, so one absurdly high number could use them all up.
    pub fn is_plausible(&self, number: u32) -> bool {
        number.saturating_sub(self.record.greatest_number()) <= RUN_NUMBER_JUMP_MAX
    }

    /// Notes the run in the tag of `node` as missing, if it is not known yet.
    pub fn handle_tag(&mut self, now: Instant, node: &Rc<str>, tag: Tag) {
        let run = RunEntry { number: tag.number, hash: tag.hash.value() };
        let is_new = !self.record.knows(node, run) && self.missing.get(node).is_none_or(|it| it.run < run);
        // The number 0 means that the node has never run the handler.
        if is_new && run.number > 0 && self.is_plausible(run.number) && self.missing.len() < MEMBERS_MAX {
            self.missing.insert(node.clone(), MissingRun { run, lost_at: now + LOST_AFTER, asked_at: None });
        }
    }

    /// Merges `other` into the record. If a run of `other` overlapped one that is known here, so that the result is in
    /// doubt and another run must follow, returns the node of that run.
    pub fn merge(&mut self, now: Instant, other: &Record) -> Option<Rc<str>> {
        let mut merged = self.record.merge(other);
        let overlapped = !merged.certain && !other.knows_all(&self.record);
        let unknown = other.runs.iter().find(|(node, run)| run.number > self.record.run_of(node).number);
        let overlapping_node = if overlapped { unknown.map(|(node, _)| node.clone()) } else { None };
        // The peer knows a forgotten run, so this node has lost its state file. It may then also have made later runs
        // that no peer saw. So enter a made-up run that touches every published address and never ends, which makes all
        // of them doubtful.
        if merged.run_of(&self.me).number > self.own_run().number {
            merged.begin(&self.me, &Change::between(&[], merged.addresses()));
        }
        if merged != self.record {
            self.record = merged;
            self.changed_at = now;
        }
        self.missing.retain(|node, missing| !self.record.knows(node, missing.run));
        overlapping_node
    }

    /// Merges `other` without the checks of [`Replica::merge`]. This is for `event` handlers, whose records have only
    /// runs and no published set.
    pub fn add_runs(&mut self, other: &Record) {
        self.record = self.record.merge(other);
        self.missing.retain(|node, missing| !self.record.knows(node, missing.run));
    }

    /// The missing run with the greatest number. It wrote last, unless runs overlapped.
    pub fn newest_missing(&self) -> Option<(&Rc<str>, &MissingRun)> {
        self.missing.iter().max_by_key(|(_, missing)| missing.run.number)
    }

    /// What the newest missing run published, if its hash is that of the desired or the published set.
    pub fn recognize(&self, desired: Option<&Addresses>) -> Option<Addresses> {
        let newest = self.newest_missing()?.1.run;
        // Two missing runs with the same number did not know of each other, and either may have written last.
        let overlaps = |other: &MissingRun| other.run.number == newest.number && other.run != newest;
        if self.missing.values().any(overlaps) {
            return None;
        }

        let wanted = newest.hash?;
        desired.into_iter().chain(&self.record.published).find(|set| hash(set) == wanted).cloned()
    }

    /// Makes up the record of the lost runs, which no peer has supplied. `recognized` is the result of
    /// [`Replica::recognize`]. Without it, the runs may have changed any of the app's `known` addresses, so all of
    /// these become doubtful.
    pub fn reconstruct(&self, recognized: Option<Addresses>, known: &[Address]) -> Record {
        let number = self.newest_missing().map_or(0, |(_, missing)| missing.run.number);
        let mut record = self.record.clone();
        // Build the record as the lost run's node had it. That node cannot have known of runs with the same or a greater
        // number. If this node has such runs, the merge that follows sees an overlap.
        record.runs.retain(|_, run| run.number < number);
        self.missing.iter().for_each(|(node, missing)| record.add_run(node, missing.run));
        if recognized.is_none() {
            record.doubt(known);
            return record;
        }
        Record { published: recognized, generation: number, doubtful: Vec::new(), certain: true, ..record }
    }
}
