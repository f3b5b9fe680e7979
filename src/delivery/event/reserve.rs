//! What a node keeps in its *backlog*, its queue of unsent events, while another node is the runner of an `event`
//! handler.
//!
//! It queues the events that it sees, in case it has to take over. Most of them go when the handler's log of sent
//! alerts shows that the runner has sent them. But the runner may never have seen a short outage, and then its events
//! would stay for ever. So they are also dropped once the outage has been over for a minute, if the runner is idle and
//! so has nothing more to say.

use core::time::Duration;

use super::EventQueue;
use super::backlog::Due;
use super::grouping::RECOVERY_WAIT_MAX;
use super::outages::Outages;
use crate::delivery::inputs::tag::{Availability, Hash, Tag};
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::membership::State;
use crate::time::Instant;

/// How long the events of an outage are kept after it is over, because the runner may have died unnoticed.
const KEEP_ENDED_FOR: Duration = Duration::from_mins(1);

/// A runner that has been idle for this long is not between two attempts, nor waiting for another node's log.
const RUNNER_IDLE_AFTER: Duration = Duration::from_secs(15);

/// What a node that is not the runner remembers between passes.
#[derive(Default)]
pub(super) struct Reserve {
    idle_runner: Option<IdleRunner>,
}

/// Another node is the runner, and its tag shows neither a run nor a failure.
#[derive(Clone, Copy)]
struct IdleRunner {
    tag: Tag,
    since: Instant,
}

impl EventQueue {
    /// Drops the outages that are over, once the runner has had the time to report them.
    pub(super) fn keep_in_reserve(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        outages: &Outages,
        runner: Option<&str>,
    ) {
        let config = handler.config;
        // The backlog drops an app's recovery while its server is failed. If the alarm is still queued and the app is
        // up, queue the recovery again, so that the outage counts as over.
        for recovery in self.backlog.lost_recoveries(pass.world, outages) {
            self.enqueue(pass, config, recovery, Due::UnlessSent);
        }
        // Drop the events that only the runner should send, such as reminders and corrections.
        self.backlog.drop_runners_own();

        self.reserve.idle_runner = runner.and_then(|runner| self.watch_runner(pass, handler, runner));
        let Some(idle) = self.reserve.idle_runner else { return };

        if !self.backlog.is_empty() && pass.has_reached(idle.since + RUNNER_IDLE_AFTER) {
            // The settings `min_interval` and `group` may delay the runner's message, so the events are kept that much
            // longer.
            let grouping = config.group.map_or(Duration::ZERO, |group| group + RECOVERY_WAIT_MAX);
            self.backlog.drop_ended(pass, KEEP_ENDED_FOR + config.min_interval + grouping);
        }
    }

    /// The runner's tag and since when it has been unchanged. `None` unless the runner is alive and idle.
    fn watch_runner(
        &self,
        pass: &Pass<'_>,
        handler: &HandlerContext<'_>,
        runner: &str,
    ) -> Option<IdleRunner> {
        let member = pass.world.member(runner)?;
        let tag = Tag::of(member, &self.state.key)?;

        // `Hash::Unknown` means that the runner's last run has not ended, or has failed. `other_run` is set while this
        // node waits for a run that may be under way elsewhere.
        let is_idle = tag.state == Availability::Idle && tag.hash != Hash::Unknown;
        if !is_idle || member.state != State::Alive || handler.other_run.is_some() {
            return None;
        }
        match self.reserve.idle_runner {
            Some(idle) if idle.tag == tag => Some(idle),
            _ => Some(IdleRunner { tag, since: pass.now }),
        }
    }
}
