//! The input of `delivery`: the cluster as the agent sees it, and the decisions of the safety rules.

use std::rc::Rc;

use super::config::Place;
use super::spare_count::Spares;
use crate::membership::Member;
use crate::safety::addresses::{self, Address, Addresses};
use crate::safety::ranking::Instance;
use crate::safety::ranking::site::{Need, SiteState};
use crate::safety::ranking::tags::HeldOut;
use crate::safety::{Decision, Reason};
use crate::text::alike;
use crate::time::Instant;

/// The cluster as this node sees it in one pass.
pub struct World<'a> {
    /// This node's name.
    pub node: &'a str,
    /// The cluster's name.
    pub cluster: &'a str,
    /// The date in seconds since 1970, or 0 if it is unknown.
    pub unix_now: u64,
    /// All members, including this node, sorted by name.
    pub members: &'a [&'a Member],
    pub apps: &'a [AppDecision],
    /// Whether the safety rules let this node change anything. The error names the rule that forbids it: the node has
    /// just started (`settle`), fails its self-check, reaches too few witnesses, or lacks a quorum.
    pub may_act: Result<(), Reason>,
    /// When this node last got the right to act, after it was off, faulty or without quorum.
    pub acts_since: Option<Instant>,
    /// Set if only a quorum is missing, and a witness answers: from when the Minority rule may make a step.
    pub repairs_from: Option<Instant>,
    /// `minority_delay` is `auto`, which turns that rule on.
    pub minority_repairs: bool,
    /// Exactly half of the voters are alive.
    pub is_half: bool,
    /// Exactly half of the voters are alive, and the voter whose name sorts first is not among them. This tells the two
    /// halves of a split apart. The *later* half, the one without that voter, repeats its runs less often.
    pub is_later_half: bool,
    /// `"on_no_quorum": "withdraw_self"` is set, so a failed member may have removed its own addresses.
    pub peers_withdraw: bool,
    /// This node has reached its peers since its start, or has waited for the time of the setting `settle`. Until then
    /// the member list may be out of date.
    pub is_past_settle: bool,
    /// A voter that was never seen alive.
    pub never_seen: Option<&'a str>,
    /// How many witnesses answer, such as `2/3`; empty without witnesses.
    pub witness: &'a str,
}

/// One app of this node's configuration. The agent computes it anew in each pass.
#[derive(Clone, Debug, Default)]
pub struct AppDecision {
    pub name: Box<str>,
    /// The app's instances, sorted by node.
    pub instances: Vec<Instance>,
    /// The current state of the site, for reports. The safety rules use `need` instead, which changes more slowly.
    pub site: SiteState,
    /// How much the site needs this server.
    pub need: Need,
    /// The servers that a hold keeps out of DNS after their node was away. Only reports read this.
    pub holds: Box<[(Rc<str>, HeldOut)]>,
    /// Set while this node's own checks of the app have no result. No job of the app runs here until they do.
    pub awaits_checks: bool,
    /// A running member whose configuration should have this app, but lacks it.
    pub other_file: Option<Rc<str>>,
    /// Whether any handler publishes the app.
    pub has_jobs: bool,
    /// The decisions that differ from `overall`, by handler. They can differ because a decision depends on what the
    /// handler has published so far.
    pub differing: Box<[(Box<str>, Decision)]>,
    /// All handlers' decisions together, for `status` and the log.
    pub overall: Decision,
    /// The addresses that the app's handlers may have published, if that is known.
    pub published: Option<Addresses>,
    /// This node's name, and the explanation of its check result. The explanations of other nodes are not known.
    pub why: Option<(Rc<str>, Box<str>)>,
    /// The probes of failed members' public addresses, with their times. A run waits until they are fresh.
    pub verified: Vec<Verified>,
    /// Why this node's instance is down or in maintenance.
    pub cause: Option<String>,
    /// For each failed member that was probed: whether its public endpoint has answered the last probe.
    pub endpoint_answers: Vec<(Rc<str>, bool)>,
    /// Whether `publish_max` is set, so that healthy servers may be kept out of DNS.
    pub has_spares: bool,
    /// The site's spare capacity. It is only set for a large group.
    pub spares: Option<Spares>,
    /// The app's primary server. There is only one if `publish_max` is 1.
    pub primary: Option<Rc<str>>,
    pub has_read_only_standby: bool,
    /// Whether `copy` is set, so that the standbys announce the age of their data.
    pub has_copy_ages: bool,
    /// When the primary was last seen to take writes, in Unix seconds.
    pub writes_until: u64,
    /// The addresses that can take this server's visitors while its door should be closed. If there are none, this
    /// server must not refuse visitors.
    pub substitutes: Box<[Address]>,
    /// The app's ports on this node, which another app's `fence` handler must leave open. It is empty if the app is
    /// down here because it answers with errors.
    pub serving_ports: Box<[u16]>,
}

/// The last probe of a failed member's public endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    pub node: Rc<str>,
    /// When the probe began and ended; `None` if none has ended yet.
    pub last: Option<(Instant, Instant)>,
    pub answered: bool,
    /// When this machine last tried a newer probe and could not even send it. That says nothing about the member, so it
    /// stays published, and no run waits for the probe.
    pub unsendable_at: Option<Instant>,
}

impl<'a> World<'a> {
    /// Whether the safety rules let this node run a handler with this `where`. A handler with `"quorum": "off"`
    /// (`Place::OnePerSide`) needs no quorum.
    pub fn allows(&self, place: Place) -> Result<(), &Reason> {
        match &self.may_act {
            Err(reason) if place == Place::OnePerSide && reason.is_from_quorum_rule() => Ok(()),
            may_act => may_act.as_ref().copied(),
        }
    }

    pub fn others(&self) -> impl Iterator<Item = &'a Member> {
        self.members.iter().copied().filter(|member| *member.name != *self.node)
    }

    pub fn member(&self, node: &str) -> Option<&'a Member> {
        Some(self.members[self.members.binary_search_by(|member| (*member.name).cmp(node)).ok()?])
    }

    pub fn is_running(&self, node: &str) -> bool {
        self.member(node).is_some_and(|member| member.state.is_running())
    }

    pub fn lacks_quorum(&self) -> bool {
        self.may_act.as_ref().is_err_and(Reason::is_no_quorum)
    }

    /// Whether there are too many apps to report on each by itself.
    pub fn has_many_apps(&self) -> bool {
        self.apps.len() > alike::LISTED_MAX
    }

    pub fn app(&self, name: &str) -> Option<&'a AppDecision> {
        self.apps.iter().find(|app| *app.name == *name)
    }
}

impl AppDecision {
    /// The safety rules' decision for one of the app's handlers.
    pub fn decision_for(&self, handler: &str) -> &Decision {
        let found = self.differing.iter().find(|(name, _)| **name == *handler);
        found.map_or(&self.overall, |(_, decision)| decision)
    }

    pub fn instance(&self, node: &str) -> Option<&Instance> {
        self.instances.get(self.instances.binary_search_by(|it| (*it.node).cmp(node)).ok()?)
    }

    /// The addresses of the instances that match `filter`.
    pub fn addresses(&self, filter: &dyn Fn(&Instance) -> bool) -> Vec<Address> {
        let matching = self.instances.iter().filter(|instance| filter(instance));
        addresses::sorted(matching.flat_map(Instance::addresses).collect())
    }
}

/// The cause of a failed member of which nothing answers.
pub const NOT_REACHABLE: &str = "not reachable";
/// The cause of a failed member whose app still answers at its public address.
pub const ONLY_PICORED_FAILED: &str = "its picored does not answer";

/// Describes a failed member.
pub fn why_failed(apps: &[AppDecision], node: &str) -> &'static str {
    let serves =
        |app: &AppDecision| app.endpoint_answers.iter().any(|(name, answers)| *answers && **name == *node);
    if apps.iter().any(serves) { ONLY_PICORED_FAILED } else { NOT_REACHABLE }
}
