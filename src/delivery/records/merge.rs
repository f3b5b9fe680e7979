//! The Merge rule: how two nodes' records of what a job has published become one.
//!
//! A record lists each node's last run, and *knows* that run and the node's earlier ones. If one record has `a: 5, b:
//! 6` and the other `a: 5, b: 4`, the first knows all runs, and wins. If the other has `a: 7, b: 4` instead, each lacks
//! a run of the other, as after a partition. Either may have written last, so the addresses on which they differ become
//! *doubtful*: it is unknown whether DNS has them, and the next run adds or removes them again.

use super::change::Change;
use super::record::Record;
use crate::safety::addresses::union;

impl Record {
    /// Returns a record that knows the runs of both.
    pub fn merge(&self, other: &Self) -> Self {
        let mut merged = if self.supersedes(other) {
            self.clone()
        } else if other.supersedes(self) {
            other.clone()
        } else {
            self.combine(other)
        };
        // A record drops its oldest runs when it is full. All runs with a number below `known_below` count as known.
        merged.known_below = self.known_below.max(other.known_below);
        for (node, run) in self.runs.iter().chain(other.runs.iter()) {
            merged.add_run(node, *run);
        }
        merged
    }

    /// Whether this record is newer than `other`, and can replace it without losing anything.
    fn supersedes(&self, other: &Self) -> bool {
        // This record must know a run that `other` lacks. If both know the same runs, a `certain` record, which is sure
        // of what DNS has, wins over one that is not.
        let knows_more = !other.knows_all(self) || (self.certain && !other.certain);
        // `published` is `None` if the set is unknown.
        let loses_the_set = self.published.is_none() && other.published.is_some();
        self.knows_all(other) && knows_more && !loses_the_set
    }

    /// Merges two records of which neither is newer. Every address on which they disagree becomes doubtful.
    fn combine(&self, other: &Self) -> Self {
        // One record still has to supply the published set. Prefer one that knows its set, and then the one whose last
        // successful run has the higher number (`generation`). The addresses only break a tie, so that all nodes choose
        // the same record.
        let mut both = [self, other];
        both.sort_by_key(|record| {
            (record.published.is_some(), record.generation, &record.published, &record.doubtful)
        });
        let [older, newer] = both;
        let disputed = Change::between(older.addresses(), newer.addresses()).addresses();
        let doubtful = union(&union(&newer.doubtful, &older.doubtful), &disputed);
        Self { certain: self.certain && other.certain && doubtful.is_empty(), doubtful, ..newer.clone() }
    }
}
