//! Reads the command line, and starts the daemon, an operator's command or one of the daemon's workers.
//!
//! Called by its second name, `picored-dns`, the program is the handler for the DNS providers.

mod apart;
mod arguments;
pub mod syntax;
pub mod usage;

use std::ffi::OsStr;
use std::path::Path;
use std::process::ExitCode;

use crate::daemon;
use crate::driver::children::EXEC;
use crate::driver::disk::files::DNS_PROGRAM;
use apart::{Internal, PARSERS, Shipped, Tool};

/// Runs the program. `shipped` returns the files that are built into it, for `install` to write.
pub fn main(shipped: Shipped) -> ExitCode {
    let mut args = std::env::args_os();
    let program = args.next().unwrap_or_default();
    let first = args.next().unwrap_or_default();

    // The webhook handler runs `post`, which shares the HTTP client of the DNS providers.
    if is_called(&program, DNS_PROGRAM) || first == "post" {
        return apart::dns_handler().into();
    }

    let first = first.to_str().unwrap_or_default();
    // The first argument may be an internal command, such as `__exec`, which only picored and its scripts use.
    ExitCode::from(match (first, Internal::named(first)) {
        (EXEC, _) => apart::child(args),
        // The daemon, started in the background by `run --cron`.
        (daemon::DETACHED, _) => daemon::run_detached(&apart::path(args), PARSERS),
        (_, Some(command)) => apart::tool(Tool::Internal(command, args)),
        // A plain `picored run` is recognized by a small parser, so that the daemon never loads the full one.
        (_, None) => match arguments::of_daemon(lexopt::Parser::from_env()) {
            Some((config, socket)) => daemon::run(&config, socket.as_deref(), PARSERS),
            None => apart::tool(Tool::CommandLine(shipped)),
        },
    })
}

/// Whether the program was started by this name. The name may have an ending, as in `picored-dns-x86_64`.
fn is_called(program: &OsStr, name: &str) -> bool {
    Path::new(program).file_name().is_some_and(|file| file.as_encoded_bytes().starts_with(name.as_bytes()))
}
