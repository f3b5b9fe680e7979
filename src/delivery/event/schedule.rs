//! Chooses the events for the next run of an `event` handler, and says what that run has to wait for.
//!
//! The events wait in the *backlog*, and those of one run are a *batch*. Without the setting `group`, a batch is one event.
//! With it, `grouping.rs` says for how long events are collected. A *local* event is one that only this node knows of. The
//! *log* notes what the handler has sent, on any node.

use super::batch::Batch;
use super::outages::Outages;
use super::publication::Publication;
use super::{EventQueue, OutageFindings};
use crate::delivery::inputs::config::Config;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::waiting::Waiting;
use crate::limits::GROUP_MAX;

/// What the handler does next in this pass.
pub(super) enum NextStep {
    /// No event is ready.
    Idle,
    /// Events are ready, but cannot be sent from here now.
    Wait(Waiting),
    Send(Batch),
    /// The handler wants none of these events, but the log has to follow them.
    LogOnly(Batch),
}

impl EventQueue {
    /// Decides what to do with the backlog now.
    pub(super) fn next_step(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: OutageFindings<'_>,
        runner: Option<&str>,
    ) -> NextStep {
        let config = handler.config;
        // `ready` has the backlog's positions of the events that could be sent now, and `chosen` those that this node
        // would send.
        let ready = self.backlog.ready(pass, config, findings.outages);
        let chosen = self.choose(config, findings.outages, &ready);
        // The wait of the setting `group` counts from this time.
        self.times.ready_since =
            if chosen.is_empty() { None } else { self.times.ready_since.or(Some(pass.now)) };

        if ready.is_empty() {
            return NextStep::Idle;
        }
        // The handler has exited with a fatal code, and does not run here until a reload.
        if self.state.retry.gave_up {
            return NextStep::Wait(Waiting::GaveUp);
        }
        // Events are ready, but this node is not the one to send them.
        if chosen.is_empty() {
            return match pass.world.allows(config.place) {
                Ok(()) => NextStep::Wait(self.state.left_to(pass.now, runner)),
                Err(reason) => NextStep::Wait(Waiting::Safety(reason.clone())),
            };
        }

        let batch = Batch::new(config, &self.backlog, &self.log, findings.outages, &chosen);
        match self.obstacle(pass, handler, findings.publication, &batch) {
            Some(waiting) => NextStep::Wait(waiting),
            None if batch.is_wanted() => NextStep::Send(batch),
            None => NextStep::LogOnly(batch),
        }
    }

    /// The positions among `ready` that this node would send in its next run. Sites with an outage jump the queue.
    fn choose(&self, config: &Config, outages: &Outages, ready: &[usize]) -> Vec<usize> {
        let (mut chosen, others): (Vec<usize>, Vec<usize>) = ready.iter().partition(|&&position| {
            let event = self.backlog.event(position);
            event.kind.is_about_site() && outages.alarm_about(event).is_some()
        });
        chosen.extend(others);

        chosen.retain(|&position| self.sends(config, self.backlog.event(position)));
        chosen.truncate(if config.group.is_some() { GROUP_MAX } else { 1 });
        chosen
    }

    /// What `batch` has to wait for. Local events wait for no other node.
    fn obstacle(
        &self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        publication: Publication<'_>,
        batch: &Batch,
    ) -> Option<Waiting> {
        let config = handler.config;

        // The delays of a run apply only if the handler wants the batch. Otherwise no run is needed.
        let mut timers = Vec::new();
        if batch.is_wanted() {
            let grouping = self.send_at(config, publication, batch).map(|until| Waiting::Group { until });
            timers = vec![self.state.backoff(), self.state.min_interval(config), grouping];
        }
        // A local batch waits only for an *orphan*, a run that this node started before its restart. Any other batch
        // also waits for the runs of other nodes.
        timers.push(if batch.is_local() { self.state.orphan() } else { handler.other_run.clone() });

        let fetch = self.pending_fetch(pass, handler).filter(|_| !batch.is_local());
        // `busy` is set while the handler is running here, or picored is shutting down.
        Waiting::longest(pass.now, &timers).or(fetch).or(handler.busy.clone())
    }

    /// The wait for a peer's log, which may show that the peer has sent these events already.
    fn pending_fetch(&self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) -> Option<Waiting> {
        // First a peer whose tag shows a run that this node does not know, until the search for that run ends at
        // `lost_at`. Otherwise a peer that was never asked.
        let missing = self.replica.missing.iter().find(|(_, missing)| !pass.has_reached(missing.lost_at));
        let peer = missing.map(|(node, _)| node).or(handler.unasked_peer)?;
        Some(Waiting::Fetch { node: peer.clone() })
    }
}
