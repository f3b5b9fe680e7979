//! The gates joined: what they look at is put together here, and what they want tried is handed out.

pub mod endpoints;
mod names;

use core::time::Duration;

use crate::agent::attempts::Owner;
use crate::agent::witness::Witnesses;
use crate::agent::{Action, Agent, news};
use crate::check::AppState;
use crate::check::attempt::Outcome;
use crate::control::{self, target_text};
use crate::delivery::{EventKind, World};
use crate::membership::{self, JoinEntry, Member, State};
use crate::safety::doubt::Doubt;
use crate::safety::electorate::{Electorate, Target, View, Voter, Votes};
use crate::safety::quorum::{Proof, Quorum, may_withdraw};
use crate::safety::settle::Settle;
use crate::safety::verify::{Key, Last, Step, Tries};
use crate::safety::{self, OnNoQuorum, Reason};
use crate::time::{Instant, earliest};

/// A witness is asked so often while there is no majority, and while there is one.
const WITNESS_EVERY: Duration = Duration::from_secs(10);
/// See [`WITNESS_EVERY`].
const WITNESS_EVERY_IDLE: Duration = Duration::from_secs(60);
/// So long an answer of a witness counts.
const WITNESS_COUNTS: Duration = Duration::from_secs(30);
/// So long after `settle` gate 1 waits for a verdict of each own app at most.
const VERDICTS_MAX: Duration = Duration::from_secs(120);

/// All gates of this node, and what they remember.
pub struct Gates {
    pub config: safety::Config,
    /// `members` of the configuration.
    expected: Vec<Box<str>>,
    started: Instant,
    settle: Settle,
    doubt: Doubt,
    pub electorate: Electorate,
    votes: Votes,
    quorum: Quorum,
    pub tries: Tries,
    witnesses: Witnesses,
    /// The loop came round too late since the last look.
    is_late: bool,
    /// Gate 1 was open once: what comes now is news.
    has_settled: bool,
    /// Until then, or for [`VERDICTS_MAX`], each own app must have a verdict.
    wants_verdicts: bool,
    pub may_withdraw: bool,
    /// The quorum that people were told of last; `None`: nothing yet.
    told_quorum: Option<bool>,
    /// So many members there were when their names were compared.
    named: usize,
}

impl Gates {
    pub fn new(
        config: safety::Config,
        membership: &membership::Config,
        saved: safety::Saved,
        now: Instant,
    ) -> Self {
        Self {
            settle: Settle::new(now + config.settle),
            doubt: Doubt::new(membership.timing.probe_interval),
            electorate: Electorate::restore(saved),
            expected: membership.members.clone(),
            config,
            started: now,
            votes: Votes::default(),
            quorum: Quorum::default(),
            tries: Tries::default(),
            witnesses: Witnesses::new(now),
            is_late: false,
            has_settled: false,
            wants_verdicts: true,
            may_withdraw: false,
            told_quorum: None,
            named: 1,
        }
    }

    /// What the state file keeps.
    pub fn saved(&self) -> safety::Saved {
        self.electorate.saved()
    }

    /// The configuration was read anew.
    pub fn reconfigure(&mut self, config: safety::Config, expected: &[Box<str>]) {
        self.config = config;
        self.expected = expected.to_vec();
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([
            self.settle.next_deadline(),
            Some(self.verdicts_until()).filter(|_| self.wants_verdicts),
            self.doubt.next_deadline(),
            self.electorate.next_deadline(),
            self.quorum.next_deadline(),
            self.tries.next_deadline(),
        ])
    }

    /// So long gate 1 waits for the verdicts of own apps: a check that passes and fails by turns has none for ever.
    fn verdicts_until(&self) -> Instant {
        self.started + self.config.settle + VERDICTS_MAX
    }

    /// The loop came round too late: gate 2.
    pub fn was_late(&mut self, now: Instant) {
        self.is_late = true;
        self.electorate.slept(now);
    }
    /// A push/pull went well.
    pub fn synced(&mut self) {
        self.settle.synced();
    }
    /// A member was forgotten.
    pub fn forget(&mut self, node: &str) {
        self.electorate.drop(node);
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
            has: self.told_quorum.unwrap_or(votes.has_majority()),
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
        self.tries.refresh(now, app, since);
    }

    /// What delivery must know of them besides `may_act`.
    pub fn complete<'a>(&'a self, world: World<'a>) -> World<'a> {
        World {
            unseen: self.votes.unseen.as_deref(),
            witness: self.witnesses.counted().unwrap_or_default(),
            ..world
        }
    }
}

impl Agent {
    /// Gates 1 to 4 of now.
    pub(super) fn look_at_gates(&mut self, now: Instant) {
        self.gates.tries.handle_timeout(now);
        self.watch_evidence(now);
        self.count_votes(now);
        self.tell_alike_names(now);
        // Who is the join target of all others has none itself, and knows nobody at first.
        let joined = self.membership.is_joined() && self.membership.knows_somebody();
        let has_majority = !self.gates.config.quorum || self.gates.votes.has_majority();
        self.gates.settle.update(now, joined, has_majority);
        let quorum = self.gate_quorum(now);
        // Later, an app that a reload brought or that finds no verdict holds nothing but its own jobs.
        self.gates.wants_verdicts &= !self.gates.has_settled && now < self.gates.verdicts_until();
        let silent = self.apps.iter().find(|own| own.is_silent() && self.gates.wants_verdicts);
        let settled = self.gates.settle.gate(silent.map(|own| &*own.app.config().name));
        let first = settled.is_ok() && !self.gates.has_settled;
        self.gates.has_settled |= first;
        let node = settled.and_then(|()| self.gates.doubt.gate());
        let withdraws = self.gates.config.on_no_quorum == OnNoQuorum::WithdrawSelf;
        self.gates.may_withdraw = node.is_ok() && withdraws && may_withdraw(&quorum, &self.gates.votes);
        self.tell_quorum(now, &quorum);
        self.tell_witnesses(now);
        let may_act = node.and(quorum);
        match (&self.may_act, &may_act) {
            // A suspicion comes and goes, and is told as such.
            (Err(Reason::Suspecting { .. }), Ok(())) if !first => {}
            (Err(_), Ok(())) => self.tell(news::gates_open(now, joined, first)),
            (before, Err(reason)) if self.is_news(before, reason, first) => {
                self.tell(news::gates_closed(now, reason));
            }
            _ => {}
        }
        self.may_act = may_act;
    }

    /// Whether people are told that the gates are closed for `reason`. Of no quorum they are told in another way.
    fn is_news(&self, before: &Result<(), Reason>, reason: &Reason, first: bool) -> bool {
        let is_other = before.as_ref().err().is_none_or(|before| first || !before.is_like(reason));
        let is_passing = matches!(reason, Reason::Suspecting { .. });
        is_other && self.gates.has_settled && !reason.is_no_quorum() && !is_passing
    }

    /// Gate 2's evidence. What is in its way may end, or begin, without any other news.
    pub(super) fn watch_evidence(&mut self, now: Instant) {
        let evidence = self.membership.evidence(now);
        let before = self.gates.doubt.gate().is_ok();
        let late = core::mem::take(&mut self.gates.is_late);
        self.gates.doubt.update(now, &evidence, late);
        self.dirty |= before != self.gates.doubt.gate().is_ok();
    }

    fn count_votes(&mut self, now: Instant) {
        let me = &self.identity.node;
        let voter = |member: &'_ Member| member.name == *me || (member.state.is_running() && member.heard);
        // This is done at each change, for up to 1,000, of which half may be gone.
        let mut places: Vec<&Member> = self.membership.members().filter(|member| voter(member)).collect();
        places.sort_by_key(|member| member.addr);
        let heir = |old: &Member| {
            if old.state != State::Dead {
                return None;
            }
            let at = places.partition_point(|member| member.addr < old.addr);
            let heir = places.get(at).filter(|member| member.addr == old.addr)?;
            // Since it was suspected last: one that never answers there, and only contradicts, has no claim.
            Some((&heir.name, old.since.max(heir.since)))
        };
        let members: Vec<Voter<'_>> = self
            .membership
            .members()
            .map(|member| Voter {
                name: &member.name,
                alive: voter(member),
                suspect: member.state == State::Suspect,
                left: member.state == State::Left,
                heir: heir(member),
            })
            .collect();
        let targets: Vec<Target> =
            self.membership.join_entries().map(|entry| self.join_entry(&entry)).collect();
        // Who was forgotten has no vote after a restart either, though the file still expects it.
        let expected = self.gates.expected.iter().filter(|node| !self.membership.is_forgotten(now, node));
        let expected: Vec<Box<str>> = expected.cloned().collect();
        // What a node sees while it doubts itself may be its own fault.
        if self.gates.doubt.gate().is_err() {
            self.gates.electorate.slept(now);
        }
        let view = View {
            me,
            members: &members,
            expected: &expected,
            targets: &targets,
            has_record: !self.delivery.awaits_first_run(now),
        };
        self.gates.votes = self.gates.electorate.update(now, &view);
    }

    /// One that was reached, or leads to a member, votes under its name.
    fn join_entry(&self, entry: &JoinEntry<'_>) -> Target {
        let is_at = |member: &&Member| *entry.target == membership::Target::Addr(member.addr);
        let named =
            entry.member.or_else(|| self.membership.members().find(is_at).map(|member| &*member.name));
        match named {
            Some(name) => Target::Reached(name.into()),
            None => Target::Never(target_text(entry.target).into()),
        }
    }

    /// Gates 3 and 4.
    fn gate_quorum(&mut self, now: Instant) -> Result<(), Reason> {
        let gates = &mut self.gates;
        let untried = gates.tries.witnesses_untried();
        let tries = &gates.tries;
        let witnesses = |since: Instant| tries.witnesses_since(since.max(now - WITNESS_COUNTS));
        let apps = &self.apps;
        let tried = |node: &str| {
            let keys =
                apps.iter().map(|own| Key::Node { app: own.app.config().name.clone(), node: node.into() });
            let wanted: Vec<Option<Last>> =
                keys.filter(|key| tries.is_wanted(key)).map(|key| tries.last(&key)).collect();
            // One that answers is enough, and all must have been tried before none does.
            let answers = wanted.iter().flatten().find(|last| last.answered).copied();
            match answers {
                Some(last) => Some(Some(last)),
                None => wanted.into_iter().min_by_key(Option::is_some),
            }
        };
        let proof = Proof { witnesses: &witnesses, untried, tried: &tried };
        let found = gates.quorum.gate(now, &gates.config, &gates.votes, &proof);
        let shown = match gates.quorum.lost_since() {
            Some(since) => witnesses(since),
            None => tries.witnesses_since(now - 2 * WITNESS_EVERY_IDLE),
        };
        gates.witnesses.count(now, &gates.config, shown, untried);
        found
    }

    /// `quorum` and `no-quorum`, once this node has settled. What is undecided yet is no news.
    fn tell_quorum(&mut self, now: Instant, quorum: &Result<(), Reason>) {
        let has = match quorum {
            Ok(()) => true,
            Err(reason) if reason.is_no_quorum() => false,
            Err(_) => return,
        };
        if !self.gates.has_settled || self.gates.told_quorum == Some(has) {
            return;
        }
        let first = self.gates.told_quorum.replace(has).is_none();
        if first && has {
            return;
        }
        self.tell(news::of_quorum(now, quorum));
        match has {
            true => self.own_occurrence(now, EventKind::Quorum, AppState::Up),
            false => self.own_occurrence(now, EventKind::NoQuorum, AppState::Down),
        }
    }

    /// Without a majority people hear of that, and the witnesses are part of why.
    fn tell_witnesses(&mut self, now: Instant) {
        if !self.gates.votes.has_majority() {
            // They are only news if they fail while the others are there.
            return self.gates.witnesses.begin_anew(now);
        }
        let Some(fail) = self.gates.witnesses.news(now) else { return };
        self.tell(news::of_witnesses(now, self.gates.witnesses.problem()));
        if fail {
            self.own_occurrence(now, EventKind::WitnessFailing, AppState::Down);
        }
    }

    /// Hands out what is to be tried.
    pub(super) fn drain_tries(&mut self) {
        while let Some(step) = self.gates.tries.poll_step() {
            match step {
                Step::Start { id, target } => {
                    let id = self.attempts.start(Owner::Try(id), false);
                    self.actions.push_back(Action::Attempt { id, target });
                }
                Step::Abort { id } => {
                    let aborted = self.attempts.abort(Owner::Try(id));
                    self.actions.extend(aborted.map(|id| Action::AttemptAbort { id }));
                }
            }
        }
    }

    /// An attempt ended: its owner is told.
    pub(super) fn attempt_ended(&mut self, now: Instant, owner: Owner, outcome: Outcome) {
        match owner {
            Owner::Check { app, check } => {
                let mut apps = self.apps.iter_mut().chain(&mut self.retired);
                if let Some(own) = apps.find(|own| own.number == app) {
                    own.app.handle_attempt(now, check, outcome);
                    self.drain_checks();
                }
            }
            Owner::Try(id) => self.dirty |= self.gates.tries.handle_result(now, id, &outcome),
        }
    }
}
