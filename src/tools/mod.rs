//! The code of all short-lived processes. The daemon runs none of it, so it may block, and need not be small.
//!
//! It stays out of the daemon's resident memory as long as it is called only through `cli/apart.rs`.

pub mod commands;
pub mod copy;
pub mod dispatch;
mod exec_failure;
mod history_files;
pub mod lookup;
pub mod page;
pub mod release;
mod sandbox;
pub mod setup;
mod users;
pub mod web;
pub mod workers;
