//! The messages between the daemon and its children. Each file has one message with its writer and its reader.
//!
//! They are lines with tabs, because a reader for JSON would take the daemon's memory. Released versions write the same bytes.

pub mod look_up;
pub mod marks;
pub mod proof;
