//! Changes to a running site: `maint run` takes a server's turn, and `visit` asks what a visitor gets afterwards.

pub mod maint_run;
pub mod visit;
