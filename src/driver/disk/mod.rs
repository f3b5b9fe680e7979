//! The daemon's files: the configuration, the state file, its lock and the key file. Once the event loop runs, only children
//! read and write them.

pub mod files;
pub mod keyfile;
pub mod lock;
pub mod paths;
pub mod statefile;

use crate::check::attempt::Exit;

/// Returns the output of a child that has read a file, unless the child has failed.
pub(super) fn whole_output<'a>(result: Result<(&Exit, &'a [u8]), String>) -> Result<&'a [u8], String> {
    match result? {
        (Exit::Code(0), output) => Ok(output),
        (exit, _) => Err(format!("the process that reads it ended too early ({exit:?})")),
    }
}
