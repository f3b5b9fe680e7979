//! How values are written in files, tags and replies.

pub mod hash;
pub mod json;
pub mod names;
