//! Applies the four safety rules that decide whether this node may *act*, that is, change what is published.
//!
//! *Settle* waits after a start for the peers and for the first check results. The *self-check* fails while this node may
//! itself be at fault, as after a stall or while its peers cannot reach it. *Quorum* demands more than half of the voters.
//! Exactly half is enough if the other half's apps do not answer and, by the *witness* rule, this node's own network works.
//!
//! A node without a quorum may still *withdraw* its own addresses, if the setting `on_no_quorum` says so.

use core::time::Duration;

use super::witness::WitnessChange;
use crate::agent::decisions::rule_state::WITNESS_EVERY_IDLE;
use crate::agent::logging::event_text;
use crate::agent::{Agent, OwnApp};
use crate::control::target_text;
use crate::delivery::EventKind;
use crate::membership::{self, JoinEntry, Member, Membership, State};
use crate::safety::quorum::{ProbeResults, may_withdraw};
use crate::safety::ranking::Probe;
use crate::safety::verify::{EndpointProbes, ProbeKey, Purpose};
use crate::safety::voters::{View, Voter};
use crate::safety::{OnNoQuorum, Reason};
use crate::time::Instant;

/// How long a witness's answer counts.
const WITNESS_AGE_MAX: Duration = Duration::from_secs(30);

impl Agent {
    /// Updates `may_act` and `may_withdraw`, and logs changes.
    pub(crate) fn apply_node_rules(&mut self, now: Instant) {
        self.update_self_check(now);
        self.count_votes(now);

        // A seed node has no `join` targets, so it counts as joined before it knows any peer.
        let joined = self.membership.is_joined() && self.membership.knows_somebody();
        let has_majority = !self.rules.config.quorum || self.rules.votes.has_majority();
        self.rules.settle.update(now, joined, has_majority);
        let quorum = self.check_quorum(now).and_then(|()| self.check_reached());

        // At first the whole node waits for a check result of each app. That ends when it has settled or the deadline has
        // passed. From then on, an app without a result blocks only its own jobs.
        self.rules.awaits_checks &= !self.rules.has_settled && now < self.rules.checks_deadline();
        let unchecked_app = self.apps.iter().find(|own| own.awaits_checks() && self.rules.awaits_checks);
        let settled = self.rules.settle.check(unchecked_app.map(|own| own.name()));
        let has_just_settled = settled.is_ok() && !self.rules.has_settled;
        self.rules.has_settled |= has_just_settled;

        let fitness = settled.and_then(|()| self.rules.self_check.check());
        let withdraws = self.rules.config.on_no_quorum == OnNoQuorum::WithdrawSelf;
        self.rules.may_withdraw = fitness.is_ok() && withdraws && may_withdraw(&quorum, &self.rules.votes);
        self.report_quorum(now, &quorum);
        self.report_witnesses(now);

        let may_act = fitness.and(quorum);
        match (&self.rules.may_act, &may_act) {
            // Suspicions are brief and have their own events.
            (Err(Reason::Suspecting { .. }), Ok(())) if !has_just_settled => {}
            (Err(_), Ok(())) => self.emit(event_text::may_act(now, joined, has_just_settled)),
            (before, Err(reason)) if self.should_report(before, reason, has_just_settled) => {
                self.emit(event_text::may_not_act(now, reason));
            }
            _ => {}
        }

        self.rules.acts_since = match &may_act {
            Ok(()) => self.rules.acts_since.or(Some(now)),
            Err(reason) if reason.is_no_quorum() || self.rules.self_check.check().is_err() => None,
            Err(_) => self.rules.acts_since,
        };
        if self.rules.may_act.is_ok() && may_act.is_err() {
            self.membership.await_ping();
        }
        self.rules.may_act = may_act;
        self.rules.awaits_ping = self.membership.awaits_ping();
    }

    /// Keeps a node that has lost the right to act from acting until a peer pings it. Until then, the earlier reason is
    /// returned.
    ///
    /// The node may have come back with another address. It would then reach its peers although they cannot reach it, and
    /// its self-check would take several probes to notice that.
    fn check_reached(&self) -> Result<(), Reason> {
        if self.membership.awaits_ping() { self.rules.may_act.clone() } else { Ok(()) }
    }

    /// Whether to log that `reason` blocks this node. `report_quorum` logs the loss of quorum.
    fn should_report(&self, before: &Result<(), Reason>, reason: &Reason, has_just_settled: bool) -> bool {
        let is_new = has_just_settled || before.as_ref().err().is_none_or(|before| !before.is_like(reason));
        let is_brief = matches!(reason, Reason::Suspecting { .. });
        is_new && self.rules.has_settled && !reason.is_no_quorum() && !is_brief
    }

    /// Feeds the self-check. Its result can change without any membership event.
    pub(crate) fn update_self_check(&mut self, now: Instant) {
        let evidence = self.membership.evidence(now);
        let before = self.rules.self_check.check().is_ok();
        let late = core::mem::take(&mut self.rules.has_stalled);
        self.rules.self_check.update(now, &evidence, late);
        self.dirty |= before != self.rules.self_check.check().is_ok();
    }

    fn count_votes(&mut self, now: Instant) {
        let me = &self.identity.node;
        let members = voters_of(&self.membership, me);
        // An entry that was never reached votes as it is written in the configuration.
        let name_of =
            |entry| self.member_at(&entry).map_or_else(|| target_text(entry.target).into(), Box::from);
        let entries = self.membership.join_entries().map(name_of);
        // A forgotten node has no vote even after a restart, although `members` still lists it.
        let expected = self.rules.expected.iter().filter(|node| !self.membership.is_forgotten(now, node));
        let expected: Vec<Box<str>> = expected.cloned().chain(entries).collect();
        // While the self-check fails, the failures that this node sees may be its own fault.
        if self.rules.self_check.check().is_err() {
            self.rules.voters.reset_stability(now);
        }
        let view = View {
            me,
            members: &members,
            expected: &expected,
            first_run_done: !self.delivery.awaits_first_run(now),
            is_published: &|node| self.delivery.jobs().any(|(_, job)| job.record().has_address_of(node)),
        };
        self.rules.votes = self.rules.voters.update(now, &view);
    }

    /// The member that was reached at a `join` entry, or has its address.
    pub(crate) fn member_at<'a>(&'a self, entry: &JoinEntry<'a>) -> Option<&'a str> {
        let is_at = |member: &&Member| *entry.target == membership::Target::Addr(member.addr);
        entry.member.or_else(|| self.membership.members().find(is_at).map(|member| &*member.name))
    }

    /// Applies the witness and quorum rules.
    fn check_quorum(&mut self, now: Instant) -> Result<(), Reason> {
        let partner = self.evidence(now).partner(&self.apps);
        let rules = &mut self.rules;
        let untried = rules.probes.witnesses_untried();
        let probes = &rules.probes;
        let witnesses = |since: Instant| probes.witnesses_since(since.max(now - WITNESS_AGE_MAX));
        let tried = |node: &str| probe_of_node(&self.apps, probes, node);
        let results = ProbeResults { witnesses: &witnesses, untried, tried: &tried, partner };
        let found = rules.quorum.check(now, &rules.config, &rules.votes, &results);
        let shown = match rules.quorum.lost_since() {
            Some(since) => witnesses(since),
            None => probes.witnesses_since(now - 2 * WITNESS_EVERY_IDLE),
        };
        rules.witnesses.count(now, &rules.config, shown, untried);
        found
    }

    /// Emits `quorum` and `no-quorum` once this node has settled. An undecided quorum is not reported.
    fn report_quorum(&mut self, now: Instant, quorum: &Result<(), Reason>) {
        let has_quorum = match quorum {
            Ok(()) => true,
            Err(reason) if reason.is_no_quorum() => false,
            Err(_) => return,
        };
        if !self.rules.has_settled || self.rules.reported_quorum == Some(has_quorum) {
            return;
        }
        let has_quorum_from_start = has_quorum && self.rules.reported_quorum.is_none();
        self.rules.reported_quorum = Some(has_quorum);
        if !has_quorum_from_start {
            self.emit(event_text::of_quorum(now, quorum));
        }
        match quorum {
            Ok(()) => self.delivery.handle_own_state(EventKind::Quorum, None, ""),
            Err(reason) => self.delivery.handle_own_state(EventKind::NoQuorum, None, &format!("{reason:#}")),
        }
    }

    fn report_witnesses(&mut self, now: Instant) {
        if !self.rules.votes.has_majority() {
            // The reason for the missing quorum already mentions the witnesses.
            return self.rules.witnesses.reset_timer(now);
        }
        if self.rules.witnesses.are_fine() {
            self.delivery.handle_own_state(EventKind::WitnessRecovered, None, "");
        }
        let Some(change) = self.rules.witnesses.poll_change(now) else { return };
        self.emit(event_text::of_witnesses(now, self.rules.witnesses.problem().map(|it| it.to_string())));
        if change == WitnessChange::Failing
            && let Some(problem) = self.rules.witnesses.problem()
        {
            self.delivery.handle_own_state(EventKind::WitnessFailing, None, &format!("{problem:#}"));
        } else {
            self.delivery.handle_own_state(EventKind::WitnessRecovered, None, "");
        }
    }
}

/// The combined result of probing all apps of the missing `node`. One answering app is enough, and the node counts as
/// silent only after all its apps were probed.
fn probe_of_node(apps: &[OwnApp], probes: &EndpointProbes, node: &str) -> Probe {
    // A node that has moved fails its self-check, so it does not act even if it still serves.
    if apps.iter().any(|own| probes.has_moved(own.name(), &node.into())) {
        return Probe::Failed;
    }

    let keys = apps.iter().map(|own| ProbeKey::node(own.name(), &node.into(), Purpose::Failed));
    let results = keys.filter(|key| probes.is_wanted(key)).map(|key| Probe::of(probes.last(&key)));
    // The order is `Answered`, `Pending`, `Failed`.
    results.min().unwrap_or(Probe::Failed)
}

/// Describes every member for [`Voters`].
fn voters_of<'a>(membership: &'a Membership, me: &str) -> Vec<Voter<'a>> {
    let is_alive = |member: &'_ Member| *member.name == *me || (member.state.is_running() && member.heard);
    // Sort for a binary search: this runs on every change, and hundreds of members may have failed.
    let mut by_address: Vec<&Member> = membership.members().filter(|member| is_alive(member)).collect();
    by_address.sort_by_key(|member| member.addr);
    // A failed member is replaced if a running one with another name has its gossip address, as after a rename. This finds
    // that member, and the time since which it has been so.
    let replaced_by = |old: &Member| {
        if old.state != State::Dead {
            return None;
        }
        let at = by_address.partition_point(|member| member.addr < old.addr);
        let new = by_address.get(at).filter(|member| member.addr == old.addr)?;
        // Count from the new member's last suspicion. A node that only refutes, and never answers at that address, must
        // not inherit the vote.
        Some((&new.name, old.since.max(new.since)))
    };
    let voter = |member: &'a Member| Voter {
        name: &member.name,
        alive: is_alive(member),
        suspect: member.state == State::Suspect,
        left: member.state == State::Left,
        replaced_by: replaced_by(member),
    };
    membership.members().map(voter).collect()
}
