//! Step 1 of the ranking: builds each server from its tags and from this node's *evidence*, which is what pings, probes and
//! observers have found. Nothing changes a server afterwards.

use core::net::IpAddr;

use super::instance::{Fault, Instance, Probe, Untried};
use super::position::Stage;
use super::tags::SelfReport;
use super::{Memory, Ranking};
use crate::check::AppState;
use crate::membership::{Absences, State};
use crate::safety::addresses::{Address, contains};
use crate::safety::copies::Version;
use crate::view;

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
        let mut announced = self.announced_servers(memory);
        let primary = self.only_writer();
        for server in &mut announced {
            server.is_only_writer = primary == Some(&*server.node);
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
