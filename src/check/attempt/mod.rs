//! One attempt of a check or a probe. The core asks the driver to try a [`Target`], and gets an [`Outcome`] back. `exec`
//! finds the outcome of a check that runs a program.

mod exec;
mod outcome;
mod target;

pub use exec::{EXIT_NO_RESOURCES, Exit, exec_outcome};
pub use outcome::{Expiry, Outcome, Remarks, clean};
pub use target::{Body, ExecTarget, Extras, HttpTarget, Target, Tls, host_of};

#[cfg(test)]
mod tests;
