//! Lets a node in reserve (`delivery/inputs/line.rs`) rest between two passes, so that news about other members costs
//! it little more than the gossip.
//!
//! Such a node runs no shared handler, so it need not follow every event. The further back in line it stands, the longer
//! it lets the news pile up. Its own checks and the operator's commands still start a pass at once. So does the loss of
//! enough members to move it up among the first few, or to cost it the quorum.

use core::time::Duration;

use crate::agent::Agent;
use crate::agent::inputs::admission::Admission;
use crate::agent::operator::shutdown::Shutdown;
use crate::delivery::inputs::line::FIRST_FEW;
use crate::safety::outside;
use crate::time::Instant;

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

impl Agent {
    /// The rest after a pass. `None` if this node follows every event.
    pub(super) fn rest_after_pass(&self, now: Instant) -> Option<Rest> {
        let watches_suspect = self.membership.watches().next().is_some();
        if watches_suspect || !matches!(self.shutdown, Shutdown::NotRequested) {
            return None;
        }

        let mut length = self.rest_in_reserve();
        if self.has_own_duties(now) {
            let members = self.membership.members().len().saturating_sub(DUTIES_FROM_MEMBERS);
            length = length.min(DUTIES_REST_PER_MEMBER * members as u32).min(DUTIES_REST_MAX);
        }
        if length.is_zero() {
            return None;
        }

        let places = self.places_behind();
        let losses_left =
            self.rules.votes.losses_until_no_majority().map_or(places, |losses| losses.min(places));
        Some(Rest { until: now + length, has_news: false, losses_left, log_lines_left: LOG_LINES_MAX })
    }

    /// How long this node rests by its place in line. It is zero for the first few.
    pub(crate) fn rest_in_reserve(&self) -> Duration {
        let members_behind = self.membership.members().len().saturating_sub(FIRST_FEW);
        (REST_PER_MEMBER * members_behind as u32).min(REST_PER_PLACE * self.places_behind() as u32)
    }

    /// How many members must fail until this node is among the first few for any handler. A node without shared handlers
    /// counts as the last in line.
    fn places_behind(&self) -> usize {
        self.delivery.places_behind().unwrap_or(self.membership.members().len())
    }

    /// Whether this node has work of its own that depends on the other members' current state.
    fn has_own_duties(&self, now: Instant) -> bool {
        let is_starting = !self.rules.has_settled || self.identity.admission == Admission::Awaited;
        let overrides = &self.operator.overrides;
        let is_in_turn = overrides.claim.is_some() || overrides.lease.is_some();
        // The web server must know where to send the visitors of a failing app, and those of a site with a primary.
        let directs_visitors = self.apps.iter().any(|own| {
            let has_visitors = now < own.hand_over.visited_until;
            own.has_role() || (has_visitors && (own.hand_over.is_out || own.policy.has_primary()))
        });
        is_starting || is_in_turn || directs_visitors || self.delivery.has_own_duties()
    }

    /// Asks for a pass because of news about `node`. A resting node makes it at the end of its rest, unless the news is
    /// about itself.
    pub(crate) fn note_news_of(&mut self, node: &str) {
        if *node == *self.identity.node {
            self.needs_pass = true;
        } else {
            self.note_news();
        }
    }

    /// Asks for a pass that can wait for the end of the rest.
    pub(crate) fn note_news(&mut self) {
        match &mut self.rest {
            Some(rest) => rest.has_news = true,
            None => self.needs_pass = true,
        }
    }

    /// Asks for a pass because a probe has ended. Failures are counted one by one, so each needs its own pass. A resting
    /// node skips an answer that only confirms what it has announced.
    pub(crate) fn note_probe_result(&mut self, has_answered: bool, has_answered_before: bool) {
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
    pub(crate) fn note_records(&mut self, now: Instant, has_published_changed: bool) {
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
    pub(crate) fn note_loss(&mut self) {
        if let Some(rest) = &mut self.rest {
            rest.losses_left = rest.losses_left.saturating_sub(1);
            self.needs_pass |= rest.losses_left == 0;
        }
    }

    /// Counts a line about another member, and returns whether the log has room for it.
    pub(crate) fn take_log_line(&mut self) -> bool {
        let Some(rest) = &mut self.rest else { return true };
        let has_room = rest.log_lines_left > 0;
        rest.log_lines_left = rest.log_lines_left.saturating_sub(1);
        has_room
    }

    /// Makes the pass that a rest has postponed, so that a command sees the current state.
    pub(crate) fn catch_up(&mut self, now: Instant) {
        let Some(rest) = &self.rest else { return };
        if rest.has_news || self.next_pass_for_others().is_some_and(|at| at <= now) {
            self.needs_pass = true;
            self.after_input(now);
        }
    }
}
