//! Step 1 of the ranking: builds each server from its tags and from this node's *evidence*, which is what pings, probes and
//! observers have found. Nothing changes a server afterwards.
//!
//! Two kinds of published servers announce no state for the app, and must not leave DNS just for that. One has *dropped*
//! the app: its configuration file no longer has it, perhaps only because a new file is being rolled out. The other has
//! *long tags*, which are too long for gossip and are fetched separately, and these have not arrived yet.

use core::net::IpAddr;
use core::time::Duration;

use super::instance::{Fault, Instance, Probe, Untried};
use super::position::Stage;
use super::tags::SelfReport;
use super::{Memory, Ranking};
use crate::check::AppState;
use crate::membership::{Absences, Knowledge, Member, State};
use crate::safety::addresses::{Address, contains};
use crate::safety::copies::Version;
use crate::view;

/// How long a new configuration file may take to reach all servers.
pub const ROLLOUT_TIME: Duration = Duration::from_secs(600);

/// What this node's pings and probes have found about one server.
#[derive(Clone, Copy)]
pub struct Probed {
    /// The result of the verify rule's probe.
    pub result: Probe,
    /// The server's port has accepted the connection, but the HTTPS request got no reply.
    pub is_only_open: bool,
    /// The server has given the same 5xx status as the healthy servers.
    pub shares_error: bool,
    /// The server's page has lacked the check's text.
    pub lacks_text: bool,
    /// An earlier probe was answered, within the time for which a check's success counts.
    pub has_recent_success: bool,
    /// The deadtime rule has found the server silent.
    pub is_silent: bool,
    /// The server sends from a new address, and does not answer at the old one.
    pub has_moved: bool,
}

impl Ranking<'_> {
    /// The app's servers, sorted by name.
    pub(super) fn servers(&self, memory: &mut Memory) -> Vec<Instance> {
        let mut announced =
            Instance::all_with(self.name, self.membership.members(), &|member| self.dropped(member));
        self.time_drop(&announced, memory);
        if self.is_forced || memory.drop_is_intended_at.is_some_and(|at| at <= self.now) {
            announced.retain(|server| !server.has_dropped());
        }

        let writer = self.only_writer();
        for server in &mut announced {
            server.is_only_writer = writer == Some(&*server.node);
            // A new primary that has met no other server publishes itself. Only the other nodes wait, by the next case.
            if server.stage == Stage::New && *server.node == *self.me {
                server.stage = Stage::Ready;
            }
            // Case `unheard-primary`: until a primary knows that its data is the newest, it is neither added nor removed.
            if matches!(server.stage, Stage::New | Stage::Unheard) && server.app == AppState::Up {
                server.app = AppState::Unknown;
            }
        }

        let versions = announced.iter().map(|server| self.version_of(server));
        let newest = versions.fold(Version::default(), Version::newest);
        announced.into_iter().map(|server| self.with_evidence(server, newest, memory)).collect()
    }

    fn with_evidence(&self, mut announced: Instance, newest: Version, memory: &Memory) -> Instance {
        if self.needs_probe_for_tags(&announced) {
            announced.untried = Some(Untried::TagsMissing);
        }
        let probed = (self.probed)(&announced);
        let tagged = core::mem::take(&mut announced.addrs);
        let addrs = self.addresses_of(&announced, tagged, probed);
        let is_published = match &self.published {
            Some(set) => addrs.iter().any(|&addr| contains(set, addr)),
            None => announced.app == AppState::Up,
        };

        Instance {
            addrs,
            is_published,
            absences: self.absences_of(&announced),
            is_behind: newest != Version::default() && self.version_of(&announced).is_behind(newest),
            fault: self.fault_of(&announced, probed),
            probe: self.probe_of(&announced, probed, memory),
            // An error that all share keeps a server in DNS, but is no reason to bring one back.
            is_only_open: probed.is_only_open || (probed.shares_error && !is_published),
            report: SelfReport {
                lacks_text: announced.report.lacks_text || probed.lacks_text,
                ..announced.report
            },
            has_just_vanished: announced.member == State::Dead
                && self.now < announced.since + self.config.node_down_after,
            ..announced
        }
    }

    fn addresses_of(&self, server: &Instance, tagged: Vec<IpAddr>, probed: Probed) -> Vec<IpAddr> {
        let mut addrs = self.assumed_addresses(server).unwrap_or(tagged);
        // Case `old-address`: an answer at a server's other addresses does not keep one that it has left.
        if probed.has_moved {
            addrs.retain(|addr| Some(addr) != server.old_address.as_deref());
        }
        addrs
    }

    /// Whether `server` is published, but its long tags do not arrive. It is then probed like a server that cannot start
    /// its checks.
    fn needs_probe_for_tags(&self, server: &Instance) -> bool {
        self.policy.verify.is_some()
            && self.membership.member(&server.node).is_some_and(Member::has_overdue_tags)
            && self.assumed_addresses(server).is_some()
    }

    /// Case `missing-tags`: until a member's long tags have arrived, its published addresses stay its own.
    fn assumed_addresses(&self, server: &Instance) -> Option<Vec<IpAddr>> {
        if server.app != AppState::Unknown
            || self.membership.member(&server.node)?.knowledge() != Knowledge::Partial
        {
            return None;
        }
        published_for(&server.node, self.published.as_deref()?)
    }

    /// Case `backup-own-hold`: a node does not see its own absences. With `publish_max`, its start counts as its return. So
    /// a primary that is the runner after its own reboot waits for `hold_up` like any other.
    fn absences_of(&self, server: &Instance) -> Absences {
        let mut absences = server.absences;
        if self.policy.backup.is_some() && *server.node == *self.me {
            absences.returned = Some(self.started);
        }
        absences
    }

    fn fault_of(&self, server: &Instance, probed: Probed) -> Option<Fault> {
        if server.may_be_up() && probed.is_silent {
            return Some(Fault::Silent);
        }
        // Case `forced-reachable`: `picored app up` overrides the outside rule.
        let is_unreachable = self.unreachable.contains(&server.node) && server.is_up() && !server.forced;
        if is_unreachable { Some(Fault::Unreachable) } else { None }
    }

    fn probe_of(&self, server: &Instance, probed: Probed, memory: &Memory) -> Probe {
        // Case `busy-unchecked`: in an overload, a server without its picored also stays for 60 s after a success.
        if memory.is_overloaded && probed.has_recent_success {
            // An answer stays an answer, and a failed probe counts only as pending.
            return probed.result.min(Probe::Pending);
        }
        if self.policy.verify.is_some() {
            return probed.result;
        }
        // Case `dropped-unprobed`: without `verify`, a running server that has dropped the app counts as answering.
        if server.has_dropped() && server.member.is_running() { Probe::Answered } else { Probe::Failed }
    }

    fn version_of(&self, server: &Instance) -> Version {
        self.membership.member(&server.node).map(|member| Version::of(member, self.name)).unwrap_or_default()
    }

    /// Case `rollout`: a published server whose file lacks the app stays while it answers.
    ///
    /// A new file reaches the servers one at a time. Otherwise a site that leaves the file would shrink to the last server
    /// that has it, and a renamed one to the first.
    fn dropped(&self, member: &Member) -> Option<Instance> {
        if member.state == State::Left || !(self.lacks_app)(member, self.name) {
            return None;
        }
        Some(Instance::dropped_by(member, published_for(&member.name, self.shared_set?)?))
    }

    /// Case `rollout-ends`: starts or stops the timer after which the servers that have dropped the app leave DNS. It runs
    /// if the servers have separate files (no `nodes`), and more than twice as many still serve the app. The drop is then
    /// taken as intended once [`ROLLOUT_TIME`] has passed.
    fn time_drop(&self, servers: &[Instance], memory: &mut Memory) {
        let dropped = servers.iter().filter(|server| server.has_dropped()).count();
        let serving =
            servers.iter().filter(|server| server.may_be_up() && server.member.is_running()).count();

        if !self.config.has_nodes && dropped > 0 && 2 * dropped < serving {
            memory.drop_is_intended_at.get_or_insert(self.now + ROLLOUT_TIME);
        } else {
            memory.drop_is_intended_at = None;
        }
    }

    /// Case `private`: a private address is not published beside public ones, unless `publish` names it.
    pub(super) fn private_servers<'s>(
        &self,
        servers: &'s [Instance],
        published: &[Address],
    ) -> Vec<&'s Instance> {
        let present = servers.iter().filter(|server| server.member != State::Left);
        if !present.clone().any(|server| view::has_public(&server.addrs)) {
            return Vec::new();
        }

        let is_unintended = |server: &Instance| {
            let is_published = server.addrs.iter().any(|&addr| contains(published, addr));
            let member = self.membership.member(&server.node);
            member.is_some_and(|member| view::lacks_publish(member, self.name, is_published))
        };
        present.filter(|server| !view::has_public(&server.addrs) && is_unintended(server)).collect()
    }
}

/// The addresses that `set` has for `node`, or `None` if there are none.
fn published_for(node: &str, set: &[Address]) -> Option<Vec<IpAddr>> {
    let addrs =
        Vec::from_iter(set.iter().filter(|address| *address.node == *node).map(|address| address.addr));
    if addrs.is_empty() { None } else { Some(addrs) }
}
