//! What the agent tells others: its tags, the events for handlers, and the state file.

pub mod fingerprint;
pub mod state;
pub mod tags;
