//! The history of uptime: how each app has fared on each server, and what its failures have cost the visitors.
//!
//! A *span* is a stretch of time in which an app's state on one server stayed the same. A *row* is the history of one app
//! on one server. The daemon only collects spans (`agent/history/`). A child process adds them to the rows in the history's
//! file, the [`archive`]. `README.md` beside this file has the rules and formats.
//!
//! The history is dated by the *cluster's clock*, which is the one that most servers agree on. The daemon's own clock may
//! differ.

pub mod archive;
pub mod clock;
mod format;
mod numbers;
pub mod row;
pub mod span;
mod span_format;

use serde::Serialize;

use crate::encoding::json::objects;

objects! {
    /// The part of the history that the daemon has in memory, and has not written to the file yet. It is the input of
    /// the child that writes the file, and the reply to the control request `history`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Pending requires file {
        /// The path of the history's file.
        pub file: String,
        /// The current time by the cluster's clock.
        pub now: u32,
        /// The spans that are not in the file yet, oldest first. Each is a line in the format of a row. Where two overlap,
        /// the later line corrects the earlier one.
        pub spans: String,
        /// When this process last wrote the file, or else when it started.
        pub written_at: Option<u32>,
        /// Set from a boot of the machine until the first write.
        pub reboot: Option<Reboot>,
        /// The cluster's time minus the daemon's, in seconds. All times here except `now` are by the daemon's clock, and
        /// need this added.
        pub offset: i64,
        /// The settings of the status page, if one is to be written.
        pub page: Option<Page>,
    }

    /// A boot of this node's machine, which the history has yet to record.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Reboot {
        pub node: String,
        /// When the machine was probably able to serve again.
        pub back_at: u32,
    }

    /// The setting `status_page`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Page {
        /// The folder into which the page is written.
        pub folder: String,
        /// Whether the public page shows the real names of the apps. Otherwise it numbers them.
        pub names_apps: bool,
        /// Whether the public page shows the real names of the servers. Otherwise it numbers them.
        pub names_servers: bool,
    }
}

impl Pending {
    /// Converts a time by the daemon's clock to the cluster's clock.
    fn cluster_time(&self, daemon_time: u32) -> u32 {
        i64::from(daemon_time).saturating_add(self.offset).try_into().unwrap_or(0)
    }
}
