//! Turns a plan into *steps*, each of which is one write to the provider's API.
//!
//! Some APIs write single records, and others a whole *set*: the A records or the AAAA records of one name. Either way, a
//! name never loses its last address, whichever write fails. If 192.0.2.2 is to replace 192.0.2.1, the addition comes first.
//! If that is refused, [`WriteStep::is_allowed`] forbids the removal.

use core::net::IpAddr;

use super::WritePlan;
use super::wanted::{Ttl, WantedRecords};
use crate::dns::records::{Record, Set};

/// One write.
pub trait WriteStep {
    /// Whether the write is safe now. An address may only be removed from a name that already has a wanted one.
    /// `records` is the zone as this run knows it, with the earlier steps applied.
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool;
    /// Makes the same change in `records`, which is this run's picture of the zone.
    fn apply(&self, records: &mut Vec<Record>);
}

/// One write, for the APIs that write one record at a time.
#[derive(Clone, Debug, PartialEq)]
pub enum RecordStep {
    Add { name: String, address: IpAddr, ttl: u32 },
    Remove(Record),
    SetTtl(Record, u32),
}

/// One write, for the APIs that write all records of a name and type at once.
#[derive(Clone, Debug, PartialEq)]
pub enum SetStep {
    Create {
        set: Set,
        addresses: Vec<IpAddr>,
        ttl: u32,
    },
    /// Without `ttl`, the set keeps its own.
    Replace {
        set: Set,
        addresses: Vec<IpAddr>,
        ttl: Option<u32>,
    },
    Delete(Set),
}

impl WritePlan {
    /// The writes for single records: all additions, then all removals, then the TTLs.
    pub fn record_steps(&self, ttl: &Ttl) -> Vec<RecordStep> {
        let (mut additions, mut removals, mut ttls) = (Vec::new(), Vec::new(), Vec::new());

        for change in &self.changes {
            for address in change.missing() {
                additions.push(RecordStep::Add { name: change.set.name.clone(), address, ttl: ttl.secs });
            }
            for record in &change.current {
                if !change.stays(record) {
                    removals.push(RecordStep::Remove(record.clone()));
                } else if change.new_ttl.is_some() && !ttl.keeps(record) {
                    // The address stays, but this record's TTL is not among the acceptable ones.
                    ttls.push(RecordStep::SetTtl(record.clone(), ttl.secs));
                }
            }
        }
        [additions, removals, ttls].concat()
    }

    /// The writes for whole sets. The deletions come last.
    pub fn set_steps(&self, ttl: &Ttl) -> Vec<SetStep> {
        let mut steps = Vec::new();

        for change in &self.changes {
            let (set, addresses) = (change.set.clone(), change.wanted.clone());
            steps.push(if addresses.is_empty() {
                SetStep::Delete(set)
            } else if change.current.is_empty() {
                SetStep::Create { set, addresses, ttl: ttl.secs }
            } else {
                SetStep::Replace { set, addresses, ttl: change.new_ttl }
            });
        }
        steps.sort_by_key(|step| matches!(step, SetStep::Delete(_)));
        steps
    }
}

impl WriteStep for RecordStep {
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool {
        let Self::Remove(record) = self else { return true };
        // The record must still exist, because an earlier step may have removed it.
        records.iter().any(|other| other.is_same(record))
            && wanted.may_remove_from(&record.name, record.family(), records)
    }

    fn apply(&self, records: &mut Vec<Record>) {
        match self {
            Self::Add { name, address, ttl } => records.push(Record::of_address(name, *address, Some(*ttl))),
            Self::Remove(removed) => records.retain(|record| !record.is_same(removed)),
            Self::SetTtl(changed, ttl) => {
                for record in records.iter_mut().filter(|record| *record == changed) {
                    record.ttl = Some(*ttl);
                }
            }
        }
    }
}

impl SetStep {
    pub fn set(&self) -> &Set {
        let (Self::Create { set, .. } | Self::Replace { set, .. } | Self::Delete(set)) = self;
        set
    }

    pub fn addresses(&self) -> &[IpAddr] {
        match self {
            Self::Create { addresses, .. } | Self::Replace { addresses, .. } => addresses,
            Self::Delete(_) => &[],
        }
    }

    pub fn new_ttl(&self) -> Option<u32> {
        match self {
            Self::Create { ttl, .. } => Some(*ttl),
            Self::Replace { ttl, .. } => *ttl,
            Self::Delete(_) => None,
        }
    }
}

impl WriteStep for SetStep {
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool {
        let Self::Delete(set) = self else { return true };
        wanted.may_remove_from(&set.name, Some(set.family), records)
    }

    fn apply(&self, records: &mut Vec<Record>) {
        let set = self.set();
        let old_ttl = records.iter().find(|record| record.is_in(set)).and_then(|record| record.ttl);
        let ttl = self.new_ttl().or(old_ttl);

        records.retain(|record| !record.is_in(set));
        records.extend(self.addresses().iter().map(|&address| Record::of_address(&set.name, address, ttl)));
    }
}
