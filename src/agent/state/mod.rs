//! The state file, which lets a new process go on where the last one has stopped.
//!
//! `saved.rs` has its content and reads it, and `../start.rs` puts that into the agent. `saving.rs` builds the text to
//! write, and `writes.rs` decides when.

mod saved;
pub mod saving;
pub mod writes;

pub use saved::{FORMAT, OF_NEWCOMER, Saved};
pub(crate) use writes::StateFile;
