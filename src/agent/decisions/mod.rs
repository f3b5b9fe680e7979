//! Collects the input of the safety rules, calls them, and logs what they decide.

pub mod choice;
mod node_events;
mod node_rules;
mod quorum_input;
pub mod ranking_input;
mod rollout;
pub mod rule_state;
pub mod sets;
mod witness;

use super::Identity;
use super::inputs::evidence::Evidence;
use super::operator::overrides::Overrides;
use crate::delivery::Delivery;

/// Everything that the decisions of a pass may read, apart from each app's own state.
pub struct Inputs<'a> {
    pub evidence: Evidence<'a>,
    pub identity: &'a Identity,
    pub delivery: &'a Delivery,
    pub overrides: &'a Overrides,
}
