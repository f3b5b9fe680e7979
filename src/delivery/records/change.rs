//! The difference between two sets of addresses, as a run has to apply it.

use crate::safety::addresses::{Address, Addresses, difference, union};

/// The addresses that a run adds and removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    pub add: Vec<Address>,
    pub remove: Vec<Address>,
}

impl Change {
    /// The change that turns the set `before` into `after`.
    pub fn between(before: &[Address], after: &[Address]) -> Self {
        Self { add: difference(after, before), remove: difference(before, after) }
    }

    pub fn is_empty(&self) -> bool {
        self.add.is_empty() && self.remove.is_empty()
    }

    /// The set that results from making this change to `set`.
    pub fn applied_to(&self, set: &[Address]) -> Addresses {
        union(&self.add, &difference(set, &self.remove)).into()
    }

    /// All addresses that the change adds or removes.
    pub fn addresses(&self) -> Vec<Address> {
        union(&self.add, &self.remove)
    }
}
