//! The methods by which the driver asks the agent what to do, and how long it may sleep.
//!
//! After each input, the driver calls `poll_transmit` and `poll_action` until both return `None`. It then sleeps until
//! `next_deadline`, or until the next input.

use core::net::SocketAddr;

use super::{Action, Agent, roles};
use crate::text::escape_controls;
use crate::time::{Instant, earliest};

impl Agent {
    /// Writes the next gossip packet into `buf`, and returns where to send it.
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<SocketAddr> {
        self.facts.membership.poll_transmit(now, buf)
    }

    /// Returns the next task for the driver. The agent's own actions come before those of the membership layer.
    pub fn poll_action(&mut self) -> Option<Action> {
        let mut action = self.outbox.pop();
        if let Some(Action::Reply { line, .. }) = &mut action {
            // A reply may quote other nodes' text, which must not control the operator's terminal.
            escape_controls(line);
        }
        action.or_else(|| self.facts.membership.poll_action().map(Action::Membership))
    }

    /// Returns the address of a local check. The driver should ask the kernel whether a socket listens there, and pass
    /// the answer to [`Agent::handle_listener`]. A driver that cannot ask the kernel need not call this.
    pub fn poll_listener(&self, now: Instant) -> Option<SocketAddr> {
        self.apps.iter().find_map(|own| own.checks.poll_listener(now))
    }

    /// Whether the driver should count the connections that wait at this machine's listening sockets, and call
    /// [`Agent::handle_waiting_connections`]. A driver that cannot ask the kernel need not call this.
    pub fn wants_waiting_connections(&self, now: Instant) -> bool {
        self.apps.iter().any(|own| own.checks.wants_waiting_connections(now))
    }

    /// Whether [`Agent::handle_interfaces`] has anything to look for.
    pub fn watches_interfaces(&self) -> bool {
        self.facts.identity.watches_interfaces(&self.apps)
    }

    /// The input for a last `HistoryJob::Write` before the process ends. `None` if there is nothing to write.
    pub fn last_history(&self, now: Instant) -> Option<String> {
        self.history.last_input(now, &self.facts.identity.node, &self.apps)
    }

    /// When to call [`Agent::handle_timeout`]. The agent remembers the answer, to notice if the driver comes late.
    pub fn next_deadline(&self) -> Option<Instant> {
        // An app that a reload has removed may still have a check's program that must be killed.
        let apps = self.apps.iter().chain(&self.removed_apps);
        let checks = earliest(apps.map(|own| own.checks.next_deadline()));
        // A pass that is already needed has been due since the last input. It only waits for `paused_until`, the end of
        // the pause between two passes.
        let overdue_pass = if self.needs_pass { Some(self.lateness.last_input) } else { None };
        let pass = earliest([overdue_pass, self.next_pass()]);
        let deadline = earliest([
            self.facts.membership.next_deadline(),
            checks,
            pass.map(|at| at.max(self.paused_until)),
            // A pass starts the probes that are due. They go on during a rest.
            self.rest.as_ref().and_then(|_| self.facts.rules.probes.next_deadline()),
            self.shutdown.deadline(),
            self.outbox.throttle.next_deadline(),
            self.pings.deadline(),
            self.state_file.deadline(),
            self.history.deadline(self.facts.rules.has_settled),
            self.overrides.deadline(),
        ]);
        self.lateness.deadline.set(deadline);
        deadline
    }

    /// When a pass is due without any input.
    pub(super) fn next_pass(&self) -> Option<Instant> {
        let for_others = match &self.rest {
            Some(rest) if rest.has_news => Some(rest.until),
            Some(rest) => self.next_pass_for_others().map(|at| at.max(rest.until)),
            None => self.next_pass_for_others(),
        };
        earliest([
            for_others,
            // The timers that decide whether this server has an old copy, and whether it announces an app as up.
            earliest(
                self.apps.iter().flat_map(|own| [own.site_version.deadline(), own.standing.next_deadline()]),
            ),
            self.hand_over.next_deadline(),
            self.web_files.deadline(self.facts.rules.has_settled).map(|at| at.max(self.lateness.last_input)),
            self.address_search.deadline(self.lateness.last_input, &self.facts),
            self.home_pages.deadline(),
            // The timers of the primaries and the standbys.
            self.standby_jobs.deadline(),
            roles::deadline(&self.apps),
        ])
    }

    /// The earliest of the timers that can wait for the end of a rest, because they are about other members.
    pub(super) fn next_pass_for_others(&self) -> Option<Instant> {
        // The next pings of the suspects, for the deadtime rule.
        let suspect_pings = self.facts.membership.next_watch_round();
        earliest([
            self.facts.delivery.next_deadline(),
            self.facts.rules.next_deadline(),
            // A decision lasts `until` a hold ends. `overall` is an app's decision for all its handlers together, and
            // `differing` has those of the handlers that deviate from it.
            earliest(self.facts.decisions.iter().flat_map(|app| &app.differing).map(|(_, job)| job.until)),
            earliest(self.facts.decisions.iter().map(|app| app.overall.until)),
            suspect_pings,
            // When the next server is due back from its maintenance, which the history of uptime records.
            self.history.next_pass,
            // The alarm that the servers' configuration files differ.
            self.setup_alarm.next_deadline(),
            self.announcer.minor_due_at,
        ])
    }
}
