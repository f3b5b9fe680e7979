//! Reads the command line, and starts the daemon, an operator's command or one of the daemon's workers.

mod arguments;
pub mod syntax;
pub mod usage;

use std::env::ArgsOs;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::check::version::READ_FILE;
use crate::daemon;
use crate::driver::children::{AUDIT, EXEC, HAND_OVER, RESOLVE, STORE};
use crate::driver::os::console::{fail, print, print_or_fail};
use crate::driver::os::exit;
use crate::tools::commands::doctor::renewals;
use crate::tools::commands::{self, check_config, last_run, records};
use crate::tools::workers::{audit, exec, resolve, store, version};
use crate::tools::{hand_over, visit};
use arguments::{Action, Invocation};

pub fn main() -> ExitCode {
    let mut args = std::env::args_os();
    let first = args.nth(1).unwrap_or_default();

    // The internal commands run often and need no option parsing.
    ExitCode::from(match first.to_str() {
        Some(EXEC) => exec::run(args),
        Some(RESOLVE) => resolve::run(&args.next().unwrap_or_default().to_string_lossy()),
        Some(AUDIT) => audit::run(&path(args)),
        Some(HAND_OVER) => hand_over::run(args),
        Some(visit::VISIT) => visit::run(args),
        Some(STORE) => store::run(args),
        Some(READ_FILE) => version::run(&path(args)),
        Some(check_config::LIST) => print_or_fail(check_config::list(&path(args)), exit::CONFIGURATION),
        Some(records::RECORDS) => print_or_fail(records::list(&path(args)), exit::CONFIGURATION),
        Some(last_run::LAST_RUN) => print_or_fail(last_run::run(&path(args)), exit::SYSTEM),
        Some(renewals::RENEWALS) => print_or_fail(renewals::list(&path(args)), exit::CONFIGURATION),
        Some(daemon::DETACHED) => daemon::run_detached(&path(args)),
        _ => match arguments::parse(lexopt::Parser::from_env()) {
            Ok(invocation) => perform(invocation),
            Err(error) => fail(exit::USAGE, &error),
        },
    })
}

fn path(mut args: ArgsOs) -> PathBuf {
    args.next().unwrap_or_default().into()
}

fn perform(Invocation { action, options }: Invocation) -> u8 {
    match action {
        Action::Help(name) => print(&usage::help(usage::commands().find(|help| Some(help.name) == name))),
        Action::Version => print(&format!("picored {}\n", env!("CARGO_PKG_VERSION"))),
        Action::Daemon => daemon::run(&options.config, options.socket.as_deref()),
        Action::Command(command) => commands::run(*command, &options),
    }
}
