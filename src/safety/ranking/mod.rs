//! Decides who is in DNS. For each app, every pass makes these steps:
//!
//! 1. `facts` builds the list of servers from their tags and this node's probes. `instance` gives each its verdict.
//! 2. `../standing/` decides whether this server announces `up`. The agent calls it separately, with the result of step 3.
//! 3. `site` judges how the whole site is, and how much it needs this server.
//! 4. `choice` chooses the addresses with `min_up` and `publish_limit`, and `publish` repeats that for each job.
//!
//! Each special case is marked with the word "Case" and its name. Under that name, `scripts/dev/mutants` breaks the
//! case on purpose, to prove that a test notices.

pub(super) mod choice;
mod facts;
mod instance;
mod min_up;
mod need;
mod outage;
pub mod position;
mod primary;
mod publish;
pub mod publish_limit;
pub mod site;
pub mod steadiness;
pub mod tags;
mod verdict;

use core::net::IpAddr;
use std::rc::Rc;

use super::max_remove::RemovalHistory;
use super::voters::Voters;
use super::{Address, Addresses, AppPolicy, Config, Decision, Reason};
use crate::membership::{Member, Membership};
use crate::time::{Instant, earliest};
use site::{Need, SiteState};

pub use facts::{Probed, ROLLOUT_TIME};
pub use instance::{Fault, Instance, Probe, Untried};
pub use outage::OutageSigns;
pub use publish::{Job, Scope};
pub use verdict::{Rank, Verdict};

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
    /// Whether this node may change DNS at all, or else the reason why not, such as a missing quorum.
    pub may_act: &'a Result<(), Reason>,
    /// This node has lost the quorum, and `withdraw_self` lets it remove its own addresses.
    pub may_withdraw: bool,
    /// This node has lost the quorum, and repairs DNS as a minority.
    pub is_repairing: bool,
    /// More than half of the voters are alive.
    pub has_majority: bool,
    /// `picored sync --force` is in effect.
    pub is_forced: bool,
    /// All addresses that any of the app's handlers has published, or may have. It is `None` if that is unknown.
    pub published: Option<Addresses>,
    /// The addresses that the app's first shared job has published.
    pub shared_set: Option<&'a [Address]>,
    /// The addresses for which it is unknown whether that job has published them.
    pub doubtful: &'a [Address],
    /// `shared_set` and `doubtful`. If `publish_max` limits the set, these servers are preferred to equally good ones.
    pub incumbents: Option<Addresses>,
    /// The last desired set.
    pub last: Option<Addresses>,
    /// The servers that were removed because their observers cannot reach them.
    pub unreachable: Vec<Rc<str>>,
    /// That finding is from a single observer, whose own firewall may be at fault.
    pub has_one_observer: bool,
    /// The new servers, which count as unreachable until an observer has reached them.
    pub newcomers: Vec<Rc<str>>,
    /// The addresses that no observer reaches, although their servers answer at another one.
    pub broken_addresses: &'a [IpAddr],
    /// Returns what this node's pings and probes have found about a server.
    pub probed: Box<dyn Fn(&Instance) -> Probed + 'a>,
    /// Whether a member is a picored that has neither this app nor a handler for it.
    pub lacks_app: fn(&Member, &str) -> bool,
}

/// What a node remembers about an app's other servers. `Standing` is what it remembers about itself.
#[derive(Default)]
pub struct Memory {
    /// A server whose configuration no longer has the app stays in DNS at first, because a new file may be on its way
    /// to all servers. From this time on, the change counts as intended, and such servers leave. See [`ROLLOUT_TIME`].
    drop_is_intended_at: Option<Instant>,
    /// The failed members that have been seen serving since their failure.
    seen_serving: Vec<Rc<str>>,
    /// The members in `seen_serving` that the site needs back. Each is published again if it answers a probe.
    pub recalled: Vec<Rc<str>>,
    /// The site was overloaded in the last pass.
    pub is_overloaded: bool,
    /// Whether the site is down, or has just been.
    outage: outage::LastOutage,
    /// The app's primary as of the last pass, if it has one.
    pub primary: Option<Rc<str>>,
    /// For each handler, the recently published sets, by which the setting `max_remove` limits removals.
    removals: Vec<(Box<str>, RemovalHistory)>,
}

/// The result of a pass for one app.
pub struct Ranked {
    /// The app's instances, sorted by node.
    pub servers: Vec<Instance>,
    /// How much the site needs this server. Its `Standing` reads that, and may change its tags.
    pub need: Need,
    /// The site's state for reports.
    pub site: SiteState,
    /// The decisions of all jobs, combined.
    pub overall: Decision,
    /// The decisions that differ from `overall`, each with the name of its handler.
    pub differing: Vec<(Box<str>, Decision)>,
}

impl Ranking<'_> {
    /// Makes steps 1, 3 and 4 for the app: builds its servers, judges the site, and chooses the addresses for each job.
    pub fn decide(&self, jobs: &[Job<'_>], memory: &mut Memory) -> Ranked {
        let servers = self.servers(memory);
        let (need, site) = self.judge_site(&servers, memory);

        // Decide for each job and combine the decisions. A job's own decision is kept only if it differs from the
        // combined one.
        let mut differing = self.decide_jobs(&servers, jobs, memory);
        let mut overall = self.overall(&servers, memory, &differing);
        differing.retain(|(_, decision)| *decision != overall);
        // The decision must be made again when one of the timers in `memory` ends.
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
