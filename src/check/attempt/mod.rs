//! One attempt of a local check, or of a *probe*, which tests another server. The core asks the driver to try a
//! [`Target`], and gets an [`Outcome`] back. For a check that runs a program, [`exec_outcome`] derives the outcome from
//! the program's exit status and output.

mod exec;
mod outcome;
mod target;

pub use exec::{EXIT_NO_RESOURCES, Exit, exec_outcome};
pub use outcome::{Expiry, Outcome, Remarks, Unexpected, clean};
pub use target::{Body, ExecTarget, Extras, HttpTarget, Target, Tls, host_of};

#[cfg(test)]
mod tests;
