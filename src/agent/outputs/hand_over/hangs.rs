//! Has the driver count the connections that wait to be accepted, by which the checks notice a hang early.
//! `check/schedule/hangs.rs` explains how, and `marks.rs` chooses the apps.

use crate::agent::Agent;
use crate::time::Instant;

impl Agent {
    /// Whether the driver should count the connections that wait at this machine's listening sockets, and call
    /// [`Agent::handle_waiting_connections`]. A driver that cannot ask the kernel need not call this.
    pub fn wants_waiting_connections(&self, now: Instant) -> bool {
        self.apps.iter().any(|own| own.checks.wants_waiting_connections(now))
    }

    /// Takes the number of connections that wait at this machine's listening sockets.
    pub fn handle_waiting_connections(&mut self, now: Instant, waiting: u32) {
        self.before_input(now);
        for own in &mut self.apps {
            own.checks.handle_waiting_connections(now, waiting);
        }
        self.drain_checks(now);
        self.after_frequent_input(now);
    }
}
