//! Applies the node's rules in each pass, and reports to the log and the event handlers what has changed.
//!
//! A node without a quorum may still withdraw its own addresses, if the setting `on_no_quorum` says so.

use core::time::Duration;
use std::rc::Rc;

use super::witness::WitnessChange;
use super::{NodeRules, WITNESS_EVERY_IDLE};
use crate::agent::OwnApp;
use crate::agent::logging::{Outbox, event_text};
use crate::agent::probes::evidence::Evidence;
use crate::control::target_text;
use crate::delivery::inputs::tag::{self, Availability, Tag};
use crate::delivery::{Delivery, EventKind};
use crate::membership::{JoinEntry, Member, Membership, State};
use crate::safety::quorum::{Partner, ProbeResults, may_withdraw};
use crate::safety::ranking::Probe;
use crate::safety::verify::{EndpointProbes, ProbeKey, Purpose};
use crate::safety::voters::{View, Voter};
use crate::safety::{OnNoQuorum, Reason};
use crate::tags::Name;
use crate::time::Instant;

/// How long a witness's answer counts.
const WITNESS_AGE_MAX: Duration = Duration::from_secs(30);

impl NodeRules {
    /// Applies the four rules, updates `may_act` and `may_withdraw`, and logs changes.
    pub fn apply(
        &mut self,
        now: Instant,
        me: &Rc<str>,
        membership: &mut Membership,
        apps: &[OwnApp],
        delivery: &mut Delivery,
        outbox: &mut Outbox,
    ) {
        self.update_self_check(now, membership);
        self.count_votes(now, me, membership, delivery);

        // `is_joined` says that all entries of `join` were reached. That is also true of a node whose `join` is empty,
        // so demand a known peer too.
        let joined = membership.is_joined() && membership.knows_somebody();
        let has_majority = !self.config.quorum || self.votes.has_majority();
        self.settle.update(now, joined, has_majority);
        let partner = Evidence { now, me, membership, rules: self }.partner(apps);
        let quorum = self.check_quorum(now, partner, apps).and_then(|()| self.check_reached(membership));

        let had_settled = self.has_settled;
        let settled = self.check_settled(now, apps);
        let has_just_settled = self.has_settled && !had_settled;

        // Withdrawing needs no quorum, but the node must have settled and must pass its self-check.
        let local_rules = settled.and_then(|()| self.self_check.check());
        let wants_to_withdraw = self.config.on_no_quorum == OnNoQuorum::WithdrawSelf;
        self.may_withdraw = local_rules.is_ok() && wants_to_withdraw && may_withdraw(&quorum, &self.votes);
        self.repairs_from = self.quorum.repairs_from().filter(|_| local_rules.is_ok());
        self.report_quorum(now, &quorum, delivery, outbox);
        self.report_witnesses(now, delivery, outbox);

        let may_act = local_rules.and(quorum);
        self.log_may_act(now, &may_act, joined, has_just_settled, outbox);
        self.set_may_act(now, may_act, membership);
    }

    /// Applies the settle rule, and sets `has_settled` when it first passes.
    fn check_settled(&mut self, now: Instant, apps: &[OwnApp]) -> Result<(), Reason> {
        // At first the whole node waits for a check result of each app. That ends when it has settled or the deadline has
        // passed. From then on, an app without a result blocks only its own jobs.
        if self.has_settled || now >= self.checks_deadline() {
            self.awaits_checks = false;
        }
        let unchecked_app = apps.iter().find(|own| own.awaits_checks() && self.awaits_checks);
        let settled = self.settle.check(unchecked_app.map(|own| own.name()));
        self.has_settled |= settled.is_ok();
        settled
    }

    /// Stores the result of the rules, and updates `acts_since`, the time since which this node may act. Only a missing
    /// quorum or a failed self-check resets that time. The other reasons are mere waits.
    fn set_may_act(&mut self, now: Instant, may_act: Result<(), Reason>, membership: &mut Membership) {
        self.acts_since = match &may_act {
            Ok(()) => self.acts_since.or(Some(now)),
            Err(reason) if reason.is_no_quorum() || self.self_check.check().is_err() => None,
            Err(_) => self.acts_since,
        };
        // The node has just lost the right to act. `check_reached` explains why it must wait for a ping.
        if (self.may_act.is_ok() && may_act.is_err()) || now < self.pings_are_old_until {
            membership.await_ping();
        }
        self.may_act = may_act;
        self.awaits_ping = membership.awaits_ping();
    }

    /// Keeps a node that has lost the right to act from acting until a peer pings it. Until then, the earlier reason is
    /// returned.
    ///
    /// The node may have come back with another address. It would then reach its peers although they cannot reach it, and
    /// its self-check would take several probes to notice that.
    fn check_reached(&self, membership: &Membership) -> Result<(), Reason> {
        if membership.awaits_ping() { self.may_act.clone() } else { Ok(()) }
    }

    /// Updates the self-check, and returns whether its result has changed. That can happen without any membership
    /// event.
    pub fn update_self_check(&mut self, now: Instant, membership: &Membership) -> bool {
        let evidence = membership.evidence(now);
        let has_passed_before = self.self_check.check().is_ok();
        let has_stalled = core::mem::take(&mut self.has_stalled);
        self.self_check.update(now, &evidence, has_stalled);
        has_passed_before != self.self_check.check().is_ok()
    }

    /// Applies the witness and quorum rules. `partner` is the other one of two voters.
    fn check_quorum(
        &mut self,
        now: Instant,
        partner: Option<Partner>,
        apps: &[OwnApp],
    ) -> Result<(), Reason> {
        // The quorum rule reads how many witnesses have answered since a given time, how many were not probed yet, and
        // whether the apps of a missing node answer.
        let untried = self.probes.witnesses_untried();
        let probes = &self.probes;

        let witnesses = |since: Instant| probes.witnesses_since(since.max(now - WITNESS_AGE_MAX));
        let tried = |node: &str| probe_of_node(apps, probes, node);
        let results = ProbeResults { witnesses: &witnesses, untried, tried: &tried, partner };
        let found = self.quorum.check(now, &self.config, &self.votes, &results);

        // Count the answering witnesses for `status` and for the alarm about them. If the majority is lost, only the
        // answers since then count. Otherwise those of the last two regular probes do.
        let shown = match self.quorum.lost_since() {
            Some(since) => witnesses(since),
            None => probes.witnesses_since(now - 2 * WITNESS_EVERY_IDLE),
        };
        self.witnesses.count(now, &self.config, shown, untried);
        found
    }

    /// Logs how `may_act` differs from the result of the last pass. `joined` says
    /// whether all configured peers were reached, and `has_just_settled` whether this is the pass in which the node has
    /// settled.
    fn log_may_act(
        &mut self,
        now: Instant,
        may_act: &Result<(), Reason>,
        joined: bool,
        has_just_settled: bool,
        outbox: &mut Outbox,
    ) {
        match (&self.may_act, may_act) {
            // This node has only paused while it suspected a member. Such a pause is brief, and the suspicion has its
            // own events.
            (Err(Reason::Suspecting { .. }), Ok(())) if !has_just_settled => {}
            (Err(_), Ok(())) => outbox.emit(event_text::may_act(now, joined, has_just_settled)),
            (before, Err(reason)) if self.should_report(before, reason, has_just_settled) => {
                outbox.emit(event_text::may_not_act(now, reason));
            }
            _ => {}
        }
    }

    /// Whether to log that `reason` keeps this node from acting. `before` is the result of the last pass. A missing
    /// quorum is left to `report_quorum`.
    fn should_report(&self, before: &Result<(), Reason>, reason: &Reason, has_just_settled: bool) -> bool {
        // A reason is new unless the last pass had one of the same variant.
        let is_new = has_just_settled || before.as_ref().err().is_none_or(|before| !before.is_like(reason));
        let is_brief = matches!(reason, Reason::Suspecting { .. });
        is_new && self.has_settled && !reason.is_no_quorum() && !is_brief
    }

    /// Emits `quorum` and `no-quorum` once this node has settled. An undecided quorum is not reported.
    fn report_quorum(
        &mut self,
        now: Instant,
        quorum: &Result<(), Reason>,
        delivery: &mut Delivery,
        outbox: &mut Outbox,
    ) {
        let has_quorum = match quorum {
            Ok(()) => true,
            Err(reason) if reason.is_no_quorum() => false,
            Err(_) => return,
        };
        if !self.has_settled || self.reported_quorum == Some(has_quorum) {
            return;
        }
        let has_quorum_from_start = has_quorum && self.reported_quorum.is_none();
        self.reported_quorum = Some(has_quorum);
        // It is normal to start with a quorum, so that is not logged.
        if !has_quorum_from_start {
            outbox.emit(event_text::of_quorum(now, quorum));
        }
        match quorum {
            Ok(()) => delivery.handle_own_state(EventKind::Quorum, None, ""),
            Err(reason) => delivery.handle_own_state(EventKind::NoQuorum, None, &format!("{reason:#}")),
        }
    }

    /// Emits the alarm that too few witnesses answer, or its end.
    fn report_witnesses(&mut self, now: Instant, delivery: &mut Delivery, outbox: &mut Outbox) {
        if !self.votes.has_majority() {
            // Without a majority, the message about the missing quorum already mentions the witnesses. So raise no
            // second alarm, and restart the time for which a failure of the witnesses must last.
            return self.witnesses.reset_timer(now);
        }
        // End any alarm that the previous process has raised before a restart.
        if self.witnesses.are_fine() {
            delivery.handle_own_state(EventKind::WitnessRecovered, None, "");
        }
        let Some(change) = self.witnesses.poll_change(now) else { return };
        outbox.emit(event_text::of_witnesses(now, self.witnesses.problem().map(|it| it.to_string())));
        if change == WitnessChange::Failing
            && let Some(problem) = self.witnesses.problem()
        {
            delivery.handle_own_state(EventKind::WitnessFailing, None, &format!("{problem:#}"));
        } else {
            delivery.handle_own_state(EventKind::WitnessRecovered, None, "");
        }
    }
}

/// Collects what the quorum rule reads: the voters, and whether the apps of a missing node still answer.
///
/// Besides the members, the servers that the configuration expects have a vote, even if they were never reached. So a node
/// that starts alone, with two others in `join`, has one vote of three.
impl NodeRules {
    /// Updates `rules.votes`.
    pub(super) fn count_votes(
        &mut self,
        now: Instant,
        me: &Rc<str>,
        membership: &Membership,
        delivery: &Delivery,
    ) {
        let members = voters_of(membership, me);
        // Each entry of `join` is a voter. It has the name of its member, or, if it was never reached, the text that
        // stands in the configuration.
        let name_of =
            |entry: JoinEntry<'_>| entry.member.map_or_else(|| target_text(entry.target).into(), Box::from);
        let entries = membership.join_entries().map(name_of);
        // The names in the setting `members` are voters too. But a node that the operator has removed with
        // `picored forget` has no vote, although the setting still lists it.
        let expected = self.expected.iter().filter(|node| !membership.is_forgotten(now, node));
        let expected: Vec<Box<str>> = expected.cloned().chain(entries).collect();
        // While the self-check fails, the failures that this node sees may be its own fault. So restart the wait
        // after which a failed member loses its vote.
        if self.self_check.check().is_err() {
            self.voters.reset_stability(now);
        }
        self.has_acting_peer = self.has_acting_peer_in_pool(me, membership);
        let view = View {
            me,
            members: &members,
            expected: &expected,
            // Until the handlers have run once, the expected servers keep their votes even if they do not answer.
            first_run_done: !delivery.awaits_first_run(now),
            is_pool: self.config.is_pool,
            has_acting_peer: self.has_acting_peer,
            is_published: &|node| delivery.jobs().any(|(_, job)| job.record().has_address_of(node)),
        };
        self.votes = self.voters.update(now, &view);
    }

    /// Whether another member of a pool offers to run a job. With `minority_delay` that proves no quorum.
    fn has_acting_peer_in_pool(&self, me: &str, membership: &Membership) -> bool {
        if !self.config.is_pool || self.config.minority_delay.is_some() {
            return false;
        }
        let mut peers = membership.members().filter(|member| *member.name != *me);
        // A minority makes runs too, so a run only keeps up what an offer has shown.
        let counts = |state| match state {
            Availability::Idle | Availability::Paused => true,
            Availability::Running => self.has_acting_peer,
            Availability::Unable => false,
        };
        peers.any(|peer| peer.state == State::Alive && peer.heard && job_states(peer).any(counts))
    }
}

/// The tag of a job has an app in its key. That of an event handler has none, and may need no quorum.
fn job_states(member: &Member) -> impl Iterator<Item = Availability> {
    let jobs = member.tags().each(Name::Handler).filter(|(key, _)| tag::split_key(key).1.is_some());
    jobs.filter_map(|(_, value)| Tag::parse(value)).map(|job| job.state)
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
