//! The record: what one handler has published for one app. Every node with the handler keeps its own version.
//!
//! Say par1 and fra1 are published, and run 7 removes par1. When the run begins, par1's address becomes *doubtful*: it
//! may or may not be in DNS. If the run succeeds, only fra1 is published, and the record is *certain* again. If it
//! fails, the address stays doubtful, and run 8 removes it again.
//!
//! A record *knows* a run if it lists that run, or a later one of the same node. `merge.rs` combines the nodes' versions.

use std::rc::Rc;

use serde::Serialize;

pub use super::change::Change;
use crate::collections::sorted_map::SortedMap;
use crate::delivery::inputs::tag::{NUMBER_MAX, set_hash};
use crate::encoding::json::objects;
use crate::encoding::packed::{Pack, Packer, Unpacker, packed};
use crate::limits::{ADDRESSES_PER_INSTANCE_MAX, MEMBERS_MAX, NAME_MAX, RECORD_RUNS_MAX};
use crate::safety::addresses::{Address, Addresses, difference, has_node, union};

objects! {
    /// What one handler has published for one app, and the runs that have led to it.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    pub struct Record {
        /// The last run of each node. Like a version vector, it shows which of two records is newer.
        pub runs: SortedMap<Rc<str>, RunEntry>,
        /// All runs with a smaller number count as known. The entries of the oldest runs are dropped when `runs` is
        /// full, and this number then rises.
        pub known_below: u32,
        /// The set that the last successful run published. `None`: unknown.
        pub published: Option<Addresses>,
        /// The number of the last successful run.
        pub generation: u32,
        /// Addresses that an unfinished, failed or overlapping run may have added or removed.
        pub doubtful: Vec<Address>,
        /// Whether DNS is known to have exactly `published`. If not, another run is due.
        pub certain: bool,
    }

    /// A run as its node's tag shows it. Entries are ordered by number and then by hash, so a run that has succeeded is
    /// greater than the same run while it was under way.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
    pub struct RunEntry requires number {
        /// The run's number. Runs are numbered across the cluster, from 1.
        pub number: u32,
        /// The hash of the set that the run published, or of its last event. `None` if the run has not ended, or has failed.
        pub hash: Option<u32>,
    }

    /// The last line that a job's run has printed. It is sent to the peers together with the record.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    pub struct Said {
        /// The run's number.
        pub number: u32,
        /// The node that made the run.
        pub node: Box<str>,
        /// Whether the run has succeeded.
        pub ok: bool,
        /// The line.
        pub text: Rc<str>,
        /// The last line of the last successful run that had something to change.
        pub changed: Rc<str>,
    }
}

packed! {
    struct Record { runs, known_below, published, generation, doubtful, certain }
    struct RunEntry { number, hash }
}

impl Pack for SortedMap<Rc<str>, RunEntry> {
    fn pack(&self, packer: &mut Packer) {
        Vec::from_iter(self.iter().map(|(node, run)| (node.clone(), *run))).pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Vec::unpack(unpacker).into()
    }
}

impl Record {
    /// Every address that may be published. The safety rules decide from this set.
    pub fn possibly_published(&self) -> Option<Addresses> {
        let set = self.published.as_ref()?;
        Some(if self.doubtful.is_empty() { set.clone() } else { union(set, &self.doubtful).into() })
    }

    /// What a run must do to publish `desired`. It adds or removes each doubtful address again.
    pub fn change_to(&self, desired: &[Address]) -> Change {
        Change {
            add: difference(desired, &difference(self.addresses(), &self.doubtful)),
            remove: difference(&union(self.addresses(), &self.doubtful), desired),
        }
    }

    /// Notes that `node` starts a run. Returns the run's number.
    pub fn begin(&mut self, node: &Rc<str>, change: &Change) -> u32 {
        let number = (self.greatest_number() + 1).min(NUMBER_MAX);
        self.runs.insert(node.clone(), RunEntry { number, hash: None });
        self.drop_old_runs();
        self.doubt(&change.addresses());
        number
    }

    /// Notes that the run of `node` made `change`, and now `set` is published. A failed run leaves the record as it is.
    pub fn succeed(&mut self, node: &str, change: &Change, set: Addresses) {
        let Some(run) = self.runs.get_mut(node) else { return };
        run.hash = Some(hash(&set));
        self.published = Some(set);
        self.generation = run.number;
        self.doubtful = difference(&self.doubtful, &change.addresses());
        self.certain = self.doubtful.is_empty();
    }

    /// Makes `addresses` doubtful. The record is no longer certain, even if there are none.
    pub fn doubt(&mut self, addresses: &[Address]) {
        self.doubtful = union(&self.doubtful, addresses);
        self.certain = false;
    }

    /// Enters a run of `node`, unless a later one is known.
    pub fn add_run(&mut self, node: &Rc<str>, run: RunEntry) {
        self.runs.insert(node.clone(), run.max(self.run_of(node)));
        self.drop_old_runs();
    }

    /// Keeps `runs` within its limit. The dropped runs still count as known, through `known_below`.
    fn drop_old_runs(&mut self) {
        while self.runs.len() > RECORD_RUNS_MAX {
            let oldest = self.runs.values().map(|run| run.number).min().unwrap_or(0);
            self.runs.retain(|_, run| run.number > oldest);
            self.known_below = self.known_below.max(oldest + 1);
        }
    }

    /// The published set; empty if it is unknown.
    pub fn addresses(&self) -> &[Address] {
        self.published.as_deref().unwrap_or_default()
    }

    /// Whether an address of `node` is published or doubtful.
    pub fn has_address_of(&self, node: &str) -> bool {
        has_node(self.addresses(), node) || has_node(&self.doubtful, node)
    }

    /// The last run of `node`. Its number is 0 if the node never ran.
    pub fn run_of(&self, node: &str) -> RunEntry {
        self.runs.get(node).copied().unwrap_or_default()
    }

    pub fn newest_run(&self) -> Option<(&Rc<str>, &RunEntry)> {
        self.runs.iter().max_by_key(|(_, run)| run.number)
    }

    /// Whether the newest run has succeeded with another set than `desired`.
    pub fn last_published_other(&self, desired: &[Address]) -> bool {
        self.newest_run().and_then(|(_, run)| run.hash).is_some_and(|published| published != hash(desired))
    }

    /// The highest run number so far.
    pub fn greatest_number(&self) -> u32 {
        self.newest_run().map_or(self.known_below, |(_, run)| run.number)
    }

    pub fn knows(&self, node: &str, run: RunEntry) -> bool {
        run.number < self.known_below || run <= self.run_of(node)
    }

    /// Whether this record knows every run that `other` lists.
    pub fn knows_all(&self, other: &Self) -> bool {
        other.runs.iter().all(|(node, run)| self.knows(node, *run))
    }

    /// Whether a record from a peer or a file is sorted and within the limits.
    pub fn is_valid(&self) -> bool {
        self.runs.len() <= RECORD_RUNS_MAX
            && self.runs.keys().all(|node| node.len() <= NAME_MAX)
            && (self.known_below..=NUMBER_MAX).contains(&self.greatest_number())
            && is_valid_set(self.addresses())
            && is_valid_set(&self.doubtful)
    }
}

impl RunEntry {
    /// Whether these are two successful runs with the same number.
    pub fn conflicts_with(self, other: Self) -> bool {
        self.number == other.number && self.hash.zip(other.hash).is_some_and(|(own, other)| own != other)
    }
}

impl Said {
    /// The line to show the operator: why the handler fails, or else what it last changed.
    pub fn words(&self) -> &str {
        if self.ok && !self.changed.is_empty() { &self.changed } else { &self.text }
    }
}

/// Whether the addresses are sorted, distinct and within the limits.
fn is_valid_set(set: &[Address]) -> bool {
    set.len() <= MEMBERS_MAX * ADDRESSES_PER_INSTANCE_MAX
        && set.is_sorted_by(|a, b| a.addr < b.addr)
        && set.iter().all(|address| address.node.len() <= NAME_MAX)
}

/// The hash of a set, as a tag shows it.
pub fn hash(set: &[Address]) -> u32 {
    set_hash(set.iter().map(|address| address.addr))
}
