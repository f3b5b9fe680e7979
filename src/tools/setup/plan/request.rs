//! What a plan is made from.
//!
//! A *former* server is one that the cluster has and the new configuration file lacks. The *survey* is the set-up's first
//! phase, which reads what is installed and running on a server.

use serde::Serialize;

use crate::encoding::json::objects;
use crate::tools::host::file::Files;
use crate::tools::setup::facts::Facts;

objects! {
    /// The input of a plan. A *run* is one `install` or deploy.
    pub struct PlanRequest {
        /// The servers of the file that this run changes.
        pub servers: Vec<Surveyed>,
        /// The former servers on which this run will stop picored.
        pub leaving: Vec<Surveyed>,
        /// The names of the former servers that no longer exist: their address now leads to a machine without their
        /// picored.
        pub gone: Vec<String>,
        pub options: PlanOptions,
    }

    /// One server, with the files meant for it and what the survey has found there.
    #[derive(Serialize)]
    pub struct Surveyed {
        pub name: String,
        /// The operator's file and secrets, by their paths on the server.
        pub files: Files,
        /// What the survey has found installed and running.
        pub facts: Facts,
        /// The digest of the archive that deploy would install on the server. It is empty for `install`.
        pub digest: String,
    }

    pub struct PlanOptions {
        /// Set by `--no-cron`: cron must not become picored's supervisor.
        pub no_cron: bool,
        /// The value of `--prefix`, or empty.
        pub prefix: String,
        /// The value of `--user`, or empty.
        pub user: String,
        /// Whether this run brings the file to every server. If not, an unlisted member may be a new server that
        /// another run has just set up, and it is not removed.
        pub is_for_all: bool,
        /// Whether the questions of `install` have just sent a test alert.
        pub has_tested_alerts: bool,
    }
}

impl PlanRequest {
    /// All servers that the survey has read: first `servers`, and then `leaving`.
    pub fn surveyed(&self) -> impl Iterator<Item = &Surveyed> {
        self.servers.iter().chain(&self.leaving)
    }
}
