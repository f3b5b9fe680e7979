//! What `doctor` cannot find out by itself when `install` or deploy runs it.
//!
//! The shell functions of `scripts/lib` pass it in environment variables, which picored(8) lists. Only this file reads them.
//! When an operator runs `doctor`, none is set.

use std::env;
use std::path::PathBuf;

/// The state of the set-up that runs `doctor`.
pub struct Circumstances {
    /// Set if `install` runs the tests, which works on this server alone. deploy makes all other servers listen at
    /// their gossip ports first, but `install` cannot. So a closed port on another server need not be a fault.
    pub is_alone: bool,
    /// The apps that fail with the old file too. Their failure is only a note.
    pub broken_apps: Vec<String>,
    /// The servers that deploy skips and that the cluster does not know. The dry runs leave their addresses out.
    pub absent_nodes: Vec<String>,
    /// The folder into which deploy will install the programs. During the tests they are still in a temporary one.
    pub install_folder: Option<PathBuf>,
}

impl Circumstances {
    pub fn from_environment() -> Self {
        Self {
            is_alone: env::var_os("PICORED_ALONE").is_some(),
            broken_apps: list(&env::var("PICORED_BROKEN_APPS").unwrap_or_default(), ' '),
            absent_nodes: list(&env::var("PICORED_ABSENT_NODES").unwrap_or_default(), '\n'),
            install_folder: env::var("PICORED_INSTALL_FOLDER").ok().map(PathBuf::from),
        }
    }
}

fn list(text: &str, separator: char) -> Vec<String> {
    text.split(separator).filter(|name| !name.is_empty()).map(String::from).collect()
}
