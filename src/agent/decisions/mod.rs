//! Collects the input of the safety rules, calls them, and logs what they decide.

pub mod choice;
pub mod failures;
pub mod sets;

use super::Identity;
use super::overrides::Overrides;
use super::probes::evidence::Evidence;
use crate::delivery::Delivery;

/// Everything that the decisions of a pass may read, apart from each app's own state.
pub struct Inputs<'a> {
    pub evidence: Evidence<'a>,
    pub identity: &'a Identity,
    pub delivery: &'a Delivery,
    pub overrides: &'a Overrides,
}
