//! This server's own addresses: which it has lost, where its host name has moved, and whether it is admitted at them.

pub mod admission;
pub mod own;
pub mod search;
