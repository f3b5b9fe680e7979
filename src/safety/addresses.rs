//! Sets of published addresses. A set is a slice that is sorted by address and has no address twice.

use core::net::IpAddr;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::encoding::packed::packed;

/// An address and the node that it belongs to. A *fallback* address, which the setting `all_down` lists for the time
/// when too few servers are up, has an empty node name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(IpAddr, Rc<str>)", into = "(IpAddr, Rc<str>)")]
pub struct Address {
    pub addr: IpAddr,
    pub node: Rc<str>,
}

packed! {
    struct Address { addr, node }
}

/// A shared set. The published and the desired set are usually the same allocation.
pub type Addresses = Rc<[Address]>;

/// Makes a set. Of two entries with the same address, the first stays.
pub fn sorted(mut addresses: Vec<Address>) -> Vec<Address> {
    addresses.sort_by_key(|address| address.addr);
    addresses.dedup_by_key(|address| address.addr);
    addresses
}

pub fn contains(set: &[Address], addr: IpAddr) -> bool {
    set.binary_search_by_key(&addr, |address| address.addr).is_ok()
}

pub fn has_node(set: &[Address], node: &str) -> bool {
    set.iter().any(|address| *address.node == *node)
}

/// The addresses of both sets. If both have an address, the entry from `first` stays.
pub fn union(first: &[Address], second: &[Address]) -> Vec<Address> {
    sorted([first, second].concat())
}

pub fn difference(set: &[Address], without: &[Address]) -> Vec<Address> {
    set.iter().filter(|address| !contains(without, address.addr)).cloned().collect()
}

impl From<(IpAddr, Rc<str>)> for Address {
    fn from((addr, node): (IpAddr, Rc<str>)) -> Self {
        Self { addr, node }
    }
}

impl From<Address> for (IpAddr, Rc<str>) {
    fn from(address: Address) -> Self {
        (address.addr, address.node)
    }
}
