//! The handlers' part of a pass: enforces timeouts, and starts the runs that are due.
//!
//! The agent calls `Delivery::update` once it has decided on the desired sets. The handlers that change something go
//! first. The `event` handlers come after them, because their messages say what the others have done. They are told of
//! *outages*, which are kept once for each *audience*: the handlers with the setting `group`, and those without it.
//!
//! At the end, the periodic dry runs (*retests*) are started, and the *audit*, which asks the name servers whether they
//! show the published sets.

use super::Delivery;
use super::event::{Audience, Audiences, OutageFindings, Publication};
use super::handler::{DeliveryContext, Handler, ModeState, ShutdownState};
use super::inputs::config::{Config, Mode};
use super::inputs::occurrence::Occurrence;
use super::inputs::world::World;
use super::job::Job;
use super::runs::context::Pass;
use crate::time::Instant;

impl Delivery {
    /// Enforces timeouts and starts the runs that are due.
    pub fn update(&mut self, now: Instant, world: &World<'_>) {
        // Count each program's runs and jobs, for the limits on how many runs may start.
        self.out.pace.count(
            self.handlers.iter().chain(&self.retired).map(|handler| (&handler.config, handler.load())),
        );
        self.update_handlers(now, world);
        self.start_retests(now, world);
        if !self.is_auditing && self.shutdown == ShutdownState::Running {
            self.start_audit(now, world);
        }
    }

    fn update_handlers(&mut self, now: Instant, world: &World<'_>) {
        // The member events that are ready for the `serf` handlers.
        let member_events = self.member_events.as_mut().map(|events| events.flush(now)).unwrap_or_default();
        let mut pass = Pass { now, world, out: &mut self.out };
        // `retired` are the handlers that a reload has removed, and whose runs have not ended.
        for handler in self.handlers.iter_mut().chain(&mut self.retired) {
            enforce_timeouts(&mut pass, handler);
        }

        let context = DeliveryContext {
            shutdown: self.shutdown,
            retired: &self.retired,
            unasked_peer: self.fetcher.unasked_peer(),
            member_events: &member_events,
        };
        let (mut event_handlers, mut others): (Vec<&mut Handler>, Vec<&mut Handler>) =
            self.handlers.iter_mut().partition(|handler| handler.config.mode == Mode::Event);
        update_longest_idle_first(&mut pass, &context, &mut others);

        // The events that the agent has reported since the last pass, such as a node that has joined.
        let news = core::mem::take(&mut self.news);
        if !event_handlers.is_empty() {
            let jobs: Vec<_> = others.iter().flat_map(|handler| handler.jobs()).collect();
            update_event_handlers(&mut pass, &context, &mut event_handlers, &mut self.outages, &jobs, &news);
        }
    }
}

/// Signals the handler's run and its dry run, if they take too long.
fn enforce_timeouts(pass: &mut Pass<'_>, handler: &mut Handler) {
    let dry_run = handler.retest.as_mut().and_then(|retest| retest.child.as_mut());
    for child in handler.child.iter_mut().chain(dry_run) {
        child.enforce_timeout(pass, &handler.config);
    }
}

/// Asks the handler that has not run for longest first, so that a limit on the rate of runs starves none.
fn update_longest_idle_first(
    pass: &mut Pass<'_>,
    context: &DeliveryContext<'_>,
    handlers: &mut [&mut Handler],
) {
    let mut order: Vec<usize> = (0..handlers.len()).collect();
    order.sort_by_key(|&index| handlers[index].last_start);
    for index in order {
        handlers[index].update(pass, context, None);
    }
}

/// Brings each audience's outages up to date, and gives the changes to its handlers. Until this node has settled after
/// its start, it knows too little of the cluster, and the handlers get no findings.
fn update_event_handlers(
    pass: &mut Pass<'_>,
    context: &DeliveryContext<'_>,
    handlers: &mut [&mut Handler],
    audiences: &mut Audiences,
    jobs: &[(&Config, &Job)],
    news: &[Occurrence],
) {
    let world = pass.world;
    // This tells the messages what the jobs have published.
    let publication = Publication { world, jobs };
    if world.is_past_settle {
        // Raise or end the alarm about this node's own handlers.
        super::handler_alarm::review(audiences, jobs, handlers);
    }

    for outages in audiences.iter_mut() {
        let events = world.is_past_settle.then(|| {
            outages.forget_spares(world, &|alarm| {
                handlers.iter().any(|handler| has_told_people(handler, alarm))
            });
            outages.review(pass, publication, news)
        });
        let findings = events.as_deref().map(|events| OutageFindings { outages, events, publication });
        for handler in handlers.iter_mut() {
            if Audience::of(&handler.config) == outages.audience {
                handler.update(pass, context, findings);
            }
        }
    }
}

/// Whether the handler writes to people, and has sent an alarm about the subject of `alarm`.
fn has_told_people(handler: &Handler, alarm: &Occurrence) -> bool {
    let ModeState::Events(queue) = &handler.work else { return false };
    Audience::of(&handler.config) == Audience::People && queue.log.open_alarms(alarm).next().is_some()
}
