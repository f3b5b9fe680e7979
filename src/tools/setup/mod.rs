//! Sets a server up. `init` writes the file, and `check-config` and `doctor` test it. Four phases put it into effect:
//!
//! 1. `survey` finds the facts about a server.
//! 2. `plan` turns the file and the facts into steps or a refusal, and judges the tests. It does no I/O.
//! 3. `apply` makes the changes, together with the shell functions of `scripts/lib`.
//! 4. `verify` says what is left to do.
//!
//! `install` runs the phases on its own server. `scripts/deploy` runs them on all servers, through `phases`.

mod advice;
mod apply;
mod broken;
pub mod check_config;
mod copy_lists;
mod daemon;
pub mod doctor;
mod facts;
mod hand_over;
pub mod init;
pub mod install;
pub mod last_run;
pub mod phases;
mod plan;
pub mod records;
mod survey;
mod unused_keys;
mod verify;
mod visits;
mod web_ahead;
