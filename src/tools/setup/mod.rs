//! Sets a server up. `init` writes the configuration, and `check-config` and `doctor` test it. Four phases put it into
//! effect:
//!
//! 1. `survey` finds the facts about a server: what is installed and running there.
//! 2. `plan` turns the configuration and the facts into steps or a refusal. It also decides which failed tests of
//!    `doctor` stop the set-up. It does no I/O.
//! 3. `apply` makes the changes, together with the shell functions of `scripts/lib`.
//! 4. `verify` tests whether the server works in its cluster, and whether DNS is up to date.
//!
//! `install` runs the phases on its own server. `scripts/deploy` runs them on all servers, through the internal command
//! in `phases.rs`.

mod advice;
mod apply;
mod broken;
mod check_config;
mod copy_lists;
mod daemon;
mod doctor;
mod facts;
mod hand_over;
mod init;
mod install;
mod last_run;
mod phases;
mod plan;
mod records;
mod survey;
mod unused_keys;
mod verify;
mod visits;
mod web_ahead;

pub use check_config::{LIST, check_config, check_for, list as list_config};
pub use doctor::{DoctorOptions, TRY_HANDLER, doctor, try_handler};
pub use init::nodes::parse as parse_nodes;
pub use init::{Chat, InitOptions, init, keygen};
pub use install::remains::{UNINSTALL, run as run_uninstall_step};
pub use install::{InstallOptions, Removal, Sources, install, uninstall};
pub use last_run::{LAST_RUN, run as last_run};
pub use phases::{SETUP, run as run_phase};
pub use records::{RECORDS, list as list_records};
