//! Decides what to write, from the records that a zone has and the addresses that it should have. It does no I/O.
//!
//! A *set* is the A records or the AAAA records of one name, and its *family* is that type. The plan lists the sets that
//! differ from what is wanted (`wanted.rs`), and the names that cannot have addresses. `steps.rs` turns it into writes.

mod steps;
mod wanted;

use core::net::IpAddr;

use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::{Record, RecordData, Set, ancestors, words};
pub use steps::{RecordStep, SetStep, WriteStep};
pub use wanted::{Ttl, WantedRecords};

/// What has to change in one zone.
#[derive(Debug, Default)]
pub struct WritePlan {
    pub changes: Vec<SetDifference>,
    /// The names that cannot have addresses in this zone.
    pub obstacles: Vec<NameObstacle>,
}

/// A set that differs from what is wanted.
#[derive(Debug)]
pub struct SetDifference {
    pub set: Set,
    /// The records that the set has now.
    pub current: Vec<Record>,
    /// The addresses that it should have. If there are none, the set is to be deleted.
    wanted: Vec<IpAddr>,
    /// The TTL to set. `None` if the records' TTL can stay.
    new_ttl: Option<u32>,
}

#[derive(Debug, PartialEq)]
pub enum NameObstacle {
    /// The name is a CNAME.
    Alias { name: String, target: String },
    /// The name belongs to `zone`, a separate zone that an NS record splits off from this one.
    Delegated { name: String, zone: String },
    /// The provider's adapter has found something else.
    Other { name: String, why: String },
}

impl NameObstacle {
    pub fn name(&self) -> &str {
        let (Self::Alias { name, .. } | Self::Delegated { name, .. } | Self::Other { name, .. }) = self;
        name
    }
}

/// Compares the `records` of `names` with what is wanted. `records` must also include those of each name's parents
/// within the zone, such as `b.example.com` for `a.b.example.com`, because an NS record there delegates the name.
pub fn plan(zone: &str, names: &[String], records: &[Record], wanted: &WantedRecords) -> Result<WritePlan> {
    let mut plan = WritePlan::default();

    for name in names {
        if let Some(obstacle) = obstacle(zone, name, records) {
            plan.obstacles.push(obstacle);
            continue;
        }
        for &family in &wanted.families {
            let change = SetDifference::of(Set { name: name.clone(), family }, records, wanted);
            if change.moves_addresses() || change.new_ttl.is_some() {
                refuse_private(&change, wanted)?;
                plan.changes.push(change);
            }
        }
    }
    Ok(plan)
}

/// Why `name` cannot have addresses in `zone`, if it cannot.
fn obstacle(zone: &str, name: &str, records: &[Record]) -> Option<NameObstacle> {
    if let Some(target) = alias_of(name, records) {
        return Some(NameObstacle::Alias { name: name.into(), target: target.into() });
    }
    for record in records.iter().filter(|record| record.name == name) {
        if let RecordData::Obstacle(why) = &record.data {
            return Some(NameObstacle::Other { name: name.into(), why: why.clone() });
        }
    }
    let is_zone = |owner: &&str| {
        records.iter().any(|record| record.name == *owner && record.data == RecordData::NameServer)
    };
    let other = ancestors(name).take_while(|&owner| owner != zone).find(is_zone)?;
    Some(NameObstacle::Delegated { name: name.into(), zone: other.into() })
}

/// The target of the CNAME at `name`, if there is one.
pub fn alias_of<'a>(name: &str, records: &'a [Record]) -> Option<&'a str> {
    records.iter().find_map(|record| match &record.data {
        RecordData::Alias(target) if record.name == name => Some(target.as_str()),
        _ => None,
    })
}

/// Refuses to replace public addresses with only private ones. That happens by mistake when servers behind a NAT know
/// only their private addresses. If the name already has a private address, the operator evidently wants that.
fn refuse_private(change: &SetDifference, wanted: &WantedRecords) -> Result<()> {
    // If the whole set is to be deleted, visitors are left with the addresses of the other family.
    let remaining = if change.wanted.is_empty() { &wanted.addresses } else { &change.wanted };
    let current = change.current_addresses();
    let was_public = !current.is_empty() && !current.iter().copied().any(is_private);
    let becomes_private = !remaining.is_empty() && remaining.iter().copied().all(is_private);

    if was_public && becomes_private && !wanted.allows_private {
        let (set, current, remaining) = (&change.set, words(current), words(remaining));
        let text = format!(
            "refused, nothing was sent: {set} is {current}, and only private addresses would remain ({remaining}). \
             Set \"publish\" in each server's configuration, or set DNS_PRIVATE=1"
        );
        return Err(Error::new(ErrorClass::BadAddresses, text));
    }
    Ok(())
}

/// Whether the address is private. Loopback addresses do not count, because a test on one machine publishes them on
/// purpose.
fn is_private(address: IpAddr) -> bool {
    crate::view::is_private(address) && !address.is_loopback()
}

impl SetDifference {
    fn of(set: Set, records: &[Record], wanted: &WantedRecords) -> Self {
        let current: Vec<Record> = records.iter().filter(|record| record.is_in(&set)).cloned().collect();
        // If the name is behind the provider's proxy, as at Cloudflare, visitors get the proxy's TTL, so that of the
        // records does not matter.
        let is_proxied = records.iter().any(|record| record.name == set.name && record.is_proxied);
        let has_wrong_ttl = !is_proxied && !current.iter().all(|record| wanted.ttl.keeps(record));
        Self {
            wanted: wanted.of_family(set.family),
            new_ttl: if has_wrong_ttl { Some(wanted.ttl.secs) } else { None },
            set,
            current,
        }
    }

    pub fn current_addresses(&self) -> Vec<IpAddr> {
        self.current.iter().filter_map(Record::address).collect()
    }

    /// The wanted addresses that the set lacks.
    fn missing(&self) -> Vec<IpAddr> {
        let current = self.current_addresses();
        self.wanted.iter().copied().filter(|address| !current.contains(address)).collect()
    }

    /// Whether the record's address is still wanted.
    fn stays(&self, record: &Record) -> bool {
        record.address().is_some_and(|address| self.wanted.contains(&address))
    }

    /// Whether an address has to be added or removed, and not only the TTL changed.
    pub fn moves_addresses(&self) -> bool {
        !self.missing().is_empty() || !self.current.iter().all(|record| self.stays(record))
    }
}

#[cfg(test)]
mod tests;
