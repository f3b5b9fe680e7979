//! Decides what to write, from the records that a zone has and the addresses that it should have. It does no I/O.
//!
//! A *set* is the A records or the AAAA records of one name, and its *family* is that type. The plan lists the sets that
//! differ from what is wanted. It is then turned into *steps*, each of which is one write.
//!
//! A name never loses its last address, whichever write fails. If 192.0.2.2 is to replace 192.0.2.1, the addition comes
//! first. If that is refused, [`WriteStep::is_allowed`] forbids the removal.

use core::net::IpAddr;
use core::ops::RangeInclusive;

use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::{Family, Record, RecordData, Set, ancestors, words};

/// The records that each name should have.
#[derive(Clone, Debug)]
pub struct WantedRecords {
    /// The addresses, sorted. The list is empty only with `DNS_ALLOW_EMPTY`.
    pub addresses: Vec<IpAddr>,
    /// The types that are managed.
    pub families: Vec<Family>,
    pub ttl: Ttl,
    /// The setting `DNS_PRIVATE`: private addresses may replace public ones.
    pub allows_private: bool,
}

#[derive(Clone, Debug)]
pub struct Ttl {
    pub secs: u32,
    /// The TTLs that an existing record may keep.
    pub kept: RangeInclusive<u32>,
}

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
    pub current: Vec<Record>,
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
}

/// One write.
pub trait WriteStep {
    /// Whether the write is safe now. An address may only be removed from a name that already has a wanted one.
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool;
    /// Makes the same change in our copy of the records.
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

/// Compares the `records` of `names` with what is wanted. `records` must include those of the names between each name
/// and the zone.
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

fn obstacle(zone: &str, name: &str, records: &[Record]) -> Option<NameObstacle> {
    if let Some(target) = alias_of(name, records) {
        return Some(NameObstacle::Alias { name: name.into(), target: target.into() });
    }
    let is_zone = |owner: &&str| {
        records.iter().any(|record| record.name == *owner && record.data == RecordData::NameServer)
    };
    let other = ancestors(name).take_while(|&owner| owner != zone).find(is_zone)?;
    Some(NameObstacle::Delegated { name: name.into(), zone: other.into() })
}

pub fn alias_of<'a>(name: &str, records: &'a [Record]) -> Option<&'a str> {
    records.iter().find_map(|record| match &record.data {
        RecordData::Alias(target) if record.name == name => Some(target.as_str()),
        _ => None,
    })
}

/// Refuses to replace public addresses with only private ones, which is all that a server behind a NAT knows. If the
/// name already has a private address, the operator evidently wants that.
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

impl WantedRecords {
    pub fn of_family(&self, family: Family) -> Vec<IpAddr> {
        self.addresses.iter().copied().filter(|&address| Family::of(address) == family).collect()
    }

    pub fn has(&self, record: &Record) -> bool {
        record.address().is_some_and(|address| self.addresses.contains(&address))
    }

    /// Whether an address of `family` may be removed from `name` now. The name must already have a wanted address of that
    /// family. If none of that family is wanted, one of the other family will do. If no address is wanted at all, anything
    /// may go.
    fn may_remove_from(&self, name: &str, family: Option<Family>, records: &[Record]) -> bool {
        let needed = family.filter(|&family| !self.of_family(family).is_empty());
        let stays = |record: &Record| self.has(record) && (needed.is_none() || record.family() == needed);

        self.addresses.is_empty() || records.iter().any(|record| record.name == name && stays(record))
    }
}

impl Ttl {
    pub fn keeps(&self, record: &Record) -> bool {
        record.ttl.is_some_and(|ttl| self.kept.contains(&ttl))
    }
}

impl SetDifference {
    fn of(set: Set, records: &[Record], wanted: &WantedRecords) -> Self {
        let current: Vec<Record> = records.iter().filter(|record| record.is_in(&set)).cloned().collect();
        // Visitors of a proxied name get the proxy's TTL.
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

    fn missing(&self) -> Vec<IpAddr> {
        let current = self.current_addresses();
        self.wanted.iter().copied().filter(|address| !current.contains(address)).collect()
    }

    fn stays(&self, record: &Record) -> bool {
        record.address().is_some_and(|address| self.wanted.contains(&address))
    }

    pub fn moves_addresses(&self) -> bool {
        !self.missing().is_empty() || !self.current.iter().all(|record| self.stays(record))
    }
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const NAME: &str = "www.a.test";
    const POOL: [&str; 5] = ["192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1", "2001:db8::2"];

    fn wanted(addresses: &[&str]) -> WantedRecords {
        WantedRecords {
            addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
            families: Family::ALL.into(),
            ttl: Ttl { secs: 60, kept: 60..=60 },
            allows_private: false,
        }
    }

    fn records(addresses: &[&str], ttl: u32) -> Vec<Record> {
        addresses.iter().map(|text| Record::of_address(NAME, text.parse().unwrap(), Some(ttl))).collect()
    }

    fn planned(records: &[Record], wanted: &WantedRecords) -> Result<WritePlan> {
        plan("a.test", &[NAME.into()], records, wanted)
    }

    /// The API refuses the steps whose bit is set in `failures`.
    fn carry_out(steps: &[impl WriteStep], mut records: Vec<Record>, wanted: &WantedRecords, failures: u16) {
        let healthy: Vec<_> =
            records.iter().filter(|record| wanted.has(record)).map(Record::address).collect();

        for (number, step) in steps.iter().enumerate() {
            if failures & (1 << number) == 0 && step.is_allowed(&records, wanted) {
                step.apply(&mut records);
            }
            assert!(!records.is_empty());
            assert!(healthy.iter().all(|&address| records.iter().any(|record| record.address() == address)));
        }
        assert!(failures != 0 || planned(&records, wanted).unwrap().changes.is_empty(), "{records:?}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(59), ..Default::default() })]

        #[test]
        fn the_steps_reach_the_wanted_set_and_no_failure_empties_a_name(
            old in subsequence(&POOL, 1..=5),
            new in subsequence(&POOL, 1..=5),
            ttl in prop::sample::select(&[60, 3600]),
            failures in prop_oneof![Just(0), any::<u16>()],
        ) {
            let (records, wanted) = (records(&old, ttl), wanted(&new));
            let plan = planned(&records, &wanted).unwrap();
            carry_out(&plan.record_steps(&wanted.ttl), records.clone(), &wanted, failures);
            carry_out(&plan.set_steps(&wanted.ttl), records, &wanted, failures);
        }
    }

    #[test]
    fn private_addresses_replace_only_a_set_that_has_one() {
        let private = wanted(&["10.0.0.2"]);
        let refusal = planned(&records(&["192.0.2.1"], 60), &private).unwrap_err();
        assert_eq!(refusal.kind, ErrorClass::BadAddresses);

        assert_eq!(planned(&records(&["192.0.2.1", "10.0.0.1"], 60), &private).unwrap().changes.len(), 1);
        assert_eq!(planned(&[], &private).unwrap().changes.len(), 1);
    }

    #[test]
    fn a_value_that_is_no_address_is_removed() {
        let mut current = records(&["192.0.2.1"], 60);
        current.extend(Record::parse(NAME, "A", "junk", Some(60)));
        let wanted = wanted(&["192.0.2.1"]);

        let steps = planned(&current, &wanted).unwrap().record_steps(&wanted.ttl);
        assert_eq!(steps, [RecordStep::Remove(current[1].clone())]);
    }
}
