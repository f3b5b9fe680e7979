//! The messages between the daemon and its children. Each file has one message with its writer and its reader.
//!
//! The messages are lines with tabs between their fields, because the code to parse JSON for them would take more of
//! the daemon's memory. Released versions use the same formats, so these must not change.

pub mod look_up;
pub mod marks;
pub mod pages;
pub mod proof;
pub mod upkeep;
