//! The setting `group`: how long events are collected before they are sent as one message.
//!
//! With `group` at 30 s, a failure at 12:00:00 is reported at 12:00:30, together with all that has happened since. The
//! message waits some more if DNS is about to *follow* the change, so that it can say "par1 is down and was removed". Only
//! `site-down` skips these waits. The *batch* has the events so far, and the *log* what was sent before.
//!
//! An *alarm* is an event that begins an outage. `publication` tells what the DNS handlers have published so far.

use core::time::Duration;

use super::EventQueue;
use super::batch::{Batch, Item};
use super::publication::Publication;
use crate::check::Strain;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::safety::ranking::site::SiteState;
use crate::time::Instant;

/// How much longer than `group` a message with an alarm waits for DNS to follow.
const ALARM_WAIT_MAX: Duration = Duration::from_secs(90);

/// How much longer than `group` a message without an alarm waits for DNS to follow. A server that returns has to pass
/// its checks and `hold_up`.
pub(super) const RECOVERY_WAIT_MAX: Duration = Duration::from_mins(3);

/// How much longer than `group` a message waits if there are many apps, and it is only about their handlers. In that
/// time each failed handler has been retried, and the periodic dry runs have reached every handler.
const HANDLERS_WAIT: Duration = Duration::from_mins(6);

/// The first `site-down` is sent at once. Another one that follows within this time waits this long, to be sent
/// together with any further ones. Sites on the same servers usually fail within one interval of their checks.
const MORE_SITES_WAIT: Duration = Duration::from_secs(15);

/// The past moments that decide when the next message may go.
#[derive(Default)]
pub(super) struct SendTimes {
    /// Since when events have been ready to send. The setting `group` counts from then.
    pub ready_since: Option<Instant>,
    /// When this node last sent `site-down`.
    pub site_down_sent_at: Option<Instant>,
}

impl EventQueue {
    /// When the events collected so far are sent as one message. `None` if they need not wait.
    pub(super) fn send_at(
        &self,
        config: &Config,
        publication: Publication<'_>,
        batch: &Batch,
    ) -> Option<Instant> {
        // Events are collected for `window`, from the time `opened`.
        let window = config.group?;
        let mut opened = self.times.ready_since?;

        if let Some(site_down) = batch.current().find(|item| item.event.kind == EventKind::SiteDown) {
            let follows_another =
                self.times.site_down_sent_at.is_some_and(|sent| site_down.seen < sent + MORE_SITES_WAIT);
            return if follows_another { Some(site_down.seen + window.min(MORE_SITES_WAIT)) } else { None };
        }

        if publication.world.has_many_apps() {
            // The handlers of many sites fail, and catch up again, one after another. Wait for all of them, unless
            // the batch also has other news.
            let news = batch.wanted().find(|item| !self.is_about_handlers(config, publication, &item.event));
            let Some(news) = news else {
                return Some(opened + window + HANDLERS_WAIT);
            };
            // The other news gets a full window of its own.
            opened = opened.max(news.seen);
        }

        Some(opened + window + wait_for_outcome(config, publication, batch))
    }

    /// Whether `event` is only about the DNS handlers. That is so if it says that a handler or its periodic dry run
    /// (`retest`) fails or works again. It is also so for a *follow-up*, while other follow-ups are still to come. A
    /// follow-up repeats a sent event, to say that DNS has followed it by now.
    fn is_about_handlers(&self, config: &Config, publication: Publication<'_>, event: &Occurrence) -> bool {
        if matches!(event.kind.topic(), EventKind::HandlerFailing | EventKind::RetestFailing) {
            return true;
        }
        let is_follow_up = self.log.has_sent(event);
        // `lags` says that DNS has not followed that other alert yet.
        is_follow_up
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

/// Whether `event` may be the start of an overload: a server has gone down or returned, and another server of its site
/// has come under strain. It is false if the site already counts as overloaded.
fn may_begin_overload(world: &World<'_>, event: &Occurrence) -> bool {
    let Some(app) = world.app(event.app_name()) else { return false };
    // The site's other servers that are up, and in which no node has found a fault (`is_fit`).
    let mut others =
        app.instances.iter().filter(|server| server.node != event.node && app.status(server).is_fit);

    event.kind.topic() == EventKind::AppDown
        && app.site != SiteState::Overloaded
        && others.any(|server| app.status(server).strain == Some(Strain::Suspected))
}
