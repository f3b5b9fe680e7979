//! What the suites share. Each includes this module and uses a part of it.
#![allow(dead_code, unused_imports)]

pub mod bind;
mod daemon;
mod folder;
pub mod namespaces;
mod ports;
mod programs;
mod released;
pub mod serf;
mod shell;
mod skip;
mod wait;

pub use daemon::*;
pub use folder::*;
pub use ports::*;
pub use programs::*;
pub use released::*;
pub use shell::*;
pub use skip::*;
pub use wait::*;
