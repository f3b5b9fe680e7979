//! The operator's commands and signals. `requests.rs` dispatches those of the control socket to the other files.

mod answers;
mod claim;
mod copy_steps;
mod forcing;
mod forget;
pub mod keys;
mod maint_text;
mod maintenance;
mod out;
pub mod overrides;
mod overriding;
mod pings;
pub mod reload;
mod requests;
mod rolling;
mod secrets;
pub mod shutdown;
mod status;
mod sync;
mod sync_outcome;
mod test_handler;
mod turn_end;
pub mod turn_state;

use crate::agent::ClientId;
use crate::agent::operator::overrides::Overrides;

/// The result of a command. The error is the message for the operator.
type Result<T> = core::result::Result<T, String>;

/// The state that commands set or show.
#[derive(Default)]
pub struct Operator {
    pub overrides: Overrides,
    /// Since when each server has been failed, down or in maintenance. Turns wait for such a server.
    pub out_since: out::OutSince,
    /// Clients of `events --follow`.
    pub followers: Vec<ClientId>,
    /// Clients that wait for the end of the shutdown.
    pub awaiting_exit: Vec<ClientId>,
    /// The `ping` and `join` commands that are under way.
    pub pings: pings::OperatorPings,
    /// The `test-handler` command that is under way.
    pub test: Option<test_handler::HandlerTest>,
    /// Set while `log-level` overrides the configured level.
    pub level_changed: bool,
    /// Set once `picored restart` was accepted.
    pub asked_for_restart: bool,
    /// The message for `status` if this node's tags are too long to reach every member.
    pub tags_problem: Option<String>,
    /// The resident memory, as the driver last reported it.
    pub rss_kib: u64,
    /// The number of open file descriptors, as the driver last reported it.
    pub descriptors: u32,
}
