//! How values are written in files, tags and replies, and between a child and the daemon.

pub mod hash;
pub mod json;
pub mod names;
pub mod packed;
pub mod versioned;
