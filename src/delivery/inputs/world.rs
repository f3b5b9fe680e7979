//! The input of `delivery`: the cluster as the agent sees it, and the decisions of the safety rules.

use std::rc::Rc;

use super::config::Place;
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
    pub node: &'a str,
    pub cluster: &'a str,
    /// The date in seconds since 1970, or 0 if it is unknown.
    pub unix_now: u64,
    /// All members, including this node.
    pub members: &'a [&'a Member],
    pub apps: &'a [AppDecision],
    /// The result of the node rules: settle, self-check, witness and quorum.
    pub may_act: Result<(), Reason>,
    /// When this node last got the right to act, after it was off, faulty or without quorum.
    pub acts_since: Option<Instant>,
    /// Exactly half of the voters are alive.
    pub is_half: bool,
    /// Exactly half of the voters are alive, and the voter whose name sorts first is in the other half. This breaks the tie
    /// between two halves: the later one repeats its runs less often.
    pub is_later_half: bool,
    /// `"on_no_quorum": "withdraw_self"` is set, so a failed member may have removed its own addresses.
    pub peers_withdraw: bool,
    /// The peers were reached since the start, or `settle` is over. Until then the members may be out of date.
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
    pub instances: Vec<Instance>,
    /// The state of the site, for reports. The safety rules use the damped state in `need`.
    pub site: SiteState,
    /// How much the site needs this server.
    pub need: Need,
    /// The servers that wait after an absence of their node. Only reports read this.
    pub holds: Vec<(Rc<str>, HeldOut)>,
    /// Set while this node's own checks of the app have no result. No job of the app runs here until they do.
    pub awaits_checks: bool,
    /// A running member whose configuration should have this app, but lacks it.
    pub other_file: Option<Rc<str>>,
    /// Whether any handler publishes the app.
    pub has_jobs: bool,
    /// The decisions that differ from `overall`, by handler. Each handler has its own record, and so its own decision.
    pub differing: Vec<(Box<str>, Decision)>,
    /// All handlers' decisions together, for `status` and the log.
    pub overall: Decision,
    /// The addresses that the app's handlers may have published, if that is known.
    pub published: Option<Addresses>,
    /// The explanation of a node's check result. It is only known for this node.
    pub why: Option<(Rc<str>, Box<str>)>,
    /// The probes of failed members' public addresses, with their times. A run waits until they are fresh.
    pub verified: Vec<Verified>,
    /// Why this node's instance is down or in maintenance.
    pub cause: Option<String>,
    /// Whether the public endpoints of failed members have answered their last probe.
    pub sites: Vec<(Rc<str>, bool)>,
    /// Whether `publish_max` is set, so that healthy servers may be kept out of DNS.
    pub has_backups: bool,
    /// The app's primary server. There is only one if `publish_max` is 1.
    pub primary: Option<Rc<str>>,
    pub has_read_only_standby: bool,
    /// Whether `copy` is set, so that the standbys announce the age of their data.
    pub has_copy_ages: bool,
    /// The addresses that can take this server's visitors, by the fence rule. If there are none, this server must not
    /// refuse visitors.
    pub substitutes: Vec<Address>,
    /// The app's ports on this node. It is empty if the app is down here because it answers with errors.
    pub serving_ports: Vec<u16>,
}

/// The last probe of a failed member's public endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    pub node: Rc<str>,
    /// When the probe began and ended; `None` if none has ended yet.
    pub last: Option<(Instant, Instant)>,
    pub answered: bool,
    /// When a later probe began that this machine could not send. Such a member stays published and delays no run.
    pub unsendable_at: Option<Instant>,
}

impl<'a> World<'a> {
    /// Whether the node rules allow a handler with this `where` to run. Alerts need no quorum.
    pub fn allows(&self, place: Place) -> Result<(), &Reason> {
        match &self.may_act {
            Err(reason) if place == Place::OnePerSide && reason.is_quorum() => Ok(()),
            may_act => may_act.as_ref().copied(),
        }
    }

    pub fn others(&self) -> impl Iterator<Item = &'a Member> {
        self.members.iter().copied().filter(|member| *member.name != *self.node)
    }

    pub fn member(&self, node: &str) -> Option<&'a Member> {
        self.members.iter().copied().find(|member| *member.name == *node)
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

pub const NOT_REACHABLE: &str = "not reachable";
pub const ONLY_PICORED_FAILED: &str = "its picored does not answer";

/// Describes a failed member.
pub fn why_failed(apps: &[AppDecision], node: &str) -> &'static str {
    let serves = |app: &AppDecision| app.sites.iter().any(|(name, answers)| *answers && **name == *node);
    if apps.iter().any(serves) { ONLY_PICORED_FAILED } else { NOT_REACHABLE }
}
