//! The problems of the members for `status`: those that have failed, and what the running ones announce in their tags.

use core::time::Duration;

use crate::agent::old_copy;
use crate::agent::status::mismatch::{refuses, unreached};
use crate::agent::status::problem::Problem;
use crate::agent::status::view::View;
use crate::membership::{Knowledge, Member, PacketLoss, State};
use crate::safety::versions::{VersionState, release_of};
use crate::tags::{Name, to_text};
use crate::text::alike;
use crate::view;

impl<'a> View<'a> {
    /// Adds why this node may not act, the failed members, what the running ones announce, and the `join` entries that
    /// were not reached.
    pub(super) fn of_cluster(&'a self, problems: &mut Vec<Problem<'a>>) {
        problems.extend(self.facts.rules.may_act.as_ref().err().map(Problem::MayNotAct));
        let failed = self.facts.membership.members().filter(|member| member.state == State::Dead);
        for member in
            failed.filter(|member| self.facts.rules.config.retired.iter().all(|name| **name != *member.name))
        {
            problems.push(Problem::Failed {
                node: &member.name,
                age: self.now.since(member.since),
                new_address: view::new_address(member),
            });
        }
        for member in self.running_members() {
            self.of_machine(member, problems);
            self.of_site_versions(member, problems);
            // A new server that stays out of DNS until another server has reached its web port.
            if member.tags().has(Name::Newcomer) {
                problems.push(Problem::Newcomer { node: &member.name });
            }
            if let Some(cause) = member.tags().get(Name::Renewal) {
                problems.push(Problem::Renewal { node: &member.name, cause: to_text(cause) });
            }
            for (app, cause) in member.tags().each(Name::CopyFailure) {
                problems.push(Problem::CopyFailure { app, node: &member.name, cause: to_text(cause) });
            }
        }
        if self.facts.rules.is_past_settle() && !self.facts.membership.is_joined() {
            // Servers that answer but refuse this node are reported as a `Problem::Mismatch`.
            let unanswered = unreached(&self.facts.membership).filter(|entry| !refuses(entry));
            problems.push(Problem::NotJoined(unanswered.collect()));
        }
    }

    /// Adds the faults of the member's disk and network.
    fn of_machine(&self, member: &'a Member, problems: &mut Vec<Problem<'a>>) {
        let (node, port) = (&*member.name, member.addr.port());
        // If this node's own disk fails, `of_node` reports the whole error.
        let is_running_peer = member.state.is_running() && member.name != self.facts.identity.node;
        if is_running_peer && member.tags().has(Name::Disk) {
            problems.push(Problem::Disk { node });
        }
        if let PacketLoss::Heavy { only_peer } = self.packet_loss(member) {
            problems.push(Problem::PacketLoss { node, only_peer });
        }
        if member.link.is_udp_blocked() {
            problems.push(Problem::UdpBlocked { node, port });
        }
        // The member's tags are too long for gossip, and this node has not been able to fetch the rest of them by TCP.
        if member.heard && member.knowledge() == Knowledge::Partial {
            problems.push(Problem::StatesUnknown { node, port });
        }
    }

    /// Adds the sites of which the member has another version than the other servers.
    fn of_site_versions(&self, member: &'a Member, problems: &mut Vec<Problem<'a>>) {
        for (app, state) in member.tags().each(Name::Copy) {
            let state = VersionState::parse(state).unwrap_or_default();
            // `alarm` says how the version differs, if that is worth an alarm.
            if let Some(alarm) = state.alarm() {
                let advice = old_copy::advice(&self.facts.membership, state, release_of(member));
                problems.push(Problem::SiteVersion { app, node: &member.name, alarm, advice });
            }
        }
    }

    /// Adds the servers that refuse visitors, the failing DNS names, and the certificates that expire soon. Servers
    /// that share a certificate are listed as one problem.
    pub(super) fn of_web_servers(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut certificates = Vec::new();
        for member in self.running_members() {
            // This node's own door is reported with its handlers.
            if let Some(handler) = member.tags().get(Name::Door)
                && member.name != self.facts.identity.node
            {
                problems.push(Problem::DoorClosed { node: Some(&member.name), handler });
            }
            for (app, why) in member.tags().each(Name::FailingName) {
                problems.push(Problem::FailingName { app, node: &member.name, why: to_text(why) });
            }
            // Group the members by the app and the expiry time of its certificate, which is in Unix seconds.
            for (app, until) in member.tags().each(Name::Certificate) {
                alike::add(&mut certificates, &[app, " ", until].concat(), &member.name, app);
            }
        }
        for alike::Group { key, text: app, names: nodes } in certificates {
            // The key is `APP UNTIL`, as built above.
            let until: u64 = key[app.len() + 1..].parse().unwrap_or_default();
            let left = Duration::from_secs(until.saturating_sub(self.facts.wall.unix_secs(self.now)));
            problems.push(Problem::Certificate { app, nodes, left });
        }
    }
}
