//! Formats the daemon's replies to `status`, `members`, `events`, `ping` and `join` for the operator.
//!
//! Everything here returns text, which `requests/` prints. `status.rs` chooses the form of the status, and puts it
//! together from `tables.rs`, `handlers.rs`, `cluster.rs`, `process.rs` and `overview.rs`. `members.rs` has `members`,
//! `ping` and `join`, and `events.rs` has `events`. All of them write with the helpers in `lines.rs`.

mod cluster;
mod events;
mod handlers;
mod lines;
mod members;
mod overview;
mod process;
mod status;
mod tables;

pub use cluster::safety;
pub use events::event;
pub use handlers::phase_text;
pub use lines::{indented, labelled, optional, or_dash, padded, push_line};
pub use members::{joined, members, pinged};
pub use status::{first_line, status};

#[cfg(test)]
mod tests;
