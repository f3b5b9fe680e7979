//! Chooses the events for the next run, and when it may start.
//!
//! The events wait in the *backlog*, and those of one run are a *batch*. Without `group`, a batch is one event. With it,
//! events are collected for that long. The message then waits some more if DNS is about to *follow*, so that it can say
//! "par1 is down and was removed". Only `site-down` skips these waits.
//!
//! A *local* event is one that only this node knows of. The *log* notes what the handler has sent, on any node.

use core::time::Duration;

use super::batch::{Batch, Item};
use super::outages::Outages;
use super::publication::Publication;
use super::{EventQueue, OutageFindings};
use crate::check::Strain;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::delivery::runs::waiting::Waiting;
use crate::limits::GROUP_MAX;
use crate::safety::ranking::site::SiteState;
use crate::time::Instant;

/// How much longer than `group` a message with an alarm waits for DNS to follow.
const ALARM_WAIT_MAX: Duration = Duration::from_secs(90);
/// How much longer than `group` a message without an alarm waits for DNS to follow. A server that returns has to pass
/// its checks and `hold_up`.
pub(super) const RECOVERY_WAIT_MAX: Duration = Duration::from_secs(180);
/// How much longer than `group` a message about the handlers of many apps waits. That covers their longest backoff, and
/// a round of dry runs.
const HANDLERS_WAIT: Duration = Duration::from_secs(360);
/// How long a further `site-down` waits for others. Sites on the same servers fail within one round of checks. The
/// first is reported at once, and the others together.
const MORE_SITES_WAIT: Duration = Duration::from_secs(15);

pub(super) enum NextStep {
    Idle,
    Wait(Waiting),
    Send(Batch),
    /// The handler wants none of these events, but the log has to follow them.
    LogOnly(Batch),
}

impl EventQueue {
    pub(super) fn next_step(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        findings: OutageFindings<'_>,
        runner: Option<&str>,
    ) -> NextStep {
        let config = handler.config;
        let ready = self.backlog.ready(pass, config, findings.outages);
        let chosen = self.choose(config, findings.outages, &ready);
        self.ready_since = if chosen.is_empty() { None } else { self.ready_since.or(Some(pass.now)) };

        if ready.is_empty() {
            return NextStep::Idle;
        }
        if self.state.retry.gave_up {
            return NextStep::Wait(Waiting::GaveUp);
        }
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

        chosen.retain(|&position| self.delivers(config, self.backlog.event(position)));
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

        let mut timers = Vec::new();
        if batch.is_wanted() {
            let grouping = self.send_at(config, publication, batch).map(|until| Waiting::Group { until });
            timers = vec![self.state.backoff(), self.state.min_interval(config), grouping];
        }
        timers.push(if batch.is_local() { self.state.orphan() } else { handler.other_run.clone() });

        let fetch = self.pending_fetch(pass, handler).filter(|_| !batch.is_local());
        Waiting::longest(pass.now, &timers).or(fetch).or(handler.busy.clone())
    }

    /// The wait for a peer's log, which may show that the peer has sent these events already.
    fn pending_fetch(&self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) -> Option<Waiting> {
        let missing = self.replica.missing.iter().find(|(_, missing)| !pass.has_reached(missing.lost_at));
        let peer = missing.map(|(node, _)| node).or(handler.unasked_peer)?;
        Some(Waiting::Fetch { node: peer.clone() })
    }

    /// When the events collected so far are sent as one message. `None` if they need not wait.
    fn send_at(&self, config: &Config, publication: Publication<'_>, batch: &Batch) -> Option<Instant> {
        let window = config.group?;
        let mut opened = self.ready_since?;

        if let Some(site_down) = batch.current().find(|item| item.event.kind == EventKind::SiteDown) {
            let follows_another =
                self.site_down_sent_at.is_some_and(|sent| site_down.seen < sent + MORE_SITES_WAIT);
            return if follows_another { Some(site_down.seen + window.min(MORE_SITES_WAIT)) } else { None };
        }

        if publication.world.has_many_apps() {
            // The handlers of many sites fail, and catch up again, one after another. Wait for all of them, unless
            // the batch also has other news.
            let news = batch.wanted().find(|item| !self.is_about_handlers(config, publication, &item.event));
            let Some(news) = news else {
                return Some(opened + window + HANDLERS_WAIT);
            };
            opened = opened.max(news.seen);
        }

        Some(opened + window + wait_for_outcome(config, publication, batch))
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

/// How much longer than `group` the message waits. It waits while DNS is about to follow or the site may turn out to be
/// overloaded, so that it can report the outcome.
fn wait_for_outcome(config: &Config, publication: Publication<'_>, batch: &Batch) -> Duration {
    let is_pending = batch.current().any(|item| {
        publication.is_pending(config, &item.event) || may_begin_overload(publication.world, &item.event)
    });

    if !is_pending {
        Duration::ZERO
    } else if batch.wanted().any(Item::is_firing) {
        ALARM_WAIT_MAX
    } else {
        RECOVERY_WAIT_MAX
    }
}

/// Whether a server has gone down or returned while another one of its site is starting to fail too.
fn may_begin_overload(world: &World<'_>, event: &Occurrence) -> bool {
    let Some(app) = world.app(event.app_name()) else { return false };
    let mut others =
        app.instances.iter().filter(|server| server.node != event.node && app.status(server).is_fit);

    event.kind.topic() == EventKind::AppDown
        && app.site != SiteState::Overloaded
        && others.any(|server| app.status(server).strain == Some(Strain::Suspected))
}
