//! The state file, which lets a new process go on where the last one has stopped.
//!
//! `saved.rs` has its content and reads it, and `restore.rs` puts that into the agent. `saving.rs` builds the text to
//! write, and `writes.rs` decides when.

mod restore;
mod saved;
mod saving;
mod writes;

pub use saved::{FORMAT, OF_NEWCOMER, Saved};
pub(crate) use writes::StateFile;
