//! Step 1 of the ranking: builds each server from its tags and from this node's *evidence*, which is what pings, probes
//! and observers have found. The later steps only read the result.

use core::net::IpAddr;
use core::time::Duration;

use super::instance::{Fault, Instance, Probe, Untried};
use super::position::Stage;
use super::tags::SelfReport;
use super::{Memory, Ranking};
use crate::check::AppState;
use crate::check::attempt::Unexpected;
use crate::membership::{Absences, Knowledge, Member, State};
use crate::safety::Verify;
use crate::safety::addresses::{Address, contains};
use crate::safety::versions::Version;
use crate::view;

/// What this node's pings and probes have found about one server.
#[derive(Clone, Copy)]
pub struct Probed {
    /// Whether the app has answered the verify rule's request at the server's public address.
    pub result: Probe,
    /// The server's port has accepted the connection, but the HTTPS request got no reply.
    pub is_only_open: bool,
    /// The server has given the same 5xx status as the healthy servers.
    pub shares_error: bool,
    /// How the server's answer has differed from the expected one.
    pub unexpected: Option<Unexpected>,
    /// An earlier probe was answered, within the time for which a check's success counts (60 s by default).
    pub has_recent_success: bool,
    /// The deadtime rule has found the server silent.
    pub is_silent: bool,
    /// The server sends from a new address, and does not answer at the old one.
    pub has_moved: bool,
}

impl Ranking<'_> {
    /// The app's servers, sorted by name.
    pub(super) fn servers(&self, memory: &mut Memory) -> Vec<Instance> {
        let mut announced = self.announced_servers(memory);
        // The primary, if the app has read-only standbys.
        let primary = self.only_writer();
        let doubts_last_words =
            self.probes_page() && (self.is_repairing || !announced.iter().any(Instance::is_up));
        for server in &mut announced {
            // Case `stale-down`: while no server is up, a failed member that last said `down` may be the one that has
            // recovered. A minority cannot hear of a recovery either. So the member is probed before it leaves DNS.
            let has_said_down =
                server.member == State::Dead && server.app == AppState::Down && !server.forced;
            if doubts_last_words && has_said_down && self.has_in_dns(server) {
                server.app = AppState::Unknown;
            }
            server.is_only_writer = primary == Some(&*server.node);
            // A `New` primary has no saved state and has met no other server yet. It takes itself for ready, and so
            // publishes itself. The other nodes still see it as `New`, and the next case applies to them.
            if server.stage == Stage::New && *server.node == *self.me {
                server.stage = Stage::Ready;
            }
            // Case `unheard-primary`: a primary that has not heard from its standbys does not know whether its data is
            // the newest. Its state counts as unknown, so that it is neither added nor removed.
            if matches!(server.stage, Stage::New | Stage::Unheard) && server.app == AppState::Up {
                server.app = AppState::Unknown;
            }
        }

        let versions = announced.iter().map(|server| self.version_of(server));
        let newest = versions.fold(Version::default(), Version::newest);
        announced.into_iter().map(|server| self.with_evidence(server, newest, memory)).collect()
    }

    /// Adds this node's evidence to what a server has announced. `newest` is the newest version of the site on any
    /// server.
    fn with_evidence(&self, mut announced: Instance, newest: Version, memory: &Memory) -> Instance {
        if self.needs_probe_for_tags(&announced) {
            // Its tags are too long for gossip and do not arrive, so only a probe can tell whether it serves.
            announced.untried = Some(Untried::TagsMissing);
        }
        announced.is_in_doubt = announced.is_in(self.doubtful);
        announced.has_just_returned =
            announced.absences.returned.is_some_and(|at| self.now < at + self.policy.hold_up);
        let probed = (self.probed)(&announced);
        let tagged = core::mem::take(&mut announced.addrs).into_vec();
        let addrs = self.addresses_of(&announced, tagged, probed);
        let is_published = match &self.published {
            Some(set) => addrs.iter().any(|&addr| contains(set, addr)),
            // The published set is unknown, so assume that it has every server that says `up`.
            None => announced.app == AppState::Up,
        };

        Instance {
            addrs: addrs.into(),
            is_published,
            absences: self.absences_of(&announced),
            is_behind: newest != Version::default() && self.version_of(&announced).is_behind(newest),
            fault: self.fault_of(&announced, probed),
            probe: self.probe_of(&announced, probed, memory),
            // `is_only_open` marks an answer that keeps a server in DNS, but does not bring it back. For a server that
            // is out of DNS, a 5xx status that the healthy servers give too is such an answer.
            is_only_open: probed.is_only_open || (probed.shares_error && !is_published),
            report: SelfReport {
                unexpected: announced.report.unexpected.or(self.unexpected_by(probed)),
                ..announced.report
            },
            has_just_vanished: announced.member == State::Dead
                && self.now < announced.since + self.config.node_down_after,
            ..announced
        }
    }

    /// What a probe says about a server's usual answer. Many sites give remote clients another status than local ones, so
    /// that counts only while this node's own answer is unexpected too.
    fn unexpected_by(&self, probed: Probed) -> Option<Unexpected> {
        probed.unexpected.filter(|answer| {
            let own = self.membership.member(self.me).map(|me| SelfReport::read(me, self.name));
            *answer == Unexpected::Text || own.is_some_and(|own| own.unexpected.is_some())
        })
    }

    /// The server's addresses. These are the `tagged` ones, or the published ones while its tags have not all arrived.
    fn addresses_of(&self, server: &Instance, tagged: Vec<IpAddr>, probed: Probed) -> Vec<IpAddr> {
        let mut addrs = self.assumed_addresses(server).unwrap_or(tagged);
        // Case `old-address`: an address that the server has left is dropped, even if the server answers at its other
        // addresses.
        if probed.has_moved {
            addrs.retain(|addr| Some(addr) != server.old_address.as_deref());
        }
        addrs
    }

    /// Case `backup-own-hold`: when the server was last away. A node cannot see its own absences, so with `publish_max`
    /// it takes its own start for a return. Otherwise a primary that is the runner after its own reboot would publish
    /// itself without waiting for `hold_up`.
    fn absences_of(&self, server: &Instance) -> Absences {
        let mut absences = server.absences;
        if self.policy.publish_limit.is_some() && *server.node == *self.me {
            absences.returned = Some(self.started);
        }
        absences
    }

    /// What the deadtime rule (silent) or the outside rule (unreachable) has found wrong with the server.
    fn fault_of(&self, server: &Instance, probed: Probed) -> Option<Fault> {
        if server.may_be_up() && probed.is_silent {
            return Some(Fault::Silent);
        }
        // Case `forced-reachable`: `picored app up` overrides the outside rule.
        let is_listed = self.unreachable.contains(&server.node) || self.newcomers.contains(&server.node);
        let is_unreachable = is_listed && server.is_up() && !server.forced;
        if is_unreachable { Some(Fault::Unreachable) } else { None }
    }

    /// The probe result that counts for the server. It matters only while the server's own picored supplies no check
    /// results.
    fn probe_of(&self, server: &Instance, probed: Probed, memory: &Memory) -> Probe {
        // Case `busy-unchecked`: in an overload, a server without its picored also stays for 60 s after a success.
        if memory.is_overloaded && probed.has_recent_success {
            // An answer stays an answer, and a failed probe counts only as pending.
            return probed.result.min(Probe::Pending);
        }
        if self.policy.verify.is_some() {
            return probed.result;
        }
        // Case `unprobed`: without `verify`, nothing is probed. A running server then counts as answering if its
        // configuration no longer has the app, and as undecided while it is up or its first check has not ended.
        if server.has_dropped() && server.member.is_running() {
            Probe::Answered
        } else if server.is_up() || (server.awaits_check() && !server.fails_to_start()) {
            Probe::Pending
        } else {
            Probe::Failed
        }
    }

    /// Whether a probe asks for a page. A port that is merely open may belong to somebody else by now.
    pub(super) fn probes_page(&self) -> bool {
        matches!(self.policy.verify.as_deref(), Some(Verify::Http { .. }))
    }

    fn version_of(&self, server: &Instance) -> Version {
        self.membership.member(&server.node).map(|member| Version::of(member, self.name)).unwrap_or_default()
    }

    /// Case `private`: returns the servers that are left out because they have only private addresses, while others
    /// have public ones. A server is not left out if its `publish` setting names the address.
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

/// How long a new configuration file may take to reach all servers.
pub const ROLLOUT_TIME: Duration = Duration::from_mins(10);

/// Keeps a published server in DNS although it announces no state for the app. That happens for two reasons:
///
/// - It has *dropped* the app: its configuration file no longer has it, perhaps only because a new file is being rolled
///   out.
/// - Its tags are too long for gossip and are fetched separately, and these *long tags* have not arrived yet.
///
/// This is part of building the list of servers.
impl Ranking<'_> {
    /// The servers that announce the app, and those that have dropped it but stay for now.
    pub(super) fn announced_servers(&self, memory: &mut Memory) -> Vec<Instance> {
        let mut announced =
            Instance::all_with(self.name, self.membership.members(), &|member| self.dropped(member));
        self.time_drop(&announced, memory);
        // Those that have dropped the app go once the timer has ended, or with `picored sync --force`.
        if self.is_forced || memory.drop_is_intended_at.is_some_and(|at| at <= self.now) {
            announced.retain(|server| !server.has_dropped());
        }
        announced
    }

    /// Case `rollout`: returns an instance for `member` if it has dropped the app but is still published. It then stays
    /// in DNS while it answers.
    ///
    /// The reason is that a new configuration file reaches the servers one at a time. Suppose that it no longer has a
    /// site, or has it under another name. Without this rule, the servers would leave DNS one by one, and the last with
    /// the old file would get all visitors.
    fn dropped(&self, member: &Member) -> Option<Instance> {
        if member.state == State::Left || !(self.lacks_app)(member, self.name) {
            return None;
        }
        // `shared_set` is what the app's first shared job has published.
        Some(Instance::dropped_by(member, published_for(&member.name, self.shared_set?)?))
    }

    /// Case `rollout-ends`: starts or stops the timer after which the servers that have dropped the app leave DNS. The
    /// drop counts as intended once the timer has run for [`ROLLOUT_TIME`].
    ///
    /// It runs only under two conditions. The configuration has no `nodes` setting, so each server may have a file of
    /// its own. And the servers that still serve the app are more than twice as many as those that have dropped it.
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

    /// Whether `server` is published, but its long tags do not arrive. It is then probed like a server that cannot start
    /// its checks.
    pub(super) fn needs_probe_for_tags(&self, server: &Instance) -> bool {
        self.policy.verify.is_some()
            && self.assumed_addresses(server).is_some()
            && self.membership.member(&server.node).is_some_and(Member::has_overdue_tags)
    }

    /// Case `missing-tags`: the addresses to assume for a server whose long tags have not arrived, so that its state is
    /// unknown. They are those under which it is published. Returns `None` for any other server.
    pub(super) fn assumed_addresses(&self, server: &Instance) -> Option<Vec<IpAddr>> {
        if server.app != AppState::Unknown
            || self.membership.member(&server.node)?.knowledge() != Knowledge::Partial
        {
            return None;
        }
        published_for(&server.node, self.published.as_deref()?)
    }
}

/// The addresses that `set` has for `node`, or `None` if there are none.
fn published_for(node: &str, set: &[Address]) -> Option<Vec<IpAddr>> {
    let addrs =
        Vec::from_iter(set.iter().filter(|address| *address.node == *node).map(|address| address.addr));
    if addrs.is_empty() { None } else { Some(addrs) }
}
