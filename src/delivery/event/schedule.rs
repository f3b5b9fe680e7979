//! Chooses the events for the next run, and when it may start.

use core::time::Duration;

use super::batch::{Batch, Item};
use super::publication::Publication;
use super::{EventQueue, Findings};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::runs::context::{HandlerContext, Turn};
use crate::delivery::runs::waiting::Waiting;
use crate::limits::GROUP_MAX;
use crate::time::Instant;

/// How much longer than `group` a message with an alarm waits for DNS to follow.
const ALARM_WAIT_MAX: Duration = Duration::from_secs(90);
/// The same for other messages. A server that returns has to pass its checks and `hold_up`.
pub(super) const RECOVERY_WAIT_MAX: Duration = Duration::from_secs(180);
/// The same for news about the handlers of many apps. It covers their longest backoff, and a round of dry runs.
const HANDLERS_WAIT: Duration = Duration::from_secs(360);

pub(super) enum Next {
    Idle,
    Wait(Waiting),
    Send(Batch),
    /// The handler wants none of these events, but the log has to follow them.
    LogOnly(Batch),
}

impl EventQueue {
    pub(super) fn next_step(
        &mut self,
        turn: &mut Turn<'_>,
        handler: &HandlerContext<'_>,
        findings: Findings<'_>,
        runner: Option<&str>,
    ) -> Next {
        let config = handler.config;
        let ready = self.backlog.ready(turn, config, findings.outages);
        let chosen = self.choose(config, &ready);
        self.ready_since = if chosen.is_empty() { None } else { self.ready_since.or(Some(turn.now)) };

        if ready.is_empty() {
            return Next::Idle;
        }
        if self.state.retry.gave_up {
            return Next::Wait(Waiting::GaveUp);
        }
        if chosen.is_empty() {
            return match turn.world.allows(config.place) {
                Ok(()) => Next::Wait(self.state.left_to(turn.now, runner)),
                Err(reason) => Next::Wait(Waiting::Safety(reason.clone())),
            };
        }

        let batch = Batch::new(config, &self.backlog, &self.log, findings.outages, &chosen);
        match self.obstacle(turn, handler, findings.publication, &batch) {
            Some(waiting) => Next::Wait(waiting),
            None if batch.is_wanted() => Next::Send(batch),
            None => Next::LogOnly(batch),
        }
    }

    /// The positions among `ready` that this node would send in its next run.
    fn choose(&self, config: &Config, ready: &[usize]) -> Vec<usize> {
        let mut chosen = ready.to_vec();
        chosen.retain(|&position| self.delivers(config, self.backlog.event(position)));
        chosen.truncate(if config.group.is_some() { GROUP_MAX } else { 1 });
        chosen
    }

    /// What `batch` has to wait for. Local events wait for no other node.
    fn obstacle(
        &self,
        turn: &mut Turn<'_>,
        handler: &HandlerContext<'_>,
        publication: Publication<'_>,
        batch: &Batch,
    ) -> Option<Waiting> {
        let config = handler.config;

        let mut timers = Vec::new();
        if batch.is_wanted() {
            let grouping = self.send_at(config, publication, batch).map(|until| Waiting::Group { until });
            timers = vec![self.state.backoff(), self.state.min_interval(config), grouping];
        }
        timers.push(if batch.is_local() { self.state.orphan() } else { handler.other_run.clone() });

        let fetch = self.pending_fetch(turn, handler).filter(|_| !batch.is_local());
        Waiting::longest(turn.now, &timers).or(fetch).or(handler.busy.clone())
    }

    /// A peer's log may show that it has sent these events already.
    fn pending_fetch(&self, turn: &mut Turn<'_>, handler: &HandlerContext<'_>) -> Option<Waiting> {
        let missing = self.replica.missing.iter().find(|(_, missing)| !turn.has_reached(missing.lost_at));
        let peer = missing.map(|(node, _)| node).or(handler.unasked_peer)?;
        Some(Waiting::Fetch { node: peer.clone() })
    }

    /// When the events collected so far are sent as one message. `None` if they need not wait.
    fn send_at(&self, config: &Config, publication: Publication<'_>, batch: &Batch) -> Option<Instant> {
        let window = config.group?;
        let mut opened = self.ready_since?;

        if publication.world.has_many_apps() {
            // The handlers of many sites fail, and catch up again, one after another. Wait for all of them, unless
            // the batch also has other news.
            let news = batch.wanted().find(|item| !self.is_about_handlers(config, publication, &item.event));
            let Some(news) = news else {
                return Some(opened + window + HANDLERS_WAIT);
            };
            opened = opened.max(news.seen);
        }

        Some(opened + window + wait_for_dns(config, publication, batch))
    }

    /// Whether `event` is about failing handlers, or says that DNS has followed while other sites still wait for that.
    fn is_about_handlers(&self, config: &Config, publication: Publication<'_>, event: &Occurrence) -> bool {
        if matches!(event.kind.topic(), EventKind::HandlerFailing | EventKind::RetestFailing) {
            return true;
        }
        self.log.has_sent(event)
            && self.log.iter().any(|alert| alert.needs_follow_up && publication.lags(config, &alert.event))
    }
}

/// A message waits while DNS is about to follow, so that it can report the result.
fn wait_for_dns(config: &Config, publication: Publication<'_>, batch: &Batch) -> Duration {
    if !batch.current().any(|item| publication.is_pending(config, &item.event)) {
        Duration::ZERO
    } else if batch.wanted().any(Item::is_firing) {
        ALARM_WAIT_MAX
    } else {
        RECOVERY_WAIT_MAX
    }
}
