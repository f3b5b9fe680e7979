//! The entry points of all code that the daemon never runs. The parsers of the configuration and the state file are
//! here too, because the daemon only runs them itself if it cannot start a child for that.
//!
//! The static build gives `child`, `parsers`, `tool` and `dns_handler` a segment each, with everything that the daemon
//! cannot reach except through them. That code therefore takes none of the daemon's memory. `scripts/dev/link` finds the
//! functions by their names, so they must not be inlined.
//!
//! A *segment* is a separate range of the program's file. The kernel loads a page only when it or a neighbour is used, so
//! code that is kept apart from the daemon's is never loaded for it.

use std::env::ArgsOs;
use std::path::PathBuf;

use super::arguments::{self, Action, Invocation};
use super::usage;
use crate::check::version::READ_FILE;
use crate::daemon;
use crate::driver::children::{AUDIT, COPY, PARSE, RESOLVE, STORE, UPKEEP};
use crate::driver::os::console::{fail, print, print_or_fail};
use crate::driver::os::exit;
use crate::driver::parsers::Parsers;
use crate::tools::dispatch;
use crate::tools::setup::{
    LAST_RUN, LIST, RECORDS, SETUP, Sources, TRY_HANDLER, UNINSTALL, last_run, list_config, list_records,
    run_phase, run_uninstall_step, try_handler,
};
use crate::tools::standby;
use crate::tools::upkeep;
use crate::tools::visit;
use crate::tools::web::WebCommand;
use crate::tools::workers::{audit, exec, parse, resolve, store, version};

/// Returns the files that are built into the program for `install` to write (`src/shipped.rs`). It is a function, so that
/// the daemon never touches that text.
pub type Shipped = fn() -> &'static str;

/// The parsers, as pointers for the daemon.
pub const PARSERS: Parsers = Parsers { config: parsers::config, state: parsers::state };

/// A short-lived process other than the trampoline.
pub enum Tool {
    /// An internal command with its arguments.
    Internal(Internal, ArgsOs),
    /// An operator's command, whose arguments have yet to be parsed.
    CommandLine(Shipped),
}

/// The commands that the daemon, `install` and `scripts/deploy` run. They need no parsing of options.
#[derive(Clone, Copy)]
pub enum Internal {
    /// Parses the configuration or the state file for the daemon.
    Parse,
    /// Looks up a host name.
    Resolve,
    /// Asks the name servers whether they answer with the published sets.
    Audit,
    /// Copies the primary's data to a standby.
    Copy,
    /// Looks for this server's new address, or updates the web server's files.
    Upkeep,
    /// Tells `scripts/deploy` what a visitor of each site gets.
    Visit,
    /// Writes the state file, and does the daemon's other file I/O.
    Store,
    /// Prints the hash of the file that tells a site's release.
    ReadFile,
    /// Describes a configuration file for `scripts/deploy`.
    List,
    /// Tells `scripts/deploy` what DNS answers for the configured names.
    Records,
    /// Runs a handler of the previous configuration once more, for the names that the new one no longer has.
    LastRun,
    /// One of the commands about the web server.
    Web(WebCommand),
    /// Tests one handler of a staged configuration.
    TryHandler,
    /// Runs one phase of the set-up.
    Setup,
    /// Does one step of the uninstallation.
    Uninstall,
}

/// Runs the trampoline, which the daemon starts for each run of a handler, and of a check that needs a process.
#[inline(never)]
pub fn child(args: ArgsOs) -> u8 {
    exec::run(args, crate::https::serve)
}

mod parsers {
    use std::path::Path;

    use crate::agent::state::Saved;
    use crate::config::Config;
    use crate::driver::disk::files::{self, LoadError};

    #[inline(never)]
    pub fn config(path: &Path) -> Result<Config, LoadError> {
        files::load(path)
    }

    #[inline(never)]
    pub fn state(text: &str) -> Result<Saved, String> {
        crate::migrations::state(text)
    }
}

/// Runs a tool, and returns its exit code.
#[inline(never)]
pub fn tool(tool: Tool) -> u8 {
    match tool {
        Tool::Internal(command, args) => command.run(args),
        Tool::CommandLine(shipped) => match arguments::parse(lexopt::Parser::from_env()) {
            Ok(invocation) => perform(invocation, shipped),
            Err(error) => fail(exit::USAGE, &error),
        },
    }
}

/// Does what a parsed command line asks for, and returns the exit code.
fn perform(Invocation { action, options }: Invocation, shipped: Shipped) -> u8 {
    match action {
        Action::Help(name) => print(&usage::help(usage::commands().find(|help| Some(help.name) == name))),
        Action::Version => print(&format!("picored {}\n", env!("CARGO_PKG_VERSION"))),
        Action::Daemon => daemon::run(&options.config, options.socket.as_deref(), PARSERS),
        Action::Command(command) => dispatch::run(*command, &options, Sources(shipped())),
    }
}

/// Runs `picored-dns`, and returns its exit code.
#[inline(never)]
pub fn dns_handler() -> u8 {
    crate::dns::main()
}

impl Internal {
    /// The command with this name, such as `__parse`.
    pub fn named(word: &str) -> Option<Self> {
        Some(match word {
            PARSE => Self::Parse,
            RESOLVE => Self::Resolve,
            AUDIT => Self::Audit,
            COPY => Self::Copy,
            UPKEEP => Self::Upkeep,
            visit::VISIT => Self::Visit,
            STORE => Self::Store,
            READ_FILE => Self::ReadFile,
            LIST => Self::List,
            RECORDS => Self::Records,
            LAST_RUN => Self::LastRun,
            TRY_HANDLER => Self::TryHandler,
            SETUP => Self::Setup,
            UNINSTALL => Self::Uninstall,
            _ => Self::Web(WebCommand::named(word)?),
        })
    }

    fn run(self, mut args: ArgsOs) -> u8 {
        match self {
            Self::Parse => parse::run(args),
            Self::Resolve => resolve::run(&args.next().unwrap_or_default().to_string_lossy()),
            Self::Audit => audit::run(&path(args)),
            Self::Copy => standby::run_internal(args),
            Self::Upkeep => upkeep::run(args),
            Self::Visit => visit::run(args),
            Self::Store => store::run(args),
            Self::ReadFile => version::run(&path(args)),
            Self::List => print_or_fail(list_config(&path(args)), exit::CONFIGURATION),
            Self::Records => print_or_fail(list_records(&path(args)), exit::CONFIGURATION),
            Self::LastRun => print_or_fail(last_run(&path(args)), exit::SYSTEM),
            Self::Web(command) => command.run(args),
            Self::Setup => {
                print_or_fail(run_phase(&args.next().unwrap_or_default().to_string_lossy()), exit::REFUSED)
            }
            Self::Uninstall => print_or_fail(run_uninstall_step(args), exit::REFUSED),
            Self::TryHandler => try_handler(args),
        }
    }
}

/// The next argument.
pub fn path(mut args: ArgsOs) -> PathBuf {
    args.next().unwrap_or_default().into()
}
