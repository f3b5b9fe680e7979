//! The methods by which the driver asks the agent what to do, and how long it may sleep.
//!
//! After each input, the driver calls `poll_transmit` and `poll_action` until both return `None`. It then sleeps until
//! `next_deadline`, or until the next input.

use core::net::SocketAddr;

use crate::agent::{Action, Agent};
use crate::collections::queue;
use crate::text::escape_controls;
use crate::time::{Instant, earliest};

impl Agent {
    /// Writes the next gossip packet into `buf`, and returns where to send it.
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<SocketAddr> {
        self.membership.poll_transmit(now, buf)
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        let mut action = queue::pop(&mut self.actions);
        if let Some(Action::Reply { line, .. }) = &mut action {
            escape_controls(line);
        }
        action.or_else(|| self.membership.poll_action().map(Action::Membership))
    }

    /// Returns an address to look up for [`Agent::handle_listener`]. A driver that cannot do that need not call this.
    pub fn poll_listener(&self, now: Instant) -> Option<SocketAddr> {
        self.apps.iter().find_map(|own| own.checks.poll_listener(now))
    }

    /// When to call [`Agent::handle_timeout`]. The agent remembers the answer, to notice if the driver comes late.
    pub fn next_deadline(&self) -> Option<Instant> {
        let apps = self.apps.iter().chain(&self.removed_apps);
        let checks = earliest(apps.map(|own| own.checks.next_deadline()));
        let overdue_pass = if self.needs_pass { Some(self.lateness.last_input) } else { None };
        let pass = earliest([overdue_pass, self.next_pass()]);
        let deadline = earliest([
            self.membership.next_deadline(),
            checks,
            pass.map(|at| at.max(self.paused_until)),
            self.shutdown.deadline(),
            self.log_throttle.next_deadline(),
            self.operator.pings.deadline(),
            self.state_file.deadline(),
            self.history_deadline(),
            self.operator.overrides.deadline(),
        ]);
        self.lateness.deadline.set(deadline);
        deadline
    }

    /// When a pass is due without any input.
    pub(super) fn next_pass(&self) -> Option<Instant> {
        let watch = self.membership.next_watch_round();
        earliest([
            self.delivery.next_deadline(),
            self.rules.next_deadline(),
            earliest(self.decisions.iter().flat_map(|app| &app.differing).map(|(_, job)| job.until)),
            earliest(self.decisions.iter().map(|app| app.overall.until)),
            earliest(
                self.apps.iter().flat_map(|own| [own.site_version.deadline(), own.standing.next_deadline()]),
            ),
            watch,
            self.history.next_pass,
            self.hand_over.next_deadline(),
            self.setup_alarm.next_deadline(),
            self.roles_deadline(),
        ])
    }
}
