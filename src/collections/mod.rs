//! Collections that keep the binary and its memory small.

pub mod queue;
pub mod sorted_map;
