//! Collects what the quorum rule reads: the voters, and whether the apps of a missing node still answer.
//!
//! Besides the members, the servers that the configuration expects have a vote, even if they were never reached. So a node
//! that starts alone, with two others in `join`, has one vote of three.

use crate::agent::{Agent, OwnApp};
use crate::control::target_text;
use crate::delivery::inputs::tag::{self, Availability, Tag};
use crate::membership::{JoinEntry, Member, Membership, State};
use crate::safety::ranking::Probe;
use crate::safety::verify::{EndpointProbes, ProbeKey, Purpose};
use crate::safety::voters::{View, Voter};
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// Updates `rules.votes`.
    pub(super) fn count_votes(&mut self, now: Instant) {
        let me = &self.identity.node;
        let members = voters_of(&self.membership, me);
        // Each entry of `join` is a voter. It has the name of its member, or, if it was never reached, the text that
        // stands in the configuration.
        let name_of =
            |entry: JoinEntry<'_>| entry.member.map_or_else(|| target_text(entry.target).into(), Box::from);
        let entries = self.membership.join_entries().map(name_of);
        // The names in the setting `members` are voters too. But a node that the operator has removed with
        // `picored forget` has no vote, although the setting still lists it.
        let expected = self.rules.expected.iter().filter(|node| !self.membership.is_forgotten(now, node));
        let expected: Vec<Box<str>> = expected.cloned().chain(entries).collect();
        // While the self-check fails, the failures that this node sees may be its own fault. So restart the wait
        // after which a failed member loses its vote.
        if self.rules.self_check.check().is_err() {
            self.rules.voters.reset_stability(now);
        }
        let view = View {
            me,
            members: &members,
            expected: &expected,
            // Until the handlers have run once, the expected servers keep their votes even if they do not answer.
            first_run_done: !self.delivery.awaits_first_run(now),
            is_pool: self.rules.config.is_pool,
            has_acting_peer: self.has_acting_peer_in_pool(),
            is_published: &|node| self.delivery.jobs().any(|(_, job)| job.record().has_address_of(node)),
        };
        self.rules.votes = self.rules.voters.update(now, &view);
    }

    /// Whether another member of a pool offers to run a job. With `minority_delay` that proves no quorum.
    fn has_acting_peer_in_pool(&self) -> bool {
        if !self.rules.config.is_pool || self.rules.config.minority_delay.is_some() {
            return false;
        }
        let mut peers = self.membership.members().filter(|member| member.name != self.identity.node);
        peers.any(|peer| peer.state == State::Alive && peer.heard && offers_a_job(peer))
    }
}

/// The tag of a job has an app in its key. That of an event handler has none, and may need no quorum.
fn offers_a_job(member: &Member) -> bool {
    let jobs = member.tags().each(Name::Handler).filter(|(key, _)| tag::split_key(key).1.is_some());
    jobs.filter_map(|(_, value)| Tag::parse(value)).any(|job| job.state != Availability::Unable)
}

/// The combined result of probing all apps of the missing `node`. One answering app is enough, and the node counts as
/// failed only after all its apps were probed.
pub(super) fn probe_of_node(apps: &[OwnApp], probes: &EndpointProbes, node: &str) -> Probe {
    // A node has *moved* if it sends from a new address, and its app does not answer at the old one. Such a node fails
    // its own self-check and changes nothing in DNS. So it can count as failed, even if it serves at the new address.
    if apps.iter().any(|own| probes.has_moved(own.name(), &node.into())) {
        return Probe::Failed;
    }

    // `Answered` sorts before `Pending`, and that before `Failed`, so the minimum is the best result.
    apps.iter().filter_map(|own| probe_of_app(probes, own.name(), node)).min().unwrap_or(Probe::Failed)
}

/// The result of probing one app of the missing `node`, or `None` if it is not probed. The probe for the alerts asks the
/// same address, so its answer overrides an earlier failure.
fn probe_of_app(probes: &EndpointProbes, app: &str, node: &str) -> Option<Probe> {
    let key = |purpose| ProbeKey::node(app, &node.into(), purpose);
    let last = probes.last(&key(Purpose::Failed));
    let has_answered_since =
        last.is_some_and(|last| probes.answered_at(&key(Purpose::Alarm)) > Some(last.ended));

    let result = if has_answered_since { Probe::Answered } else { Probe::of(last) };
    probes.is_wanted(&key(Purpose::Failed)).then_some(result)
}

/// Describes every member for the count of the votes.
fn voters_of<'a>(membership: &'a Membership, me: &str) -> Vec<Voter<'a>> {
    // `heard` is false for a member that is only known from the state file.
    let is_alive = |member: &'_ Member| *member.name == *me || (member.state.is_running() && member.heard);
    // Sort for a binary search: this runs on every change, and hundreds of members may have failed.
    let mut by_address: Vec<&Member> = membership.members().filter(|member| is_alive(member)).collect();
    by_address.sort_by_key(|member| member.addr);
    // A failed member is *replaced* if a running member with another name has its gossip address, as after a rename.
    // This returns the new member's name, and the time since which it replaces the old one.
    let replaced_by = |old: &Member| {
        if old.state != State::Dead {
            return None;
        }
        let at = by_address.partition_point(|member| member.addr < old.addr);
        let new = by_address.get(at).filter(|member| member.addr == old.addr)?;
        // `new.since` starts anew with each suspicion of the new member. So a member that keeps being suspected,
        // because it never answers at that address, does not inherit the vote.
        Some((&new.name, old.since.max(new.since)))
    };
    let voter = |member: &'a Member| Voter {
        name: &member.name,
        alive: is_alive(member),
        suspect: member.state == State::Suspect,
        left: member.state == State::Left,
        since: member.since,
        replaced_by: replaced_by(member),
    };
    membership.members().map(voter).collect()
}
