//! What the agent tells others: its tags, the events for handlers, and the state file.

pub mod fingerprint;
pub mod hand_over;
pub mod hints;
pub mod state;
pub mod tags;
mod turn_tag;
