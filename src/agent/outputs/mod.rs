//! What the agent tells others: its tags, the marks for the hand-over, and the state file.

pub mod fingerprint;
pub mod hand_over;
pub mod hints;
pub mod state;
pub mod tags;
mod turn_tag;
pub mod web_files;
