//! Reports the changes that `node_rules.rs` finds: whether this node may act, whether it has a quorum, and whether the
//! witnesses answer. They go to the log (`emit`), and the alarms also to the event handlers (`handle_own_state`).
//!
//! To *act* is to change what is published. A node has *settled* once its wait after the start, for its peers and its
//! first check results, is over.

use super::witness::WitnessChange;
use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::delivery::EventKind;
use crate::safety::Reason;
use crate::time::Instant;

impl Agent {
    /// Logs how `may_act` differs from the result of the last pass, which is still in `self.rules`. `joined` says
    /// whether all configured peers were reached, and `has_just_settled` whether this is the pass in which the node has
    /// settled.
    pub(super) fn log_may_act(
        &mut self,
        now: Instant,
        may_act: &Result<(), Reason>,
        joined: bool,
        has_just_settled: bool,
    ) {
        match (&self.rules.may_act, may_act) {
            // This node has only paused while it suspected a member. Such a pause is brief, and the suspicion has its
            // own events.
            (Err(Reason::Suspecting { .. }), Ok(())) if !has_just_settled => {}
            (Err(_), Ok(())) => self.emit(event_text::may_act(now, joined, has_just_settled)),
            (before, Err(reason)) if self.should_report(before, reason, has_just_settled) => {
                self.emit(event_text::may_not_act(now, reason));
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
        is_new && self.rules.has_settled && !reason.is_no_quorum() && !is_brief
    }

    /// Emits `quorum` and `no-quorum` once this node has settled. An undecided quorum is not reported.
    pub(super) fn report_quorum(&mut self, now: Instant, quorum: &Result<(), Reason>) {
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
        // It is normal to start with a quorum, so that is not logged.
        if !has_quorum_from_start {
            self.emit(event_text::of_quorum(now, quorum));
        }
        match quorum {
            Ok(()) => self.delivery.handle_own_state(EventKind::Quorum, None, ""),
            Err(reason) => self.delivery.handle_own_state(EventKind::NoQuorum, None, &format!("{reason:#}")),
        }
    }

    /// Emits the alarm that too few witnesses answer, or its end.
    pub(super) fn report_witnesses(&mut self, now: Instant) {
        if !self.rules.votes.has_majority() {
            // Without a majority, the message about the missing quorum already mentions the witnesses. So raise no
            // second alarm, and restart the time for which a failure of the witnesses must last.
            return self.rules.witnesses.reset_timer(now);
        }
        // End any alarm that the previous process has raised before a restart.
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
