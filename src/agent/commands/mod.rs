//! The operator's commands that have state of their own, or a long reply. `requests.rs` dispatches to them.

pub mod keys;
pub mod pings;
pub mod shutdown;
pub mod sync;
pub mod test_handler;
