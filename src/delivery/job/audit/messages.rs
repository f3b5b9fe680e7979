//! The lines of JSON between the daemon and the child that asks the name servers (`tools/workers/audit.rs`).
//!
//! The daemon writes one [`Question`] for each handler. The child looks up the handler's DNS names, and answers with an
//! [`AuditFinding`]. It also reports *unmanaged* DNS records, which no handler updates and which therefore get no
//! failover.

use core::net::IpAddr;

use serde::Serialize;

use crate::encoding::json::objects;

objects! {
    /// One line of the child's input.
    #[derive(Serialize)]
    pub struct Question {
        pub handler: Box<str>,
        /// See `Config::settings_hash`. The child reads the file, which may have been edited since.
        pub settings: u32,
        /// The addresses that the name servers should answer with.
        pub published: Vec<IpAddr>,
        /// The addresses of all the app's servers.
        pub known: Vec<IpAddr>,
        /// The question follows no run. Such questions come every few seconds, so the child skips the unmanaged
        /// records.
        pub is_only_look: bool,
    }

    /// One line of the child's output. There is no line for a handler if no name server answers for its names.
    #[derive(Serialize)]
    pub struct AuditFinding {
        pub handler: Box<str>,
        /// How the answers differ from the published set, if they do.
        pub difference: Option<Box<str>>,
        /// No name has a published address any more, so no other node is half-way through its run.
        pub is_displaced: bool,
        /// How long this provider may take, if it is known to be slow.
        pub patience_secs: u64,
        /// The records or addresses that get no failover, and the remedy.
        pub unmanaged: Option<Box<str>>,
        /// Whether the child has looked for unmanaged records. If not, `unmanaged` means nothing.
        pub has_checked_unmanaged: bool,
    }
}
