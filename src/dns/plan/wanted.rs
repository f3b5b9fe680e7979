//! The addresses and the TTL that a run is to give each name, and the rule for when an old address may go.
//!
//! `dns/settings/` reads them from the environment. A *family* is a type of record: A or AAAA.

use core::net::IpAddr;
use core::ops::RangeInclusive;

use crate::dns::records::{Family, Record};

/// The records that each name should have.
#[derive(Clone, Debug)]
pub struct WantedRecords {
    /// The addresses, sorted. The list is empty only with `DNS_ALLOW_EMPTY`.
    pub addresses: Vec<IpAddr>,
    /// The types of record that the handler manages. Records of another type are left alone.
    pub families: Vec<Family>,
    pub ttl: Ttl,
    /// The setting `DNS_PRIVATE`: private addresses may replace public ones.
    pub allows_private: bool,
}

/// The rule for TTLs.
#[derive(Clone, Debug)]
pub struct Ttl {
    /// The TTL for new records, and for existing records whose TTL is outside `kept`.
    pub secs: u32,
    /// The TTLs that an existing record may keep.
    pub kept: RangeInclusive<u32>,
}

impl WantedRecords {
    pub fn of_family(&self, family: Family) -> Vec<IpAddr> {
        self.addresses.iter().copied().filter(|&address| Family::of(address) == family).collect()
    }

    /// Whether the record's address is wanted.
    pub fn has(&self, record: &Record) -> bool {
        record.address().is_some_and(|address| self.addresses.contains(&address))
    }

    /// Whether an address of `family` may be removed from `name` now. The name must already have a wanted address of that
    /// family. If none of that family is wanted, one of the other family will do. If no address is wanted at all, anything
    /// may go.
    pub(super) fn may_remove_from(&self, name: &str, family: Option<Family>, records: &[Record]) -> bool {
        if self.addresses.is_empty() {
            return true;
        }
        let mut wanted_here = records.iter().filter(|record| record.name == name && self.has(record));
        match family {
            Some(family) if !self.of_family(family).is_empty() => {
                wanted_here.any(|record| record.family() == Some(family))
            }
            _ => wanted_here.next().is_some(),
        }
    }
}

impl Ttl {
    /// Whether the record may keep its TTL.
    pub fn keeps(&self, record: &Record) -> bool {
        record.ttl.is_some_and(|ttl| self.kept.contains(&ttl))
    }
}
