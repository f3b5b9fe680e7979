//! The code of all short-lived processes. The daemon runs none of it, so it may block, and need not be small.
//!
//! `scripts/dev/commands.ld` keeps it out of the daemon's resident memory. The functions that `cli` calls are
//! `#[inline(never)]`, or the compiler would move them into `main`.

pub mod commands;
pub mod dns;
mod exec_failure;
pub mod hand_over;
mod history_files;
pub mod page;
mod status_page;
mod users;
pub mod visit;
pub mod workers;
