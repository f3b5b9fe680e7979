//! Applies the four safety rules that decide whether this node may *act*, that is, change what is published.
//!
//! *Settle* waits after a start for the peers and for the first check results. The *self-check* fails while this node may
//! itself be at fault, as after a stall or while its peers cannot reach it. *Quorum* demands more than half of the voters.
//! Exactly half is enough if the other half's apps do not answer and, by the *witness* rule, this node's own network works.
//!
//! A node without a quorum may still *withdraw* its own addresses, if the setting `on_no_quorum` says so.

use core::time::Duration;

use super::quorum_input::probe_of_node;
use crate::agent::Agent;
use crate::agent::decisions::rule_state::WITNESS_EVERY_IDLE;
use crate::safety::quorum::{ProbeResults, may_withdraw};
use crate::safety::{OnNoQuorum, Reason};
use crate::time::Instant;

/// How long a witness's answer counts.
const WITNESS_AGE_MAX: Duration = Duration::from_secs(30);

impl Agent {
    /// Applies the four rules, updates `may_act` and `may_withdraw`, and logs changes.
    pub(crate) fn apply_node_rules(&mut self, now: Instant) {
        self.update_self_check(now);
        self.count_votes(now);

        // `is_joined` says that all entries of `join` were reached. That is also true of a node whose `join` is empty,
        // so demand a known peer too.
        let joined = self.membership.is_joined() && self.membership.knows_somebody();
        let has_majority = !self.rules.config.quorum || self.rules.votes.has_majority();
        self.rules.settle.update(now, joined, has_majority);
        let quorum = self.check_quorum(now).and_then(|()| self.check_reached());

        let had_settled = self.rules.has_settled;
        let settled = self.check_settled(now);
        let has_just_settled = self.rules.has_settled && !had_settled;

        // Withdrawing needs no quorum, but the node must have settled and must pass its self-check.
        let local_rules = settled.and_then(|()| self.rules.self_check.check());
        let wants_to_withdraw = self.rules.config.on_no_quorum == OnNoQuorum::WithdrawSelf;
        self.rules.may_withdraw =
            local_rules.is_ok() && wants_to_withdraw && may_withdraw(&quorum, &self.rules.votes);
        self.report_quorum(now, &quorum);
        self.report_witnesses(now);

        let may_act = local_rules.and(quorum);
        self.log_may_act(now, &may_act, joined, has_just_settled);
        self.set_may_act(now, may_act);
    }

    /// Applies the settle rule, and sets `has_settled` when it first passes.
    fn check_settled(&mut self, now: Instant) -> Result<(), Reason> {
        // At first the whole node waits for a check result of each app. That ends when it has settled or the deadline has
        // passed. From then on, an app without a result blocks only its own jobs.
        if self.rules.has_settled || now >= self.rules.checks_deadline() {
            self.rules.awaits_checks = false;
        }
        let unchecked_app = self.apps.iter().find(|own| own.awaits_checks() && self.rules.awaits_checks);
        let settled = self.rules.settle.check(unchecked_app.map(|own| own.name()));
        self.rules.has_settled |= settled.is_ok();
        settled
    }

    /// Stores the result of the rules, and updates `acts_since`, the time since which this node may act. Only a missing
    /// quorum or a failed self-check resets that time. The other reasons are mere waits.
    fn set_may_act(&mut self, now: Instant, may_act: Result<(), Reason>) {
        self.rules.acts_since = match &may_act {
            Ok(()) => self.rules.acts_since.or(Some(now)),
            Err(reason) if reason.is_no_quorum() || self.rules.self_check.check().is_err() => None,
            Err(_) => self.rules.acts_since,
        };
        // The node has just lost the right to act. `check_reached` explains why it must wait for a ping.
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

    /// Updates the self-check, and asks for a pass if its result has changed. That can happen without any membership
    /// event.
    pub(crate) fn update_self_check(&mut self, now: Instant) {
        let evidence = self.membership.evidence(now);
        let has_passed_before = self.rules.self_check.check().is_ok();
        let has_stalled = core::mem::take(&mut self.rules.has_stalled);
        self.rules.self_check.update(now, &evidence, has_stalled);
        self.needs_pass |= has_passed_before != self.rules.self_check.check().is_ok();
    }

    /// Applies the witness and quorum rules.
    fn check_quorum(&mut self, now: Instant) -> Result<(), Reason> {
        // In a cluster of two voters: whether the other one still serves its apps, or is silent.
        let partner = self.evidence(now).partner(&self.apps);
        let rules = &mut self.rules;
        // The quorum rule reads how many witnesses have answered since a given time, how many were not probed yet, and
        // whether the apps of a missing node answer.
        let untried = rules.probes.witnesses_untried();
        let probes = &rules.probes;

        let witnesses = |since: Instant| probes.witnesses_since(since.max(now - WITNESS_AGE_MAX));
        let tried = |node: &str| probe_of_node(&self.apps, probes, node);
        let results = ProbeResults { witnesses: &witnesses, untried, tried: &tried, partner };
        let found = rules.quorum.check(now, &rules.config, &rules.votes, &results);

        // Count the answering witnesses for `status` and for the alarm about them. If the majority is lost, only the
        // answers since then count. Otherwise those of the last two regular probes do.
        let shown = match rules.quorum.lost_since() {
            Some(since) => witnesses(since),
            None => probes.witnesses_since(now - 2 * WITNESS_EVERY_IDLE),
        };
        rules.witnesses.count(now, &rules.config, shown, untried);
        found
    }
}
