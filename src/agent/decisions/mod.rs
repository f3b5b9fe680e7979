//! Collects the input of the safety rules, calls them, and logs what they decide.

pub mod node_rules;
pub mod sets;
mod witness;
