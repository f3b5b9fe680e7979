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
        /// A hash of the handler's settings in the daemon. The child reads the handler's names from the configuration
        /// file, and this hash shows whether the file has been edited since the daemon loaded it.
        pub settings: u32,
        /// The addresses that the name servers should answer with.
        pub published: Vec<IpAddr>,
        /// The addresses of all the app's servers.
        pub known: Vec<IpAddr>,
        /// Set if the question only watches DNS, and does not follow a new run. Such questions come every few seconds,
        /// so the child does not look for unmanaged records.
        pub is_only_look: bool,
    }

    /// One line of the child's output. There is no line for a handler if no name server answers for its names.
    #[derive(Serialize)]
    pub struct AuditFinding {
        pub handler: Box<str>,
        /// How the answers differ from the published set, if they do.
        pub difference: Option<Box<str>>,
        /// Set if none of the handler's names has any of the published addresses, so another node has replaced them
        /// everywhere. While some names still have one, that node may be in the middle of its run.
        pub is_displaced: bool,
        /// The sorted addresses, if all name servers give the same ones for all names that no proxy hides. If those are
        /// the published ones, the types of address that the handler leaves alone are included.
        pub addresses: Option<Vec<IpAddr>>,
        /// How long this provider's name servers may take to show a change, if the provider is known to be slow.
        pub patience_secs: u64,
        /// The records or addresses that get no failover, and the remedy.
        pub unmanaged: Option<Box<str>>,
        /// Whether the child has looked for unmanaged records. If not, `unmanaged` means nothing.
        pub has_checked_unmanaged: bool,
    }
}
