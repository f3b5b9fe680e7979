//! Small wrappers around the operating system.

pub mod clock;
pub mod console;
pub mod exit;
pub(super) mod nonblocking;
pub mod notify;
pub(super) mod slots;
pub(super) mod usage;
