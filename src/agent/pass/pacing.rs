//! The work before and after every input, and when a pass runs.
//!
//! In a small cluster, a pass follows every change at once. With many members or apps a pass is expensive, so the agent
//! pauses after each one, and the next pass handles all packets and check results that have arrived meanwhile. For
//! example, three members with two apps never pause, and ten members with twenty apps pause for 44 ms. A node in
//! reserve waits much longer after news about other members (`rest.rs`).

use core::time::Duration;

use crate::agent::Agent;
use crate::agent::logging::throttle::Kind;
use crate::agent::operator::shutdown::Shutdown;
use crate::membership::SILENCE_LONG;
use crate::text;
use crate::time::Instant;

/// The estimated cost of a pass up to which it follows every change at once.
const SMALL_COST_MAX: usize = 64;

/// The longest pause that many apps cause.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// The least pause for each member of a large cluster. It keeps the runner among 1,000 under a tenth of a core.
const PAUSE_PER_MEMBER: Duration = Duration::from_micros(400);

impl Agent {
    /// Runs before each input, and detects a stalled event loop.
    pub(crate) fn before_input(&mut self, now: Instant) {
        self.report_lateness_to_checks(now);
        // `late` is the time by which the driver has overrun the last deadline. Short delays give `None`.
        if let Some(late) = self.lateness.note(now, self.lateness.deadline.get()) {
            // After a stall, this node's view of the others may be out of date, which the safety rules must know.
            self.rules.was_late(now);
            // After a long stall, the whole server counts as having been away, and the history of uptime has a gap.
            if late > SILENCE_LONG {
                self.note_absence(now);
                self.interrupt_history(now - late);
            }
            self.needs_pass = true;
            let late = text::duration(late);
            // Count this as one occurrence. The throttle keeps repeated stalls from flooding the log.
            let event = self.log_throttle.hit(now, Kind::Late, 1, || {
                format!(
                    "picored stalled for {late} (suspended or overloaded); answers missed in that time do \
                     not count as failures"
                )
            });
            self.log_throttled(event);
        }
    }

    /// Runs after an input that is rare, such as a command. It ends the pause, so a pass that is needed runs at once.
    pub(crate) fn after_input(&mut self, now: Instant) {
        self.paused_until = now;
        self.after_frequent_input(now);
    }

    /// Runs after an input that can come by the hundred, such as a packet. Unlike [`Agent::after_input`] it keeps the pause
    /// between passes, so that in a large setup one pass handles many inputs.
    pub(crate) fn after_frequent_input(&mut self, now: Instant) {
        self.drain_membership(now);
        // Continue any `picored ping` command, and notice if this machine has lost its gossip address.
        self.advance_pings(now);
        self.review_gossip_address();
        // A node that has lost the right to act waits for a ping from a peer. `rules` has the state of that wait as of
        // the last pass, and `membership` the current one. If they differ, a pass is needed.
        self.needs_pass |= self.rules.awaits_ping != self.membership.awaits_ping();
        if self.needs_pass && now >= self.paused_until {
            if self.rest.take().is_some_and(|rest| rest.has_news) {
                self.fetch_missed_history(now);
            }
            self.run_pass(now);
            self.passes += 1;
            self.paused_until = now + self.pause_after_pass();
            self.rest = self.rest_after_pass(now);
            self.state_file.note_change_of_cluster();
        }
        self.drain_probes();
        self.persist_when_due(now);
        // A *round* fetches a peer's history of uptime.
        self.begin_round_when_due(now);
        self.advance_shutdown(now);
    }

    /// The pause after a pass, which is several times as long as the pass itself.
    fn pause_after_pass(&self) -> Duration {
        if !matches!(self.shutdown, Shutdown::NotRequested) {
            return Duration::ZERO;
        }

        let members = self.membership.members().len();
        // Estimate the work of a pass: each app costs one unit per member, and about eight units by itself. The pause
        // is 150 µs per unit above `SMALL_COST_MAX`.
        let cost = self.apps.len() * (members + 8);
        let for_apps = Duration::from_micros(150 * cost.saturating_sub(SMALL_COST_MAX) as u64).min(PAUSE_MAX);
        for_apps.max(PAUSE_PER_MEMBER * members.saturating_sub(SMALL_COST_MAX) as u32)
    }
}
