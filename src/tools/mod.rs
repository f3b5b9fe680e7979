//! The code of all short-lived processes. The daemon runs none of it, so it may block, and need not be small.
//!
//! It stays out of the daemon's resident memory as long as it is called only through `cli/apart.rs`.

pub mod client;
pub mod commands;
pub mod dispatch;
mod history_files;
pub mod host;
pub mod lookup;
pub mod release;
mod roster;
pub mod setup;
pub mod standby;
pub mod upkeep;
pub mod visit;
pub mod web;
pub mod workers;
