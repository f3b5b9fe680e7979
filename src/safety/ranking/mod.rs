//! Decides who is in DNS. `README.md` beside this file has the overview.
//!
//! Each special case is marked with the word "Case" and its name. `scripts/dev/mutants` has a mutation of that name.

pub mod backup;
pub(super) mod choice;
mod facts;
mod instance;
mod outage;
pub mod position;
mod primary;
mod publish;
pub mod site;
pub mod standing;
pub mod steadiness;
pub mod tags;
mod verdict;

use std::rc::Rc;

pub use facts::{Probed, ROLLOUT_TIME};
pub use instance::{Fault, Instance, Probe, Untried};
pub use outage::OutageSigns;
pub use publish::{Job, Scope};
use site::{Need, SiteState};
pub use verdict::{Rank, Verdict};

use super::max_remove::History;
use super::voters::Voters;
use super::{Address, Addresses, AppPolicy, Config, Decision, Reason};
use crate::membership::{Member, Membership};
use crate::time::{Instant, earliest};

/// Everything that one pass knows about an app.
pub struct Ranking<'a> {
    pub now: Instant,
    /// This node, and when its process has started.
    pub me: &'a str,
    pub started: Instant,
    pub name: &'a str,
    pub policy: &'a AppPolicy,
    pub config: &'a Config,
    pub membership: &'a Membership,
    pub voters: &'a Voters,
    /// The result of the node rules.
    pub may_act: &'a Result<(), Reason>,
    /// `withdraw_self` applies now.
    pub may_withdraw: bool,
    pub has_majority: bool,
    /// `picored sync --force` is in effect.
    pub is_forced: bool,
    /// What any handler may have published.
    pub published: Option<Addresses>,
    /// What the app's first shared job has published, and what it may have.
    pub shared_set: Option<&'a [Address]>,
    pub incumbents: Option<Addresses>,
    /// The last desired set.
    pub last: Option<Addresses>,
    /// The servers that the outside rule has removed.
    pub unreachable: Vec<Rc<str>>,
    pub probed: Box<dyn Fn(&Instance) -> Probed + 'a>,
    /// Whether a member is a picored that has neither this app nor a handler for it.
    pub lacks_app: fn(&Member, &str) -> bool,
}

/// What a node remembers about an app's other servers. [`standing::Standing`] is what it remembers about itself.
#[derive(Default)]
pub struct Memory {
    drop_is_intended_at: Option<Instant>,
    /// The failed members that have been seen serving since their failure.
    seen_serving: Vec<Rc<str>>,
    /// Those of them that an answer would publish again.
    pub recalled: Vec<Rc<str>>,
    /// The site was overloaded in the last pass.
    pub is_overloaded: bool,
    outage: outage::LastOutage,
    pub primary: Option<Rc<str>>,
    /// For max_remove, by handler.
    removals: Vec<(Box<str>, History)>,
}

/// The result of a pass for one app.
pub struct Ranked {
    pub servers: Vec<Instance>,
    /// How much the site needs this server. Its [`standing::Standing`] reads that, and may change its tags.
    pub need: Need,
    /// The site's state for reports.
    pub site: SiteState,
    /// All jobs' decisions together, and by handler those that differ from that.
    pub overall: Decision,
    pub differing: Vec<(Box<str>, Decision)>,
}

impl Ranking<'_> {
    pub fn decide(&self, jobs: &[Job<'_>], memory: &mut Memory) -> Ranked {
        let servers = self.servers(memory);
        let (need, site) = self.judge_site(&servers, memory);

        let mut differing = self.decide_jobs(&servers, jobs, memory);
        let mut overall = self.overall(&servers, memory, &differing);
        differing.retain(|(_, decision)| *decision != overall);
        differing.shrink_to_fit();
        let drop_at = memory.drop_is_intended_at.filter(|at| *at > self.now);
        overall.until = earliest([overall.until, drop_at, memory.outage.deadline()]);
        memory.primary = self.primary(&servers, &overall, memory);

        Ranked { need, site, servers, overall, differing }
    }

    /// Returns the need for this server and the state for reports, and notes what the choice must know of the site.
    fn judge_site(&self, servers: &[Instance], memory: &mut Memory) -> (Need, SiteState) {
        let site = self.site(servers);
        let state = site.state();

        memory.recalled = self.recalled(&site, memory);
        memory.outage = memory.outage.next(self.now, state);
        memory.is_overloaded = state == SiteState::Overloaded;
        (self.own_need(&site), self.reported_state(&site))
    }
}
