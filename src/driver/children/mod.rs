//! Child processes. The daemon starts one for each handler run, script check, DNS look-up and access to a file.
//!
//! Every child starts as picored itself, with one of the internal commands in `names`. The child's side is in
//! `tools/workers/`.
//!
//! A [`ChildCommand`] says what to start, and a [`Purpose`] says who gets the result. [`Child`] is the running process.
//! `output` limits how much of its output is kept, and `results` interprets that output. `startup` runs the few children
//! that are needed before the event loop exists.

mod command;
mod names;
mod output;
mod process;
mod purpose;
mod results;
mod startup;

pub(super) use command::store_command;
pub use command::{ChildCommand, trampoline};
pub use names::{
    AUDIT, CONFIG, COPY, EXEC, HAND_OVER, KEYS, PARSE, READ, RESOLVE, SECRETS, STATE, STORE, TRY, UPKEEP,
    WRITE,
};
pub use process::Child;
pub(super) use process::is_running;
pub use purpose::{DiskJob, OutputFilter, Purpose};
pub(super) use results::not_started;
pub use results::{check_outcome, exit, resolved, stored};
pub(super) use startup::output_of;
pub use startup::{find_hung_disks, reap_inherited};
