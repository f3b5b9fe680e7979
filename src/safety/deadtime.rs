//! The deadtime rule: a server loses an app's addresses as soon as neither its node nor that app has answered for a
//! while, whether or not it is declared failed.
//!
//! Only nodes that would run a handler gather the evidence. `membership::watch` sends the pings, and `verify` makes the
//! connections. Other nodes must confirm the silence. In a pair there are none, so the witnesses stand in for them.
//!
//! Other nodes confirm with a *nack*: asked to ping the suspect, they report that they got no answer either. A [`Watch`]
//! has the results of the pings of one suspect. The *partner* is the other server of a pair.

use core::time::Duration;

use super::Config;
use super::ranking::{Instance, Probe};
use super::voters::{Voters, Votes};
use crate::membership::{State, Watch};
use crate::time::Instant;

/// The number of overlapping probes of a suspect's endpoint. They begin one second apart, and each repeats after this many
/// seconds, so that lost packets cannot hide a server that answers.
pub const PROBES: u32 = 3;
/// How long a nack counts. A node that has just been cut off must not act on an earlier one.
const NACK_AGE_MAX: Duration = Duration::from_secs(3);
/// How long the rule still applies after the member has failed. A shutdown stops picored first, and systemd gives the web
/// server 90 s.
const AFTER_FAILURE: Duration = Duration::from_secs(120);
/// The extra wait of the server of a pair that acts second. A witness proves only this node's own network, so both sides of
/// a split pair act. Without the wait, each could delete the other's DNS record in the same second.
const LATER_OF_PAIR: Duration = Duration::from_secs(10);

/// The rule, with the facts of one pass.
pub struct Deadtime<'a> {
    pub now: Instant,
    pub me: &'a str,
    /// The primary of the first site that has one, if the partner knows it too.
    pub primary: Option<&'a str>,
    pub config: &'a Config,
    pub voters: &'a Voters,
    pub votes: &'a Votes,
    /// When enough witnesses had answered during the partner's silence. This is the start of the probe that completed their
    /// number.
    pub witnessed_at: Option<Instant>,
}

/// What the overlapping probes of one app have shown.
#[derive(Clone, Copy)]
pub struct Endpoint {
    /// When the endpoint last answered.
    pub answered_at: Option<Instant>,
    /// A probe that began after the last answer has failed.
    pub has_failed: bool,
}

impl Deadtime<'_> {
    /// Whether the rule applies to the instance. `is_watched` is true if it applied in the last pass.
    pub fn applies(&self, instance: &Instance, is_watched: bool) -> bool {
        let is_suspect = match instance.member {
            State::Suspect => true,
            State::Dead => {
                is_watched && self.now < instance.since + self.config.node_down_after.max(AFTER_FAILURE)
            }
            State::Alive | State::Left => false,
        };
        // All apps of a partner count, because the quorum depends on their silence.
        let matters = if self.is_partner(&instance.node) {
            instance.withdrawn_by.is_none()
        } else {
            instance.may_be_up() && self.votes.has_unsuspected_majority()
        };
        is_suspect && matters && self.config.deadtime.is_some() && !instance.absences.may_be_pausing(self.now)
    }

    /// Whether `node` is the only other voter, and the witnesses may confirm its silence.
    pub fn is_partner(&self, node: &str) -> bool {
        let has_witness = self.config.pair_deadtime && !self.config.witness.is_empty();
        has_witness && self.votes.voters == 2 && self.voters.has_vote(node)
    }

    /// Whether the member and its endpoint have been silent for `deadtime`, and other nodes or the witnesses confirm that.
    pub fn is_silent(&self, watch: &Watch, endpoint: Endpoint) -> bool {
        let (confirmed_since, delay) = if self.is_partner(&watch.node) {
            (self.witnessed_at, if self.acts_after(&watch.node) { LATER_OF_PAIR } else { Duration::ZERO })
        } else if self.is_confirmed(watch) {
            (Some(watch.silent_since), Duration::ZERO)
        } else {
            return false;
        };
        let Some((since, deadtime)) = confirmed_since.zip(self.config.deadtime) else { return false };

        // The silence begins at `since` or at the app's last answer, whichever is later. It ends at the last unanswered
        // ping.
        let silence = watch.silent_until(self.now).since(since.max(endpoint.answered_at.unwrap_or(since)));
        silence >= deadtime + delay && !watch.answered && endpoint.has_failed
    }

    /// Whether this node is the one of a pair that acts second. A standby acts first, because only a dead primary costs
    /// visitors. Without a primary, the lower name acts first.
    fn acts_after(&self, partner: &str) -> bool {
        self.primary == Some(self.me) || (self.primary != Some(partner) && partner < self.me)
    }

    /// Whether the endpoint has answered too recently to count as gone, whatever a single probe says.
    pub fn has_just_served(&self, endpoint: Endpoint) -> bool {
        endpoint.answered_at.zip(self.config.deadtime).is_some_and(|(at, deadtime)| self.now < at + deadtime)
    }

    /// Corrects the verify rule's `result` with this rule's newer probes. That result may be half a minute old, or come
    /// from a restart of the app.
    pub fn correct(&self, result: Probe, endpoint: Endpoint) -> Probe {
        match (self.has_just_served(endpoint), endpoint.has_failed, result) {
            // The app has just answered, and no probe has failed since.
            (true, false, _) => Probe::Answered,
            // A probe has failed, but too soon after an answer, or against the verify rule's result. That decides nothing
            // yet.
            (true, true, _) | (false, true, Probe::Answered) => Probe::Pending,
            (false, ..) => result,
        }
    }

    /// Whether other nodes get no answer either. With this node they must be a majority, because the smaller side of a
    /// new partition has not suspected all of the others yet, and still seems to have a quorum.
    fn is_confirmed(&self, watch: &Watch) -> bool {
        let nacks =
            watch.nacks_since(self.now - NACK_AGE_MAX).filter(|node| self.voters.has_vote(node)).count();
        nacks > 0 && (1 + nacks) * 2 > self.votes.voters
    }
}
