//! The commands of the control socket. `requests.rs` dispatches them to the other files.

mod maintenance;
mod out;
mod pings;
mod problems;
mod requests;
mod rolling;
mod status;
mod sync;
mod test_handler;
mod why;

use crate::agent::ClientId;
use crate::agent::overrides::Overrides;
pub use rolling::Claim;

/// The state that commands set or show.
#[derive(Default)]
pub struct Operator {
    pub overrides: Overrides,
    pub out_since: out::OutSince,
    /// Clients of `events --follow`.
    pub followers: Vec<ClientId>,
    pub pings: pings::OperatorPings,
    pub test: Option<test_handler::Test>,
    /// `log-level` has overridden the configured level.
    pub level_changed: bool,
    /// `picored restart` was accepted.
    pub asked_for_restart: bool,
    /// Explains which tags did not fit into the metadata.
    pub tags_problem: Option<String>,
    /// Resource usage, as the driver last reported it.
    pub rss_kib: u64,
    pub descriptors: u32,
}
