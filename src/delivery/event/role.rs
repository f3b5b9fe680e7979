//! Whether this node is the runner of an `event` handler, and so which events it sends.
//!
//! With `where: one`, the nodes compute the runner from their tags, and it sends the events for the whole cluster. The
//! other nodes only send their *local* events, which no other node knows of, such as the loss of their quorum. With any
//! other `where`, each node sends all of its events. An *alert* is a handler with `"quorum": "off"`
//! (`Place::OnePerSide`), which has a runner on each side of a partition.

use super::EventQueue;
use super::in_flight::InFlight;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::tag::{Availability, Tag};
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::output::{HandlerStatus, Phase};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;

/// This node's part in running the handler.
#[derive(Default)]
pub(super) struct Role {
    /// Since when this node has been the runner, if it is.
    pub runner_since: Option<Instant>,
    /// Set while this node has packet loss. Its messages would be slow or lost, so other nodes go first.
    has_packet_loss: bool,
    /// This node had no quorum when its last run started, so it may have been cut off.
    pub ran_without_quorum: bool,
}

impl EventQueue {
    /// Finds the runner, and notes whether it is this node.
    pub(super) fn update_role<'w>(
        &mut self,
        pass: &mut Pass<'w>,
        handler: &HandlerContext<'_>,
    ) -> Option<&'w str> {
        let (world, config) = (pass.world, handler.config);
        self.update_availability(pass, handler);
        // Elect the runner, leaving out the members that have restarted and whose failure is not reported yet.
        let runner = self
            .state
            .runner_without(config, world, self.tag(), &|member| self.has_unreported_restart(config, member));

        let is_runner = match world.allows(config.place) {
            Ok(()) => runner == Some(world.node),
            // The safety rules block this node. If they have blocked an alert for too long and no other node is the
            // runner, this node runs it all the same.
            Err(_) => handler.alert_waited_too_long && runner.is_none_or(|runner| runner == world.node),
        };
        if is_runner {
            self.role.runner_since.get_or_insert(pass.now);
        } else {
            self.role.runner_since = None;
        }
        runner
    }

    /// Updates what this node's tag says about its availability.
    pub(super) fn update_availability(&mut self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) {
        // The tag only shows a run that other nodes have to wait for. They need not wait for one that has only local
        // events, or whose process has survived KILL.
        let is_awaited = self.in_flight.as_ref().is_some_and(InFlight::concerns_peers);
        let is_running = is_awaited && !handler.run_is_stuck;
        self.state.update_availability(pass, is_running, handler.wants_takeover, self.tag().number);
        self.role.has_packet_loss =
            pass.world.member(pass.world.node).is_some_and(|me| me.tags().has(Name::PacketLoss));
    }

    /// Whether `member` has restarted, and the alarm about its failure is still waiting. A server cannot report its own
    /// reboot, so it must not be the runner until that alarm is sent.
    fn has_unreported_restart(&self, config: &Config, member: &Member) -> bool {
        // `returned` is when the member's last absence ended. `paused` is when the last absence ended that its process
        // survived. If `returned` is later, the member came back with a new process.
        let has_restarted = member.absences.returned > member.absences.paused;
        if !has_restarted || config.place != Place::OnePerSide {
            return false;
        }
        self.backlog.events().any(|event| {
            event.kind == EventKind::NodeFailed && event.node == member.name && !event.is_planned()
        })
    }

    pub fn is_runner(&self) -> bool {
        self.role.runner_since.is_some()
    }

    /// Whether this node sends all of the handler's events, and not only its local ones.
    pub(super) fn sends_all(&self, config: &Config) -> bool {
        !config.place.is_one() || self.is_runner()
    }

    /// Whether an event is waiting that only this node can send.
    pub fn has_local_events(&self) -> bool {
        self.backlog.events().any(|event| event.kind.is_local())
    }

    /// Whether this node sends `event`. It always sends its local events, whatever `where` says, because no other node
    /// knows of them.
    pub(super) fn sends(&self, config: &Config, event: &Occurrence) -> bool {
        self.sends_all(config) || event.kind.is_local()
    }

    /// This node's tag for the handler. With packet loss it shows `Paused`, so that another node becomes the runner.
    pub fn tag(&self) -> Tag {
        self.replica.tag(match self.state.availability {
            Availability::Idle if self.role.has_packet_loss => Availability::Paused,
            availability => availability,
        })
    }

    /// The handler's line in `picored status`. An idle handler *stands back* if this node lets others go first, or has
    /// given up after a fatal exit code.
    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let status = self.state.status(config, world, self.tag());
        let is_paused = config.place.is_one() && self.state.availability == Availability::Paused;
        let is_unavailable = is_paused || self.state.retry.gave_up;
        if status.phase == Phase::Idle && is_unavailable {
            HandlerStatus { phase: Phase::StandsBack, ..status }
        } else {
            status
        }
    }
}
