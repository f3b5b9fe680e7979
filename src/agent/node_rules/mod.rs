//! What the node-wide safety rules remember between passes. `apply.rs` applies them.
//!
//! These rules decide whether the node may *act*, that is, change what is published. *Settle* waits after a start for the
//! peers and the first check results. The *self-check* fails while the node may itself be at fault, as after a stall.
//! *Quorum* demands enough voters, and in a tie also a witness that answers.

mod apply;
mod witness;

use core::time::Duration;
use std::rc::Rc;

use super::Identity;
use crate::check::attempt::Target;
use crate::control;
use crate::delivery::{AppDecision, World};
use crate::membership::{self, Member};
use crate::safety::quorum::Quorum;
use crate::safety::self_check::SelfCheck;
use crate::safety::settle::Settle;
use crate::safety::verify::{EndpointProbes, ProbeKey, WantedProbe};
use crate::safety::voters::{Voters, Votes};
use crate::safety::{Config, OnNoQuorum, Reason, Saved};
use crate::time::{Instant, earliest};
use witness::Witnesses;

/// The interval between probes of a witness while there is no majority.
pub const WITNESS_EVERY: Duration = Duration::from_secs(10);
/// The interval between probes of a witness while there is a majority.
pub const WITNESS_EVERY_IDLE: Duration = Duration::from_mins(1);
/// How long after `settle` the node still waits for the first check results of its own apps.
const FIRST_CHECKS_MAX: Duration = Duration::from_mins(2);

/// The state of the node-wide safety rules.
pub struct NodeRules {
    // The results.
    /// Whether the rules allowed this node to act in the last pass, or else the reason why not.
    pub may_act: Result<(), Reason>,
    /// Since when this node may act. A missing quorum or a failed self-check resets it to `None`, until the node may
    /// act again. It is not reset while the node merely waits, for example for the result of a probe.
    pub acts_since: Option<Instant>,
    /// Set if this node has lost the quorum, and may withdraw its own addresses under `on_no_quorum`.
    pub may_withdraw: bool,
    /// Set if only a quorum is missing, and a witness answers: from when this node may repair DNS as a minority.
    pub repairs_from: Option<Instant>,
    /// Set once the settle rule has passed.
    pub has_settled: bool,
    /// The last count of the voters.
    pub votes: Votes,

    // The input.
    /// The settings of the safety rules.
    pub config: Config,
    /// The names in the setting `members`.
    pub expected: Vec<Box<str>>,
    /// When this process has started.
    pub started: Instant,
    /// The name of the primary of the first published app that has one. The deadtime rule reads it when it judges a
    /// suspect. `None` while a member runs another version of picored, which may not know about primaries.
    pub primary: Option<Rc<str>>,

    // The settle rule.
    pub settle: Settle,
    /// Set while the settle rule still requires a check result for each own app. See [`FIRST_CHECKS_MAX`].
    pub(super) awaits_checks: bool,

    // The self-check.
    pub(super) self_check: SelfCheck,
    /// Set if the event loop has stalled since the last self-check.
    pub(super) has_stalled: bool,
    /// Until then, a ping may have waited in the socket during a stall, and shows nothing about the present.
    pub(super) pings_are_old_until: Instant,
    /// Whether, in the last pass, this node was waiting for a peer's ping. A node that has lost the right to act
    /// regains it only after such a ping, which proves that the peers can reach it.
    pub awaits_ping: bool,

    // The quorum and witness rules.
    /// Which members have a vote.
    pub voters: Voters,
    pub quorum: Quorum,
    /// How many witnesses answer, for `status` and the alarm.
    pub(super) witnesses: Witnesses,
    /// Whether a peer in the pool showed in the last pass that it has a quorum.
    pub(super) has_acting_peer: bool,
    /// Whether there was a quorum at the last report.
    pub(super) reported_quorum: Option<bool>,

    /// The requests to witnesses and to the apps of other servers, with their results.
    pub probes: EndpointProbes,
}

impl NodeRules {
    /// `saved` has the voters from the state file.
    pub fn new(config: Config, membership: &membership::Config, saved: Saved, now: Instant) -> Self {
        Self {
            settle: Settle::new(now + config.settle),
            self_check: SelfCheck::new(membership.timing.probe_interval),
            voters: Voters::restore(saved),
            expected: membership.members.clone(),
            config,
            started: now,
            votes: Votes::default(),
            quorum: Quorum::default(),
            probes: EndpointProbes::default(),
            witnesses: Witnesses::default(),
            has_stalled: false,
            pings_are_old_until: Instant::ZERO,
            may_act: Err(Reason::Settling),
            acts_since: None,
            primary: None,
            has_settled: false,
            awaits_checks: true,
            awaits_ping: false,
            may_withdraw: false,
            repairs_from: None,
            has_acting_peer: false,
            reported_quorum: None,
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([
            self.settle.next_deadline(),
            if self.awaits_checks { Some(self.checks_deadline()) } else { None },
            self.self_check.next_deadline(),
            self.voters.next_deadline(),
            self.quorum.next_deadline(),
            self.probes.next_deadline(),
        ])
    }

    /// When the node stops waiting for the first check results. A limit is needed because a check that alternates
    /// between passing and failing never gives a result.
    pub(super) fn checks_deadline(&self) -> Instant {
        self.started + self.config.settle + FIRST_CHECKS_MAX
    }

    /// Records a stall of the event loop for the self-check.
    pub fn was_late(&mut self, now: Instant) {
        self.has_stalled = true;
        self.pings_are_old_until = now + Duration::from_secs(1);
        self.voters.reset_stability(now);
    }

    /// Whether the first wait for the peers is over, because they were reached or the `settle` time has passed. Unlike
    /// `has_settled`, this does not wait for the first check results.
    pub fn is_past_settle(&self) -> bool {
        !self.settle.is_first()
    }

    /// Returns the quorum for `status`, or `None` if the rule is off.
    pub fn quorum(&self) -> Option<control::Quorum> {
        let votes = &self.votes;
        let quorum = || control::Quorum {
            has: self.reported_quorum.unwrap_or(votes.has_majority()),
            alive: votes.alive,
            electorate: votes.servers(),
        };
        self.config.quorum.then(quorum)
    }

    /// The names of the missing servers as a text, if none of them has ever joined.
    pub fn awaited(&self) -> Option<Box<str>> {
        self.votes.awaits_new_servers().then(|| self.votes.missing_text())
    }

    pub fn witnesses(&self) -> &Witnesses {
        &self.witnesses
    }

    /// A probe for each witness, which repeats at the interval `every` and whose results count from `since`. `key`
    /// makes the probe's key from the witness's index.
    pub fn witness_probes(
        &self,
        key: fn(usize) -> ProbeKey,
        since: Instant,
        every: Duration,
    ) -> Vec<WantedProbe> {
        let wanted = |(index, target): (usize, &Target)| {
            let (targets, healthy_peers) = (vec![target.clone()].into(), Vec::new().into());
            WantedProbe {
                key: key(index),
                since,
                targets,
                healthy_peers,
                request: None,
                needs_reply: false,
                every,
            }
        };
        self.config.witness.iter().enumerate().map(wanted).collect()
    }

    /// The input of `delivery`.
    pub fn world<'a>(
        &'a self,
        identity: &'a Identity,
        unix_now: u64,
        members: &'a [&'a Member],
        apps: &'a [AppDecision],
    ) -> World<'a> {
        World {
            node: &identity.node,
            cluster: &identity.cluster,
            unix_now,
            members,
            apps,
            may_act: self.may_act.clone(),
            acts_since: self.acts_since,
            repairs_from: self.repairs_from,
            minority_repairs: self.config.minority_repairs,
            is_half: self.votes.is_half(),
            // If the cluster has split into equal halves, the *later* one is that without the voter whose name sorts
            // first.
            is_later_half: self.votes.is_half() && self.votes.lowest_name_missing,
            peers_withdraw: self.config.on_no_quorum == OnNoQuorum::WithdrawSelf,
            is_past_settle: self.is_past_settle(),
            never_seen: self.votes.never_seen.as_deref(),
            witness: self.witnesses.answering().unwrap_or_default(),
        }
    }
}
