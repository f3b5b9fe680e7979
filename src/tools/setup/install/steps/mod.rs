//! One run of `install` on this server. [`run`] has the order, and each step has its own file:
//!
//! 1. `prepare` reads the operator's file, which `source_file` finds, and makes the plan.
//! 2. `testing` runs the tests of `doctor` with the new files.
//! 3. `preview` shows what would change.
//! 4. `change` installs the program and the files.
//! 5. `finish` waits for the cluster and for DNS, and says which servers still need the file.

mod change;
mod finish;
mod prepare;
mod preview;
mod source_file;
mod testing;

use std::path::PathBuf;

use super::preflight::Findings;
use super::server::LocalServer;
use super::sources::Sources;
use super::wanted::Wanted;
use super::web::WebFiles;
use crate::tools::host::terminal::{self, say};
use crate::tools::setup::plan::Plan;
use crate::tools::setup::plan::work::Work;

#[derive(Debug, PartialEq)]
pub struct InstallOptions {
    /// The configuration file or folder on the command line.
    pub file: Option<PathBuf>,
    /// Set by `--yes`.
    pub is_confirmed: bool,
    /// Set by `--node`: this server's name in the file.
    pub node: Option<String>,
    /// Set by `--any-page`: this server may show a different home page than the servers in DNS.
    pub admits_any_page: bool,
    /// Set by `--go-back`: the file may undo changes that were installed after it.
    pub goes_back: bool,
    /// Set by `--no-cron`: do not let cron start picored.
    pub no_cron: bool,
}

impl InstallOptions {
    /// Whether the operator can be asked a question. `--yes` asks none, and so agrees to nothing that is optional.
    fn is_interactive(&self) -> bool {
        !self.is_confirmed && terminal::exists()
    }
}

/// Why an install has not succeeded.
pub enum Stop {
    /// The server is as it was.
    Unchanged(String),
    /// The server has changed, and the operator has something to do.
    Unfinished(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self::Unchanged(why)
    }
}

/// One run of `install`, once its plan is made.
struct Install<'a> {
    options: &'a InstallOptions,
    /// This server. Its `facts` say what was installed and running before, and its `shell` makes the changes.
    server: LocalServer,
    /// The operator's file with its secrets.
    wanted: Wanted,
    /// The files that the web server includes.
    web: WebFiles,
    /// The plan for the whole cluster.
    plan: Plan,
    /// This server's part of the plan.
    work: Work,
    /// Whether picored was not installed under this name before. That includes a clone of another server's disk.
    is_new: bool,
    /// Whether this install changes a setting or a secret of a running server. The other servers may then need the change
    /// too, even if their tags show no difference.
    changes_running_server: bool,
    /// The running servers whose file differed from this server's before this install.
    differed_before: Vec<String>,
}

/// Runs all five steps. `sources` has the scripts and handlers that are embedded in this program.
pub fn run(options: &InstallOptions, sources: Sources) -> Result<(), Stop> {
    let mut install = Install::prepare(options, sources)?;
    let findings = install.test()?;

    install.show_plan(&findings);
    // The agreed edits add picored's line to the web server. They are made once the included files exist.
    let edits = install.offer_include_line();
    install.confirm("Go live?")?;
    install.change()?;
    install.record_installed_files();
    say("picored runs with the new files.");

    let added = install.add_include_line(&edits);
    let result = install.finish(&findings).and(added);
    result.map_err(|why| Stop::Unfinished(format!("it is installed, but {why}")))
}

impl Install<'_> {
    /// Whether this server is new in a pool that is running. It knows only the listed servers until it has joined them.
    fn joins_pool(&self, findings: &Findings) -> bool {
        self.is_new && self.wanted.config.agent.safety.is_pool && !findings.running_peers().is_empty()
    }

    fn confirm(&self, question: &str) -> Result<(), String> {
        if self.options.is_confirmed { Ok(()) } else { terminal::confirm(question) }
    }
}
