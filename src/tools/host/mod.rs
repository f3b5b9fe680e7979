//! What all tools need from the machine that they run on.

pub mod dialogue;
pub mod exec_failure;
pub mod file;
pub mod page;
pub mod place;
pub mod program;
pub mod sandbox;
pub mod sock_diag;
pub mod terminal;
pub mod users;
