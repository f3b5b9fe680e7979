//! Decides who is in DNS. For each app, every pass makes these steps:
//!
//! 1. `facts` builds the list of servers from their tags and this node's probes. `announced` reads each `instance`, and
//!    `judgement` gives it a verdict. `untagged` keeps servers that announce no state.
//! 2. `standing` decides whether this server announces `up`. The agent calls it separately, with the result of step 3.
//!    Its parts are `demand`, `damping` and `own_report`.
//! 3. `site` judges how the whole site is, and `own_need` how much it needs this server. `missing_text` and `recall` are
//!    special cases.
//! 4. `choice` chooses the addresses with `server_choice` and `min_up`, and `publish` and `job_choice` repeat that for each
//!    job.
//!
//! Each special case is marked with the word "Case" and its name. `scripts/dev/mutants` has a mutation of that name.

mod announced;
pub mod backup;
mod best_rank;
pub(super) mod choice;
mod damping;
mod demand;
mod facts;
mod instance;
mod job_choice;
mod judgement;
mod min_up;
mod missing_text;
mod need;
mod outage;
mod own_need;
mod own_report;
pub mod position;
mod primary;
mod publish;
mod recall;
mod server_choice;
pub mod site;
pub mod standing;
pub mod steadiness;
pub mod tags;
mod untagged;
mod verdict;

use std::rc::Rc;

pub use facts::Probed;
pub use instance::{Fault, Instance, Probe, Untried};
pub use outage::OutageSigns;
pub use publish::{Job, Scope};
use site::{Need, SiteState};
pub use untagged::ROLLOUT_TIME;
pub use verdict::{Rank, Verdict};

use super::max_remove::RemovalHistory;
use super::voters::Voters;
use super::{Address, Addresses, AppPolicy, Config, Decision, Reason};
use crate::membership::{Member, Membership};
use crate::time::{Instant, earliest};

/// Everything that one pass knows about an app.
pub struct Ranking<'a> {
    pub now: Instant,
    /// This node's name.
    pub me: &'a str,
    /// When this node's process started.
    pub started: Instant,
    /// The app's name.
    pub name: &'a str,
    pub policy: &'a AppPolicy,
    pub config: &'a Config,
    pub membership: &'a Membership,
    pub voters: &'a Voters,
    /// Whether this node may change DNS at all, by the rules settle, self-check, quorum and witness.
    pub may_act: &'a Result<(), Reason>,
    /// This node has lost the quorum, and `withdraw_self` lets it remove its own addresses.
    pub may_withdraw: bool,
    pub has_majority: bool,
    /// `picored sync --force` is in effect.
    pub is_forced: bool,
    /// What any handler may have published.
    pub published: Option<Addresses>,
    /// The addresses that the app's first shared job has published.
    pub shared_set: Option<&'a [Address]>,
    /// `shared_set` and the addresses that this job only may have published. With `publish_max`, these keep their places.
    pub incumbents: Option<Addresses>,
    /// The last desired set.
    pub last: Option<Addresses>,
    /// The servers that the outside rule has removed.
    pub unreachable: Vec<Rc<str>>,
    /// Returns what this node's pings and probes have found about a server.
    pub probed: Box<dyn Fn(&Instance) -> Probed + 'a>,
    /// Whether a member is a picored that has neither this app nor a handler for it.
    pub lacks_app: fn(&Member, &str) -> bool,
}

/// What a node remembers about an app's other servers. [`standing::Standing`] is what it remembers about itself.
#[derive(Default)]
pub struct Memory {
    /// When the servers whose configuration no longer has the app leave DNS. See [`ROLLOUT_TIME`].
    drop_is_intended_at: Option<Instant>,
    /// The failed members that have been seen serving since their failure.
    seen_serving: Vec<Rc<str>>,
    /// The members in `seen_serving` that the site needs back. Each is published again if it answers a probe.
    pub recalled: Vec<Rc<str>>,
    /// The site was overloaded in the last pass.
    pub is_overloaded: bool,
    outage: outage::LastOutage,
    pub primary: Option<Rc<str>>,
    /// The max_remove rule's history for each handler.
    removals: Vec<(Box<str>, RemovalHistory)>,
}

/// The result of a pass for one app.
pub struct Ranked {
    pub servers: Vec<Instance>,
    /// How much the site needs this server. Its [`standing::Standing`] reads that, and may change its tags.
    pub need: Need,
    /// The site's state for reports.
    pub site: SiteState,
    /// The decisions of all jobs, combined.
    pub overall: Decision,
    /// The decisions that differ from `overall`, each with the name of its handler.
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

    /// Returns how much the site needs this server, and the site's state for reports. Also stores in `memory` what the
    /// choice must know about the site.
    fn judge_site(&self, servers: &[Instance], memory: &mut Memory) -> (Need, SiteState) {
        let site = self.site(servers);
        let state = site.state();

        memory.recalled = self.recalled(&site, memory);
        memory.outage = memory.outage.next(self.now, state);
        memory.is_overloaded = state == SiteState::Overloaded;
        (self.own_need(&site), self.reported_state(&site))
    }
}
