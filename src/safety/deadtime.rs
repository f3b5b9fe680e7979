//! The deadtime rule: a server loses an app's addresses as soon as neither its node nor that app has answered for the time
//! `deadtime`. The server is then *silent*. That is quicker than waiting until gossip declares it failed.
//!
//! For example, par1 loses power, and fra1 suspects it. fra1 pings par1, requests its site, and asks ams1 to ping it too.
//! After 8 s without any answer, fra1 removes par1 from DNS. Had ams1 not confirmed the silence, fra1 would have waited,
//! because its own network might be the cause.
//!
//! `agent/probes/evidence.rs` calls the rule.

use core::time::Duration;

use super::Config;
use super::ranking::{Instance, Probe};
use super::voters::{Voters, Votes};
use crate::membership::{State, Watch};
use crate::time::Instant;

/// How long another node's confirmation counts. A node that has just been cut off must not act on an earlier one.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(3);
/// How long the rule still applies after the member has failed. When a machine shuts down, picored stops first, and the
/// web server may go on answering for the 90 s that systemd gives it. The rule should still notice when those answers
/// end.
const AFTER_FAILURE: Duration = Duration::from_mins(2);

/// The rule, with the facts of one pass.
pub struct Deadtime<'a> {
    pub now: Instant,
    pub me: &'a str,
    pub config: &'a Config,
    /// Which nodes have a vote.
    pub voters: &'a Voters,
    /// How many of the voters are alive or suspected.
    pub votes: &'a Votes,
    /// In a cluster of two, a *pair*: the primary of the first site that has one, provided that both servers know of
    /// it. It decides which of the two acts first.
    pub primary: Option<&'a str>,
    /// In a pair: when enough witnesses had answered while the other server did not. From then on, the fault is known
    /// not to be in this node's own network.
    pub witnessed_at: Option<Instant>,
}

impl Deadtime<'_> {
    /// Whether to collect evidence about the instance. `is_watched` is true if the rule applied in the last pass.
    pub fn applies(&self, instance: &Instance, is_watched: bool) -> bool {
        self.is_suspect(instance, is_watched)
            && self.would_silence_matter(instance)
            && self.config.deadtime.is_some()
            // A server that has paused recently, and came back, gets more time.
            && !instance.absences.may_be_pausing(self.now)
    }

    /// Whether the member and its app have not answered for `deadtime`, and others confirm that. `watch` has the results of
    /// the pings, and `endpoint` those of the requests to the app.
    pub fn is_silent(&self, watch: &Watch, endpoint: Endpoint) -> bool {
        let Some(deadtime) = self.config.deadtime else { return false };
        if watch.answered || !endpoint.has_failed {
            return false;
        }
        let Some(confirmed_since) = self.confirmed_since(watch) else { return false };

        // The silence begins no earlier than the app's last answer, and ends at the last unanswered ping.
        let began =
            endpoint.answered_at.map_or(confirmed_since, |answered_at| answered_at.max(confirmed_since));
        let silence = watch.silent_until(self.now).since(began);
        silence >= deadtime + self.delay_in_pair(&watch.node)
    }

    /// Whether the member is suspected, or has recently failed while it was being watched.
    fn is_suspect(&self, instance: &Instance, is_watched: bool) -> bool {
        match instance.member {
            State::Suspect => true,
            State::Dead => {
                is_watched && self.now < instance.since + self.config.node_down_after.max(AFTER_FAILURE)
            }
            State::Alive | State::Left => false,
        }
    }

    /// Whether this node would do anything if it found the instance silent.
    fn would_silence_matter(&self, instance: &Instance) -> bool {
        // The *partner* is the other server of a pair, if witnesses can confirm its silence.
        if self.is_partner(&instance.node) {
            // This node gets the quorum only once all of the partner's apps are silent, so even an app that is down
            // counts. Only an instance that another node has put into maintenance (`withdrawn_by`) is left out.
            return instance.withdrawn_by.is_none();
        }
        instance.may_be_up() && self.votes.has_unsuspected_majority()
    }

    /// Since when it is known that the fault is not in this node's own network.
    fn confirmed_since(&self, watch: &Watch) -> Option<Instant> {
        if self.is_partner(&watch.node) {
            return self.witnessed_at;
        }
        if self.is_confirmed(watch) { Some(watch.silent_since) } else { None }
    }

    /// Whether other voters have pinged the member, and have reported with a nack that they got no answer either.
    ///
    /// Together with this node they must be a majority. Right after a partition, a node on the smaller side does not
    /// suspect all of the others yet, and so still seems to have a quorum. But it cannot get nacks from a majority.
    fn is_confirmed(&self, watch: &Watch) -> bool {
        let nacks = watch
            .nacks_since(self.now - CONFIRMATION_AGE_MAX)
            .filter(|node| self.voters.has_vote(node))
            .count();
        nacks > 0 && (1 + nacks) * 2 > self.votes.voters
    }
}

/// The number of overlapping probes of a suspect's endpoint. They begin one second apart, and each repeats after this many
/// seconds, so that lost packets cannot hide a server that answers.
pub const PROBES: u32 = 3;

/// What the overlapping probes of one app have shown.
#[derive(Clone, Copy)]
pub struct Endpoint {
    /// When the endpoint last answered.
    pub answered_at: Option<Instant>,
    /// A probe that began after the last answer has failed.
    pub has_failed: bool,
}

/// What the deadtime rule's requests to a suspect's app have shown. The deadtime rule probes the app's public address,
/// its *endpoint*, every second. The verify rule, which keeps a failed member in DNS while its app answers, probes it
/// only every 30 s. So the deadtime rule's results are newer, and this file also uses them to correct those of the
/// verify rule.
impl Deadtime<'_> {
    /// Whether the endpoint has answered within the last `deadtime`. A single failed probe then does not make it count
    /// as gone.
    pub fn has_just_served(&self, endpoint: Endpoint) -> bool {
        endpoint.answered_at.zip(self.config.deadtime).is_some_and(|(at, deadtime)| self.now < at + deadtime)
    }

    /// Corrects the verify rule's `result` with this rule's newer probes. That result may be half a minute old, or may
    /// be a failure during a brief restart of the app. `Pending` means undecided.
    pub fn correct(&self, result: Probe, endpoint: Endpoint) -> Probe {
        if self.has_just_served(endpoint) {
            // A failure so soon after an answer decides nothing yet.
            return if endpoint.has_failed { Probe::Pending } else { Probe::Answered };
        }
        // An old answer no longer counts if a newer probe has failed.
        let is_contradicted = result == Probe::Answered && endpoint.has_failed;
        if is_contradicted { Probe::Pending } else { result }
    }
}

/// The extra wait of the server that acts second.
const LATER_OF_PAIR: Duration = Duration::from_secs(10);

/// The deadtime rule in a cluster of two servers. No third node can confirm that the other server, the partner, is silent.
/// So the witnesses do: if they answer, this node's own network works.
///
/// If only the link between the two is cut, both reach their witnesses, and both act. One of them therefore waits longer.
/// Otherwise each could delete the other's DNS record in the same second.
impl Deadtime<'_> {
    /// Whether `node` is the only other voter, and the witnesses may confirm its silence.
    pub fn is_partner(&self, node: &str) -> bool {
        // `pair_deadtime` is the setting that turns the rule on for a pair.
        let has_witness = self.config.pair_deadtime && !self.config.witness.is_empty();
        has_witness && self.votes.is_pair() && self.voters.has_vote(node)
    }

    /// How much longer than `deadtime` this node waits before it removes `node`.
    fn delay_in_pair(&self, node: &str) -> Duration {
        if self.is_partner(node) && self.acts_after(node) { LATER_OF_PAIR } else { Duration::ZERO }
    }

    /// Whether this node is the one that acts second.
    fn acts_after(&self, partner: &str) -> bool {
        // A standby acts first. Visitors go to the primary, so removing a dead primary is urgent, and removing a dead
        // standby is not.
        if self.primary == Some(self.me) {
            return true;
        }
        if self.primary == Some(partner) {
            return false;
        }
        // Without a primary, the server whose name sorts first acts first.
        partner < self.me
    }
}
