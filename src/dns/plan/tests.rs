//! Tests the plan and its steps.

use proptest::prelude::*;
use proptest::sample::subsequence;

use super::*;
use crate::dns::records::Family;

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
    let healthy: Vec<_> = records.iter().filter(|record| wanted.has(record)).map(Record::address).collect();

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
