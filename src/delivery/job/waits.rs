//! What can keep a run that is due from starting. `Job::update` asks three questions, in this order:
//!
//! 1. `blocked`: may this node make the run at all? For example, it may lack a quorum, or another node is the runner.
//! 2. `delay`: does the run have to wait? For example, for the debounce, for a backoff, or for another node's run.
//! 3. `passes_pace`: would the run start too soon after others of the same program, given the provider's rate limit?
//!
//! The *debounce* is a wait after a run has become due, so that changes close together need only one run. `manual` is
//! pending after `picored sync`, until its run starts. A `picored1` handler makes one run, a *call*, for each address.

use core::time::Duration;

use super::{Job, Mandate, NextRun};
use crate::check::AppState;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::pace::Purpose;
use crate::delivery::runs::waiting::{FirstRunWait, Waiting};
use crate::membership::Member;
use crate::safety::Reason;
use crate::safety::addresses::has_node;
use crate::safety::ranking::Instance;

impl Job {
    /// Why this node must not make the run that is due.
    pub(super) fn blocked(
        &self,
        pass: &Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
        first_run: Option<FirstRunWait>,
        runner: Option<&str>,
    ) -> Option<Waiting> {
        // The handler has exited with a fatal code.
        if self.state.retry.gave_up {
            return Some(Waiting::GaveUp);
        }
        let needs_quorum = plan.mandate == Mandate::Quorum;
        if needs_quorum && let Err(reason) = &pass.world.may_act {
            return Some(Waiting::Safety(reason.clone()));
        }
        // This node's own checks of the app have no result yet.
        if app.awaits_checks {
            return Some(Waiting::Safety(Reason::NoLocalResult { app: app.name.clone() }));
        }
        if let Some(wait) = first_run {
            return Some(Waiting::FirstRun(wait));
        }

        let needs_runner = config.place.is_one() && needs_quorum && !self.manual.is_pending();
        if needs_runner && runner != Some(pass.world.node) {
            return Some(self.state.left_to(pass.now, runner));
        }
        None
    }

    /// What the run still has to wait for.
    pub(super) fn delay(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        app: &AppDecision,
        plan: &NextRun,
    ) -> Option<Waiting> {
        let config = handler.config;
        let due_since = *self.due_since.get_or_insert(pass.now);
        // A retry or the next `picored1` call continues the work of the last run.
        let continues = self.state.last.as_ref().is_some_and(|last| due_since <= last.started);
        let is_next_call = continues && self.calls.is_some();
        // A call that has not failed yet does not wait for the backoff of those that have.
        let is_untried_call = self.calls.as_ref().is_some_and(|calls| calls.has_untried(&plan.change));
        let is_manual = self.manual.is_pending();

        let debounce = Waiting::Debounce { until: due_since + debounce_for(config, app, plan) };
        let timers = [
            if continues || is_manual { None } else { Some(debounce) },
            if is_untried_call || is_manual { None } else { self.state.backoff() },
            if is_next_call { None } else { self.state.min_interval(config) },
            handler.other_run.clone(),
        ];
        // After the timers come the wait for a peer's record, and that for the handler's own process (`busy`).
        let fetch = self.wait_for_records(handler);
        let waiting = Waiting::longest(pass.now, &timers).or(fetch).or(handler.busy.clone());
        if waiting.is_some() {
            self.verify.reset();
            return waiting;
        }

        // The probes of failed members come last, so that their results are fresh when the run starts.
        let probes =
            self.verify.wait(pass, app, self.replica.record.possibly_published().as_deref(), &plan.desired);
        probes.or_else(|| if is_manual { None } else { wait_for_unheard(pass.world, config, app, plan) })
    }

    /// The wait for a peer that may know of runs that this node does not.
    fn wait_for_records(&self, handler: &HandlerContext<'_>) -> Option<Waiting> {
        let peer = self.replica.missing.keys().next().or(handler.unasked_peer)?;
        Some(Waiting::Fetch { node: peer.clone() })
    }

    /// Whether the limits on the program's runs (`runs/pace.rs`) let this run start now. If not, the job notes the
    /// wait.
    pub(super) fn passes_pace(&mut self, pass: &mut Pass<'_>, config: &Config, purpose: Purpose) -> bool {
        let Err(until) = pass.out.pace.admit(pass.now, config, purpose) else { return true };
        pass.wake_at(until);
        // The wait is only shown for a run that changes something.
        let waiting = if purpose == Purpose::Change { Some(Waiting::Pace) } else { None };
        self.state.wait(pass, config, waiting);
        false
    }

    /// What the run is for. A `Change` may start sooner than a run that only repeats the set. Such a repetition is a
    /// `Repair` while a server is missing or out, and otherwise a `Resync`.
    pub(super) fn purpose(&self, plan: &NextRun) -> Purpose {
        // The record is not `certain` after a failed or overlapping run.
        let has_change = !plan.change.is_empty() || !self.record().certain;
        let corrects_dns = plan.mandate == Mandate::Minority || self.has_seen_trial();
        if has_change || corrects_dns || self.manual.is_pending() {
            Purpose::Change
        } else if self.resync.is_repair() {
            Purpose::Repair
        } else {
            Purpose::Resync
        }
    }
}

/// The wait for the desired servers that only the state file says are up. A minority may have removed them while this node was
/// off, and the run would add them again.
fn wait_for_unheard(
    world: &World<'_>,
    config: &Config,
    app: &AppDecision,
    plan: &NextRun,
) -> Option<Waiting> {
    let held = &app.decision_for(&config.name).held;
    let is_unproven = |member: &&Member| {
        let has_just_failed = held.iter().any(|(address, reason)| {
            address.node == member.name && matches!(reason, Reason::JustFailed { .. })
        });
        has_node(&plan.desired, &member.name) && (member.state.is_running() || has_just_failed)
    };
    let unheard = world.others().filter(|member| config.place.is_one() && !member.heard);
    let nodes = Vec::from_iter(unheard.filter(is_unproven).map(|member| member.name.clone()));
    if nodes.is_empty() { None } else { Some(Waiting::Verify { nodes }) }
}

/// How long a run must have been due before it starts.
fn debounce_for(config: &Config, app: &AppDecision, plan: &NextRun) -> Duration {
    let removes_broken =
        app.instances.iter().any(|instance| is_broken(instance) && instance.is_in(&plan.change.remove));
    if removes_broken { config.removal_debounce } else { config.debounce }
}

/// Whether the instance's own checks fail, or it is silent. Either state is only reached after repeated failures, so
/// the removal needs less of a debounce. An instance that an operator has forced down does not count.
fn is_broken(instance: &Instance) -> bool {
    (instance.member.is_running() && instance.app == AppState::Down && !instance.forced)
        || instance.is_silent()
}
