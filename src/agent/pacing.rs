//! The work before and after every input, and when a pass runs.
//!
//! In a small cluster, a pass follows every change at once. With many members or apps a pass is expensive, so the agent
//! pauses after each one, and the next pass handles all packets and check results that have arrived meanwhile. For
//! example, three members with two apps never pause, and ten members with twenty apps pause for 44 ms.
//!
//! A node in reserve *rests* much longer after news about other members, since it runs no shared handler. The further back in
//! line it stands, the longer it lets the news pile up. Its own checks and the operator's commands still start a pass at once.
//! So does the loss of enough members to move it up among the first few, or to cost it the quorum.

use core::time::Duration;

use super::addresses::admission::Admission;
use super::commands::shutdown::Shutdown;
use super::logging::events::Event;
use super::logging::throttle::Kind;
use super::{Agent, Facts, old_copy};
use crate::delivery::inputs::line::FIRST_FEW;
use crate::membership::SILENCE_LONG;
use crate::safety::outside;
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
    pub(super) fn before_input(&mut self, now: Instant) {
        self.report_lateness_to_checks(now);
        // `late` is the time by which the driver has overrun the last deadline. Short delays give `None`.
        if let Some(late) = self.lateness.note(now, self.lateness.deadline.get()) {
            // After a stall, this node's view of the others may be out of date, which the safety rules must know.
            self.facts.rules.was_late(now);
            // After a long stall, the whole server counts as having been away, and the history of uptime has a gap.
            if late > SILENCE_LONG {
                old_copy::note_absence(now, &mut self.apps);
                self.historian().interrupt(now - late);
            }
            self.needs_pass = true;
            let late = text::duration(late);
            // Count this as one occurrence. The throttle keeps repeated stalls from flooding the log.
            let event = self.outbox.throttle.hit(now, Kind::Late, 1, || {
                format!(
                    "picored stalled for {late} (suspended or overloaded); answers missed in that time do \
                     not count as failures"
                )
            });
            self.outbox.log_throttled(event);
        }
    }

    /// Runs after an input that is rare, such as a command. It ends the pause, so a pass that is needed runs at once.
    pub(super) fn after_input(&mut self, now: Instant) {
        self.paused_until = now;
        self.after_frequent_input(now);
    }

    /// Runs after an input that can come by the hundred, such as a packet. Unlike [`Agent::after_input`] it keeps the pause
    /// between passes, so that in a large setup one pass handles many inputs.
    pub(super) fn after_frequent_input(&mut self, now: Instant) {
        self.drain_membership(now);
        self.pings.handle_timeout(now, &mut self.facts.membership, &mut self.outbox);
        while self.pings.start_next(now, &mut self.facts.membership, &mut self.outbox) {
            // The task may have finished at once.
            self.drain_membership(now);
        }
        self.needs_pass |= self.facts.identity.review_gossip_address(&self.facts.membership);
        // A node that has lost the right to act waits for a ping from a peer. `rules` has the state of that wait as of
        // the last pass, and `membership` the current one. If they differ, a pass is needed.
        self.needs_pass |= self.facts.rules.awaits_ping != self.facts.membership.awaits_ping();
        if self.needs_pass && now >= self.paused_until {
            if self.rest.take().is_some_and(|rest| rest.has_news) {
                self.historian().fetch_missed(now);
            }
            self.run_pass(now);
            self.passes += 1;
            self.paused_until = now + self.pause_after_pass();
            self.rest = self.rest_after_pass(now);
            self.state_file.note_change_of_cluster();
        }
        self.attempts.drain_probes(&mut self.facts.rules.probes, &mut self.outbox);
        if self.state_file.deadline().is_some_and(|at| at <= now) {
            self.persist_changes(now);
        }
        if self.history.deadline(self.facts.rules.has_settled).is_some_and(|at| at <= now)
            && let Some((peer, request)) = self.historian().begin_round(now)
        {
            self.facts.membership.request_records(now, &peer, request.as_bytes());
            // The request may have failed at once.
            self.drain_membership(now);
        }
        self.advance_shutdown(now);
    }

    /// Tells the checks if the input at `now` comes late, so that they do not take that for a slow app.
    fn report_lateness_to_checks(&mut self, now: Instant) {
        let late = self.lateness.of_input(now, self.lateness.deadline.get());
        for own in &mut self.apps {
            own.checks.handle_lateness(now, late);
        }
    }

    /// The pause after a pass, which is several times as long as the pass itself.
    fn pause_after_pass(&self) -> Duration {
        if !matches!(self.shutdown, Shutdown::NotRequested) {
            return Duration::ZERO;
        }

        let members = self.facts.membership.members().len();
        // Estimate the work of a pass: each app costs one unit per member, and about eight units by itself. The pause
        // is 150 µs per unit above `SMALL_COST_MAX`.
        let cost = self.apps.len() * (members + 8);
        let for_apps = Duration::from_micros(150 * cost.saturating_sub(SMALL_COST_MAX) as u64).min(PAUSE_MAX);
        for_apps.max(PAUSE_PER_MEMBER * members.saturating_sub(SMALL_COST_MAX) as u32)
    }
}

/// The rest for each member behind the first few. A pass takes time for each member, so this keeps the passes' share of
/// the CPU the same at any size.
const REST_PER_MEMBER: Duration = Duration::from_millis(60);
/// The longest rest for each place behind the first few. A node wakes before its turn to step in has come.
const REST_PER_PLACE: Duration = Duration::from_secs(1);

/// A node with duties of its own rests only in a cluster of more members than this.
const DUTIES_FROM_MEMBERS: usize = 64;
/// Its rest for each further member, and its longest rest.
const DUTIES_REST_PER_MEMBER: Duration = Duration::from_millis(10);
const DUTIES_REST_MAX: Duration = Duration::from_secs(2);

/// How many events about other members are logged in one rest.
const LOG_LINES_MAX: u32 = 20;

/// The time from one pass of a node in reserve until the next.
pub struct Rest {
    /// Until then, news and timers about other members start no pass.
    pub until: Instant,
    /// Set if there has been news about other members since the last pass.
    pub has_news: bool,
    /// How many more members must be suspected, fail or leave to end the rest early.
    losses_left: usize,
    log_lines_left: u32,
}

/// The rest.
impl Agent {
    /// The rest after a pass. `None` if this node follows every event.
    pub(super) fn rest_after_pass(&self, now: Instant) -> Option<Rest> {
        let watches_suspect = self.facts.membership.watches().next().is_some();
        if watches_suspect || !matches!(self.shutdown, Shutdown::NotRequested) {
            return None;
        }

        let mut length = self.facts.rest_in_reserve();
        if self.has_own_duties(now) {
            let members = self.facts.membership.members().len().saturating_sub(DUTIES_FROM_MEMBERS);
            length = length.min(DUTIES_REST_PER_MEMBER * members as u32).min(DUTIES_REST_MAX);
        }
        if length.is_zero() {
            return None;
        }

        let places = self.facts.places_behind();
        let losses_left =
            self.facts.rules.votes.losses_until_no_majority().map_or(places, |losses| losses.min(places));
        Some(Rest { until: now + length, has_news: false, losses_left, log_lines_left: LOG_LINES_MAX })
    }

    /// Whether this node has work of its own that depends on the other members' current state.
    fn has_own_duties(&self, now: Instant) -> bool {
        let is_starting =
            !self.facts.rules.has_settled || self.facts.identity.admission == Admission::Awaited;
        let overrides = &self.overrides;
        let is_in_turn = overrides.claim.is_some() || overrides.lease.is_some();
        // The web server must know where to send the visitors of a failing app, and those of a site with a primary.
        let directs_visitors = self.apps.iter().any(|own| {
            let has_visitors = now < own.hand_over.visited_until;
            own.has_role() || (has_visitors && (own.hand_over.is_out || own.policy.has_primary()))
        });
        is_starting || is_in_turn || directs_visitors || self.facts.delivery.has_own_duties()
    }

    /// Asks for a pass because of news about `node`. A resting node makes it at the end of its rest, unless the news is
    /// about itself.
    pub(super) fn note_news_of(&mut self, node: &str) {
        if *node == *self.facts.identity.node {
            self.needs_pass = true;
        } else {
            self.note_news();
        }
    }

    /// Asks for a pass that can wait for the end of the rest.
    pub(super) fn note_news(&mut self) {
        match &mut self.rest {
            Some(rest) => rest.has_news = true,
            None => self.needs_pass = true,
        }
    }

    /// Asks for a pass because a probe has ended. Failures are counted one by one, so each needs its own pass. A resting
    /// node skips an answer that only confirms what it has announced.
    pub(super) fn note_probe_result(&mut self, has_answered: bool, has_answered_before: bool) {
        if self.rest.is_none() || !has_answered {
            self.needs_pass = true;
            return;
        }
        let mut observations = self.apps.iter().filter_map(|own| own.observer.tag());
        if !has_answered_before || observations.any(|tag| outside::reports_failure(&tag)) {
            self.note_news();
        }
    }

    /// Asks for a pass because a peer's records have arrived. If they leave the published sets as they were, a resting
    /// node goes on resting. It had shortened its rest only to repeat the request if necessary.
    pub(super) fn note_records(&mut self, now: Instant, has_published_changed: bool) {
        let longer = self.rest_after_pass(now);
        match (&mut self.rest, longer) {
            (Some(rest), Some(longer)) if !has_published_changed => {
                rest.until = longer.until;
                rest.has_news = true;
            }
            _ => self.needs_pass = true,
        }
    }

    /// Counts a member that was suspected, has failed or has left.
    pub(super) fn note_loss(&mut self) {
        if let Some(rest) = &mut self.rest {
            rest.losses_left = rest.losses_left.saturating_sub(1);
            self.needs_pass |= rest.losses_left == 0;
        }
    }

    /// Like `emit`, for an event about `node`. A resting node logs only so many events about other members,
    /// and then just their number.
    pub(super) fn emit_about(&mut self, node: &str, event: Event) {
        if *node == *self.facts.identity.node || self.take_log_line() {
            return self.outbox.emit(event);
        }
        let text = || "events about other servers were left out; the runner's log has all of them".into();
        let summary = self.outbox.throttle.hit(event.at, Kind::NewsNotLogged, 1, text);
        self.outbox.log_throttled(summary);
        self.outbox.show_to_clients(event);
    }

    /// Counts a line about another member, and returns whether the log has room for it.
    fn take_log_line(&mut self) -> bool {
        let Some(rest) = &mut self.rest else { return true };
        let has_room = rest.log_lines_left > 0;
        rest.log_lines_left = rest.log_lines_left.saturating_sub(1);
        has_room
    }

    /// Makes the pass that a rest has postponed, so that a command sees the current state.
    pub(super) fn catch_up(&mut self, now: Instant) {
        let Some(rest) = &self.rest else { return };
        if rest.has_news || self.next_pass_for_others().is_some_and(|at| at <= now) {
            self.needs_pass = true;
            self.after_input(now);
        }
    }
}

impl Facts {
    /// How long this node rests by its place in line. It is zero for the first few.
    pub(super) fn rest_in_reserve(&self) -> Duration {
        let members_behind = self.membership.members().len().saturating_sub(FIRST_FEW);
        (REST_PER_MEMBER * members_behind as u32).min(REST_PER_PLACE * self.places_behind() as u32)
    }

    /// How many members must fail until this node is among the first few for any handler. A node without shared handlers
    /// counts as the last in line.
    fn places_behind(&self) -> usize {
        self.delivery.places_behind().unwrap_or(self.membership.members().len())
    }
}
