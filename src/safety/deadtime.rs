//! The deadtime rule: a suspect loses its addresses before it is declared failed, if nothing on its server answers.
//!
//! Only nodes that would run a handler gather the evidence. `membership::watch` sends the pings, and `verify` makes the
//! connections.

use core::time::Duration;

use super::Config;
use super::decide::Probe;
use super::voters::{Voters, Votes};
use crate::check::AppState;
use crate::membership::{State, Watch};
use crate::time::Instant;
use crate::view::Instance;

/// Probes of a suspect's endpoint overlap, so that lost packets cannot hide a server that answers. This many begin one
/// second apart, and each repeats after as many seconds.
pub const PROBES: u32 = 3;
/// A member that has returned is exempt for this long, because a server that pauses once tends to pause again.
const EXEMPT_AFTER_RETURN: Duration = Duration::from_secs(3_600);
/// How long a nack counts. A node that has just been cut off must not act on an earlier one.
const NACK_AGE_MAX: Duration = Duration::from_secs(3);

/// The rule, with the facts of one pass.
pub struct Deadtime<'a> {
    pub now: Instant,
    pub config: &'a Config,
    pub voters: &'a Voters,
    pub votes: &'a Votes,
}

impl Deadtime<'_> {
    /// Whether the rule applies to the instance. `is_watched` is true if it applied in the last pass.
    pub fn applies(&self, instance: &Instance, is_watched: bool) -> bool {
        let is_suspect = match instance.member {
            State::Suspect => true,
            // A fast profile declares the failure before `deadtime` is over. The rules verify and hold take over later.
            State::Dead => is_watched && self.now < instance.since + self.config.node_down_after,
            State::Alive | State::Left => false,
        };
        is_suspect
            && self.config.deadtime.is_some()
            && instance.effective() == AppState::Up
            && instance.returned.is_none_or(|at| self.now.since(at) >= EXEMPT_AFTER_RETURN)
            && self.votes.has_unsuspected_majority()
    }

    /// Whether the evidence is complete.
    pub fn is_silent(&self, watch: &Watch, endpoint: Probe) -> bool {
        let silence = self.now.since(watch.silent_since);
        let is_over = self.config.deadtime.is_some_and(|deadtime| silence >= deadtime);
        is_over && !watch.answered && endpoint == Probe::Failed && self.is_confirmed(watch)
    }

    /// Whether other nodes get no answer either. With this node they must be a majority, because the smaller side of a
    /// new partition has not suspected all of the others yet, and still seems to have a quorum.
    fn is_confirmed(&self, watch: &Watch) -> bool {
        let nacks =
            watch.nacks_since(self.now - NACK_AGE_MAX).filter(|node| self.voters.has_vote(node)).count();
        nacks > 0 && (1 + nacks) * 2 > self.votes.voters
    }
}
