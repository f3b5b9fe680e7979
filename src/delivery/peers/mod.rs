//! The rules about other nodes' runs of a shared handler.

pub(super) mod config_mismatch;
pub(super) mod fetch;
pub(super) mod overdue;
pub(super) mod peer_runs;
