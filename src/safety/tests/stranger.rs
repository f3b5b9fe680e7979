//! The stranger rule.

use super::*;
use crate::safety::stranger::AddressOwner::{self, Known, ReportedFailed, Unknown};
use crate::safety::stranger::check;

fn desiring(nodes: &[u8]) -> Decision {
    Decision { desired: Some(set(nodes)), ..Decision::default() }
}

fn withheld_for(node: &str) -> Decision {
    Decision { guard: Some(Reason::Stranger { node: node.into() }), ..Decision::default() }
}

/// Applies the rule while n1, n2 and n3 are published.
fn checked(owners: [AddressOwner; 3], mut decision: Decision) -> Decision {
    let published = set(&[1, 2, 3]);
    let owner = |address: &Address| owners[published.iter().position(|it| it == address).expect("published")];
    check(&published, owner, &mut decision);
    decision
}

#[test]
fn known_servers_may_be_removed() {
    assert_eq!(checked([Known; 3], desiring(&[1])), desiring(&[1]));
}

#[test]
fn strangers_that_stay_published_block_nothing() {
    assert_eq!(checked([Known, Unknown, ReportedFailed], desiring(&[2, 3, 4])), desiring(&[2, 3, 4]));
}

#[test]
fn an_unknown_server_is_not_removed() {
    assert_eq!(checked([Known, Unknown, Known], desiring(&[1])), withheld_for("n2"));
}

#[test]
fn one_server_reported_as_failed_may_be_removed_but_not_two() {
    assert_eq!(checked([Known, Known, ReportedFailed], desiring(&[1])), desiring(&[1]));
    assert_eq!(checked([Known, ReportedFailed, ReportedFailed], desiring(&[1])), withheld_for("n3"));
}

#[test]
fn a_server_with_two_addresses_counts_once() {
    let published = [2, 3].map(|last| Address { addr: ip(last), node: "n2".into() });
    let mut decision = desiring(&[1]);
    check(&published, |_| ReportedFailed, &mut decision);
    assert_eq!(decision, desiring(&[1]));
}

#[test]
fn a_decision_without_a_desired_set_keeps_its_reason() {
    let undecided =
        Decision { guard: Some(Reason::NoFirstResult { node: "n1".into() }), ..Decision::default() };
    assert_eq!(checked([Unknown; 3], undecided.clone()), undecided);
}
