//! The history of uptime. `README.md` beside this file has its rules and formats.
//!
//! The daemon only collects spans (`agent/history/`). A child process adds them to the [`archive`].

pub mod archive;
pub mod clock;
mod numbers;
pub mod row;
pub mod span;

use serde::Serialize;

use crate::encoding::json::objects;

/// A server may correct its own account for this long, because it notices a failure late.
pub const BACKDATE_MAX: u32 = 180;

objects! {
    /// What the daemon knows and the file does not. It is a child's input, and the reply to the request `history`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Pending requires file {
        pub file: String,
        /// By the cluster's clock.
        pub now: u32,
        /// Lines of rows with one span each, oldest first. A later one corrects an earlier one.
        pub spans: String,
        /// The seconds to add to their times.
        pub offset: i64,
        pub page: Option<Page>,
    }

    /// The setting `status_page`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Page {
        pub folder: String,
        pub names_apps: bool,
        pub names_servers: bool,
    }
}
