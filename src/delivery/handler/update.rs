//! Starts a handler's next run.
//!
//! Each job, or the *queue* of events of another mode, decides whether it has something to run. But some obstacles
//! concern the whole handler: its process is still running, another node is running it, the safety rules block this
//! node, or picored is shutting down. This file collects those in a `HandlerContext`, asks the job or queue, and starts
//! the process. A run is *stuck* if it has survived KILL.

use core::time::Duration;

use super::{Blocked, DeliveryContext, Handler, ModeState, ShutdownState};
use crate::delivery::event::OutageFindings;
use crate::delivery::inputs::config::{Mode, Place};
use crate::delivery::inputs::world::World;
use crate::delivery::job::Job;
use crate::delivery::runs::child::HandlerProcess;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::run::Run;
use crate::delivery::runs::run_state::RunState;
use crate::delivery::runs::waiting::Waiting;
use crate::time::Instant;

/// When the safety rules have blocked this node for this long, its tags ask others to take over.
const TAKEOVER_AFTER: Duration = Duration::from_secs(5);

/// How long the safety rules may delay an alert that no other node can send. After that it is sent all the same. A rule
/// may block this node until the operator fixes something, and without the alert the operator would never know.
const ALERT_DELAY_MAX: Duration = Duration::from_mins(1);

impl Handler {
    /// Starts a run if one is ready. `findings` are the outages that this pass has found. Only `event` handlers get
    /// them.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        delivery: &DeliveryContext<'_>,
        findings: Option<OutageFindings<'_>>,
    ) {
        // Collect the obstacles that concern the whole handler.
        self.update_blocked(pass);
        let other_run = self.wait_for_other_runs(pass.now);
        let child = self.child_or_predecessor(delivery.retired);
        let is_busy = child.is_some();
        let run_is_stuck = child.is_some_and(HandlerProcess::is_stuck);

        let has_shut_down = self.has_shut_down(pass.world, delivery.shutdown);
        // A node that leaves the cluster asks the others to take over. One that only stops will be back soon, so it
        // stays the runner.
        let leaves = has_shut_down && delivery.shutdown == ShutdownState::Leaving;
        let is_blocked_for_long = self.blocked.is_some_and(|blocked| pass.has_reached(blocked.takeover_at));
        let busy = if has_shut_down {
            Some(Waiting::Shutdown)
        } else if is_busy {
            Some(Waiting::OwnRun)
        } else {
            None
        };

        // Ask the job or queue for a run.
        let mut context = HandlerContext {
            config: &self.config,
            wants_takeover: is_blocked_for_long || run_is_stuck || leaves,
            run_is_stuck,
            busy,
            other_run,
            unasked_peer: if self.config.place.is_one() { delivery.unasked_peer } else { None },
            alert_waited_too_long: self.has_alert_waited_too_long(pass),
        };
        let is_ending = delivery.shutdown != ShutdownState::Running;
        let started = match &mut self.work {
            ModeState::Jobs(jobs) => update_jobs(jobs, &mut self.next_job, pass, &mut context),
            ModeState::Events(queue) => queue.update(pass, &context, findings).map(|run| (&queue.state, run)),
            ModeState::Serf(queue) => {
                queue.update(pass, &context, delivery.member_events).map(|run| (&queue.state, run))
            }
            ModeState::Fence(fence) => fence.update(pass, &context, is_ending).map(|run| (&fence.state, run)),
        };
        let Some((state, run)) = started else { return };

        // Start the process. A periodic dry run (`retest`) that is under way is killed first.
        let app = state.app.clone();
        self.cancel_retest(pass.out);
        self.last_start = Some(pass.now);
        self.peers_at_start = pass.world.others().filter(|member| member.state.is_running()).count() as u32;
        self.child = Some(Box::new(HandlerProcess::start(pass.now, pass.out, &self.config, app, run)));
    }

    /// Notes whether the safety rules keep this node from running the handler.
    fn update_blocked(&mut self, pass: &Pass<'_>) {
        if pass.world.allows(self.config.place).is_ok() {
            self.blocked = None;
        } else if self.blocked.is_none() {
            self.blocked = Some(Blocked { since: pass.now, takeover_at: pass.now + TAKEOVER_AFTER });
        }
    }

    /// The longest wait for a run on another node, or for one that this node's previous process has left behind.
    fn wait_for_other_runs(&self, now: Instant) -> Option<Waiting> {
        let mut waits = self.peer_runs.waits();
        for (state, _) in self.tags() {
            waits.push(state.orphan());
        }
        Waiting::longest(now, &waits)
    }

    /// The handler's process, or else that of the handler that had this name before a reload. `retired` are the
    /// handlers that a reload has removed or replaced, and that are still running.
    fn child_or_predecessor<'a>(&'a self, retired: &'a [Handler]) -> Option<&'a HandlerProcess> {
        let predecessor = retired.iter().find(|old| old.config.name == self.config.name);
        self.child.as_deref().or(predecessor.and_then(|old| old.child.as_deref()))
    }

    /// Whether a shutdown keeps the handler from running. A leaving node still runs it if the others cannot take this
    /// node out of DNS.
    fn has_shut_down(&self, world: &World<'_>, shutdown: ShutdownState) -> bool {
        let removes_itself = shutdown == ShutdownState::Leaving && self.has_dropped_site(world);
        !self.starts_runs(shutdown) && !removes_itself
    }

    /// Whether this node is published for a site that another server has dropped from its configuration. That server no
    /// longer has the job, so it cannot remove this node from DNS.
    fn has_dropped_site(&self, world: &World<'_>) -> bool {
        let ModeState::Jobs(jobs) = &self.work else { return false };
        jobs.iter().any(|job| {
            let instances = world.app(&job.app).map_or(&[][..], |app| &app.instances);
            instances.iter().any(|instance| instance.has_dropped())
                && job.record().addresses().iter().any(|address| *address.node == *world.node)
        })
    }

    /// Whether the handler may still start runs. Like a Serf agent, a leaving node still reports its own leave to its
    /// `serf` handlers. A fence can always run, to let visitors in again.
    pub fn starts_runs(&self, shutdown: ShutdownState) -> bool {
        match shutdown {
            _ if self.config.mode == Mode::Fence => true,
            ShutdownState::Running => true,
            ShutdownState::Leaving => self.config.mode == Mode::Serf && !self.config.place.is_one(),
            ShutdownState::Stopping => false,
        }
    }

    /// Whether this is an alert that the safety rules have blocked for [`ALERT_DELAY_MAX`]. An *alert* is a handler with
    /// `"quorum": "off"`, which runs on each side of a partition.
    fn has_alert_waited_too_long(&self, pass: &mut Pass<'_>) -> bool {
        let is_alert = self.config.place == Place::OnePerSide;
        is_alert && self.blocked.is_some_and(|blocked| pass.has_reached(blocked.since + ALERT_DELAY_MAX))
    }
}

/// Updates every job, beginning at the position `next`. Returns the state and the run of the first one that is ready.
/// The later jobs are told that the handler is busy, so they start nothing.
fn update_jobs<'a>(
    jobs: &'a mut [Job],
    next: &mut usize,
    pass: &mut Pass<'_>,
    context: &mut HandlerContext<'_>,
) -> Option<(&'a RunState, Run)> {
    let mut started = None;
    let count = jobs.len();
    for index in (*next..*next + count).map(|index| index % count) {
        if let Some(run) = jobs[index].update(pass, context) {
            started = Some((index, run));
            *next = index + 1;
            context.busy = Some(Waiting::OwnRun);
        }
    }
    started.map(|(index, run)| (&jobs[index].state, run))
}
