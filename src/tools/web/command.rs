//! The internal commands about web servers. The daemon, `install` and `scripts/deploy` run them as `picored __NAME`.

use std::env::ArgsOs;
use std::path::PathBuf;

use super::{hand_over, includes, peers, renewals, servers};
use crate::driver::children::HAND_OVER;
use crate::driver::os::console::print_or_fail;
use crate::driver::os::exit;

const UNINSTALL: &str = "__web-uninstall";

/// One of the internal commands.
#[derive(Clone, Copy)]
pub enum WebCommand {
    /// `__hand-over` collects the facts about this server's sites, tests their hand-over, or writes the marks.
    HandOver,
    /// Lists the certificates that this server renews, and tests the relay.
    Renewals,
    /// Renders the files that the web server includes.
    Files,
    /// Tests or reloads the web server.
    Server,
    /// Leaves the marks as a web server needs them without picored.
    Uninstall,
}

impl WebCommand {
    /// The command with this name, such as `__renewals`.
    pub fn named(word: &str) -> Option<Self> {
        match word {
            HAND_OVER => Some(Self::HandOver),
            renewals::RENEWALS => Some(Self::Renewals),
            includes::WEB_FILES => Some(Self::Files),
            servers::command::WEB_SERVER => Some(Self::Server),
            UNINSTALL => Some(Self::Uninstall),
            _ => None,
        }
    }

    /// Runs the command with the arguments after its name. Returns the exit code.
    pub fn run(self, mut args: ArgsOs) -> u8 {
        match self {
            Self::HandOver => hand_over::run(args),
            Self::Renewals => {
                let config = PathBuf::from(args.next().unwrap_or_default());
                print_or_fail(renewals::list(&config), exit::CONFIGURATION)
            }
            Self::Files => print_or_fail(includes::serve(), exit::REFUSED),
            Self::Uninstall => print_or_fail(peers::uninstall().map(|()| String::new()), exit::SYSTEM),
            Self::Server => print_or_fail(servers::command::run(args), exit::REFUSED),
        }
    }
}
