//! Small wrappers around the operating system.

pub mod clock;
pub mod notify;
pub(super) mod slots;
pub(super) mod unsent;
pub(super) mod usage;
