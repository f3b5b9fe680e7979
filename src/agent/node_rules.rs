//! The gates joined: what they look at is put together here, and what they want tried is handed out.

use core::time::Duration;

use crate::agent::Identity;
use crate::agent::witness::Witnesses;
use crate::agent::{Agent, event_text};
use crate::check::AppState;
use crate::control::{self, target_text};
use crate::delivery::{AppDecision, EventKind, World};
use crate::membership::{self, JoinEntry, Member, Membership, State};
use crate::safety::quorum::{ProbeResults, Quorum, may_withdraw};
use crate::safety::self_check::SelfCheck;
use crate::safety::settle::Settle;
use crate::safety::verify::{EndpointProbes, Key, LastProbe};
use crate::safety::voters::{Target, View, Voter, Voters, Votes};
use crate::safety::{self, OnNoQuorum, Reason};
use crate::time::{Instant, earliest};

/// A witness is asked so often while there is no majority, and while there is one.
pub const WITNESS_EVERY: Duration = Duration::from_secs(10);
/// See [`WITNESS_EVERY`].
pub const WITNESS_EVERY_IDLE: Duration = Duration::from_secs(60);
/// So long an answer of a witness counts.
const WITNESS_AGE_MAX: Duration = Duration::from_secs(30);
/// So long after `settle` gate 1 waits for a verdict of each own app at most.
const FIRST_CHECKS_MAX: Duration = Duration::from_secs(120);

/// All gates of this node, and what they remember.
pub struct NodeRules {
    /// Gates 1 to 4, of the last look.
    pub may_act: Result<(), safety::Reason>,
    pub config: safety::Config,
    /// `members` of the configuration.
    expected: Vec<Box<str>>,
    pub started: Instant,
    settle: Settle,
    self_check: SelfCheck,
    pub voters: Voters,
    pub votes: Votes,
    pub quorum: Quorum,
    pub probes: EndpointProbes,
    witnesses: Witnesses,
    /// The loop came round too late since the last look.
    is_late: bool,
    /// Gate 1 was open once: what comes now is news.
    has_settled: bool,
    /// Until then, or for [`VERDICTS_MAX`], each own app must have a verdict.
    awaits_checks: bool,
    pub may_withdraw: bool,
    /// The quorum that people were told of last; `None`: nothing yet.
    reported_quorum: Option<bool>,
}

impl NodeRules {
    pub fn new(
        config: safety::Config,
        membership: &membership::Config,
        saved: safety::Saved,
        now: Instant,
    ) -> Self {
        Self {
            settle: Settle::new(now + config.settle),
            self_check: SelfCheck::new(membership.timing.probe_interval),
            voters: Voters::restore(saved),
            expected: membership.members.clone(),
            config,
            started: now,
            votes: Votes::default(),
            quorum: Quorum::default(),
            probes: EndpointProbes::default(),
            witnesses: Witnesses::new(now),
            is_late: false,
            may_act: Err(Reason::Settling),
            has_settled: false,
            awaits_checks: true,
            may_withdraw: false,
            reported_quorum: None,
        }
    }

    /// What the state file keeps.
    pub fn saved(&self) -> safety::Saved {
        self.voters.saved()
    }

    /// The configuration was read anew.
    pub fn reconfigure(&mut self, config: safety::Config, expected: &[Box<str>]) {
        self.config = config;
        self.expected = expected.to_vec();
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([
            self.settle.next_deadline(),
            Some(self.checks_deadline()).filter(|_| self.awaits_checks),
            self.self_check.next_deadline(),
            self.voters.next_deadline(),
            self.quorum.next_deadline(),
            self.probes.next_deadline(),
        ])
    }

    /// So long gate 1 waits for the verdicts of own apps: a check that passes and fails by turns has none for ever.
    fn checks_deadline(&self) -> Instant {
        self.started + self.config.settle + FIRST_CHECKS_MAX
    }

    /// The loop came round too late: gate 2.
    pub fn was_late(&mut self, now: Instant) {
        self.is_late = true;
        self.voters.reset_stability(now);
    }
    /// A push/pull went well.
    pub fn synced(&mut self) {
        self.settle.synced();
    }
    /// A member was forgotten.
    pub fn forget(&mut self, node: &str) {
        self.voters.drop(node);
    }
    /// Past gate 1 at some time since the start.
    pub fn has_settled(&self) -> bool {
        self.has_settled
    }
    /// Peers were reached since the start, or `settle` is over.
    pub fn is_past_settle(&self) -> bool {
        !self.settle.is_first()
    }
    /// Gate 4 for `status`; `None`: it is off. What speaks for acting without a majority does not count here.
    pub fn quorum(&self) -> Option<control::Quorum> {
        let votes = &self.votes;
        let quorum = || control::Quorum {
            has: self.reported_quorum.unwrap_or(votes.has_majority()),
            alive: votes.alive,
            electorate: votes.voters,
        };
        self.config.quorum.then(quorum)
    }
    /// Gate 3 for people.
    pub fn witnesses(&self) -> &Witnesses {
        &self.witnesses
    }
    /// A run is to be started: fresh tries are wanted.
    pub fn refresh(&mut self, now: Instant, app: &str, since: Instant) {
        self.probes.refresh(now, app, since);
    }

    /// The input of `delivery`.
    pub fn world<'a>(
        &'a self,
        identity: &'a Identity,
        unix_now: u64,
        members: &'a [&'a Member],
        apps: &'a [AppDecision],
    ) -> World<'a> {
        World {
            node: &identity.node,
            cluster: &identity.cluster,
            unix_now,
            members,
            apps,
            may_act: self.may_act.clone(),
            unseen: self.votes.unseen.as_deref(),
            witness: self.witnesses.counted().unwrap_or_default(),
        }
    }
}

impl Agent {
    /// Gates 1 to 4 of now.
    pub(super) fn apply_node_rules(&mut self, now: Instant) {
        self.rules.probes.handle_timeout(now);
        self.update_self_check(now);
        self.count_votes(now);
        // Who is the join target of all others has none itself, and knows nobody at first.
        let joined = self.membership.is_joined() && self.membership.knows_somebody();
        let has_majority = !self.rules.config.quorum || self.rules.votes.has_majority();
        self.rules.settle.update(now, joined, has_majority);
        let quorum = self.check_quorum(now);
        // Later, an app that a reload brought or that finds no verdict holds nothing but its own jobs.
        self.rules.awaits_checks &= !self.rules.has_settled && now < self.rules.checks_deadline();
        let silent = self.apps.iter().find(|own| own.awaits_checks() && self.rules.awaits_checks);
        let settled = self.rules.settle.check(silent.map(|own| &*own.app.config().name));
        let first = settled.is_ok() && !self.rules.has_settled;
        self.rules.has_settled |= first;
        let node = settled.and_then(|()| self.rules.self_check.check());
        let withdraws = self.rules.config.on_no_quorum == OnNoQuorum::WithdrawSelf;
        self.rules.may_withdraw = node.is_ok() && withdraws && may_withdraw(&quorum, &self.rules.votes);
        self.report_quorum(now, &quorum);
        self.report_witnesses(now);
        let may_act = node.and(quorum);
        match (&self.rules.may_act, &may_act) {
            // A suspicion comes and goes, and is told as such.
            (Err(Reason::Suspecting { .. }), Ok(())) if !first => {}
            (Err(_), Ok(())) => self.emit(event_text::may_act(now, joined, first)),
            (before, Err(reason)) if self.should_report(before, reason, first) => {
                self.emit(event_text::may_not_act(now, reason));
            }
            _ => {}
        }
        self.rules.may_act = may_act;
    }

    /// Whether people are told that the gates are closed for `reason`. Of no quorum they are told in another way.
    fn should_report(&self, before: &Result<(), Reason>, reason: &Reason, first: bool) -> bool {
        let is_other = before.as_ref().err().is_none_or(|before| first || !before.is_like(reason));
        let is_passing = matches!(reason, Reason::Suspecting { .. });
        is_other && self.rules.has_settled && !reason.is_no_quorum() && !is_passing
    }

    /// Gate 2's evidence. What is in its way may end, or begin, without any other news.
    pub(super) fn update_self_check(&mut self, now: Instant) {
        let evidence = self.membership.evidence(now);
        let before = self.rules.self_check.check().is_ok();
        let late = core::mem::take(&mut self.rules.is_late);
        self.rules.self_check.update(now, &evidence, late);
        self.dirty |= before != self.rules.self_check.check().is_ok();
    }

    fn count_votes(&mut self, now: Instant) {
        let me = &self.identity.node;
        let members = voters_of(&self.membership, me);
        let targets: Vec<Target> =
            self.membership.join_entries().map(|entry| self.join_entry(&entry)).collect();
        // Who was forgotten has no vote after a restart either, though the file still expects it.
        let expected = self.rules.expected.iter().filter(|node| !self.membership.is_forgotten(now, node));
        let expected: Vec<Box<str>> = expected.cloned().collect();
        // What a node sees while it doubts itself may be its own fault.
        if self.rules.self_check.check().is_err() {
            self.rules.voters.reset_stability(now);
        }
        let view = View {
            me,
            members: &members,
            expected: &expected,
            targets: &targets,
            first_run_done: !self.delivery.awaits_first_run(now),
        };
        self.rules.votes = self.rules.voters.update(now, &view);
    }

    /// One that was reached, or leads to a member, votes under its name.
    pub(super) fn join_entry(&self, entry: &JoinEntry<'_>) -> Target {
        let is_at = |member: &&Member| *entry.target == membership::Target::Addr(member.addr);
        let named =
            entry.member.or_else(|| self.membership.members().find(is_at).map(|member| &*member.name));
        match named {
            Some(name) => Target::Reached(name.into()),
            None => Target::Never(target_text(entry.target).into()),
        }
    }

    /// Gates 3 and 4.
    fn check_quorum(&mut self, now: Instant) -> Result<(), Reason> {
        let rules = &mut self.rules;
        let untried = rules.probes.witnesses_untried();
        let probes = &rules.probes;
        let witnesses = |since: Instant| probes.witnesses_since(since.max(now - WITNESS_AGE_MAX));
        let apps = &self.apps;
        let tried = |node: &str| {
            let keys =
                apps.iter().map(|own| Key::Node { app: own.app.config().name.clone(), node: node.into() });
            let wanted: Vec<Option<LastProbe>> =
                keys.filter(|key| probes.is_wanted(key)).map(|key| probes.last(&key)).collect();
            // One that answers is enough, and all must have been tried before none does.
            let answers = wanted.iter().flatten().find(|last| last.answered).copied();
            match answers {
                Some(last) => Some(Some(last)),
                None => wanted.into_iter().min_by_key(Option::is_some),
            }
        };
        let results = ProbeResults { witnesses: &witnesses, untried, tried: &tried };
        let found = rules.quorum.check(now, &rules.config, &rules.votes, &results);
        let shown = match rules.quorum.lost_since() {
            Some(since) => witnesses(since),
            None => probes.witnesses_since(now - 2 * WITNESS_EVERY_IDLE),
        };
        rules.witnesses.count(now, &rules.config, shown, untried);
        found
    }

    /// `quorum` and `no-quorum`, once this node has settled. What is undecided yet is no news.
    fn report_quorum(&mut self, now: Instant, quorum: &Result<(), Reason>) {
        let has = match quorum {
            Ok(()) => true,
            Err(reason) if reason.is_no_quorum() => false,
            Err(_) => return,
        };
        if !self.rules.has_settled || self.rules.reported_quorum == Some(has) {
            return;
        }
        let first = self.rules.reported_quorum.replace(has).is_none();
        if first && has {
            return;
        }
        self.emit(event_text::of_quorum(now, quorum));
        match has {
            true => self.own_occurrence(now, EventKind::Quorum, AppState::Up),
            false => self.own_occurrence(now, EventKind::NoQuorum, AppState::Down),
        }
    }

    /// Without a majority people hear of that, and the witnesses are part of why.
    fn report_witnesses(&mut self, now: Instant) {
        if !self.rules.votes.has_majority() {
            // They are only news if they fail while the others are there.
            return self.rules.witnesses.reset_timer(now);
        }
        let Some(fail) = self.rules.witnesses.poll_change(now) else { return };
        self.emit(event_text::of_witnesses(now, self.rules.witnesses.problem()));
        if fail {
            self.own_occurrence(now, EventKind::WitnessFailing, AppState::Down);
        }
    }
}

/// Describes every member for [`Voters`].
fn voters_of<'a>(membership: &'a Membership, me: &str) -> Vec<Voter<'a>> {
    let is_alive = |member: &'_ Member| *member.name == *me || (member.state.is_running() && member.heard);
    // This is done at each change, for up to 1,000, of which half may be gone.
    let mut by_address: Vec<&Member> = membership.members().filter(|member| is_alive(member)).collect();
    by_address.sort_by_key(|member| member.addr);
    let successor = |old: &Member| {
        if old.state != State::Dead {
            return None;
        }
        let at = by_address.partition_point(|member| member.addr < old.addr);
        let successor = by_address.get(at).filter(|member| member.addr == old.addr)?;
        // Since it was suspected last: one that never answers there, and only contradicts, has no claim.
        Some((&successor.name, old.since.max(successor.since)))
    };
    membership
        .members()
        .map(|member| Voter {
            name: &member.name,
            alive: is_alive(member),
            suspect: member.state == State::Suspect,
            left: member.state == State::Left,
            successor: successor(member),
        })
        .collect()
}
