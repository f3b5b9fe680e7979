//! The history of uptime. `README.md` beside this file has its rules and formats.
//!
//! The daemon only collects spans (`agent/history/`). A child process adds them to the [`archive`].

pub mod archive;
pub mod clock;
mod format;
mod numbers;
pub mod row;
pub mod span;

use serde::Serialize;

use crate::encoding::json::objects;

objects! {
    /// What the daemon knows and the file does not. It is a child's input, and the reply to the request `history`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Pending requires file {
        pub file: String,
        /// The current time by the cluster's clock.
        pub now: u32,
        /// Lines of rows with one span each, oldest first. A later one corrects an earlier one.
        pub spans: String,
        /// When this process last wrote the file, or else when it started. Version 0.4 does not send it.
        pub written_at: Option<u32>,
        /// Set from a boot of the machine until the first write.
        pub reboot: Option<Reboot>,
        /// The seconds to add to all times but `now`, which are by the process's clock.
        pub offset: i64,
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
        pub folder: String,
        pub names_apps: bool,
        pub names_servers: bool,
    }
}

impl Pending {
    fn cluster_time(&self, process_time: u32) -> u32 {
        i64::from(process_time).saturating_add(self.offset).try_into().unwrap_or(0)
    }
}
