//! The setting `group`: how long events are collected before they are sent as one message.
//!
//! With `group` at 30 s, a failure at 12:00:00 is reported at 12:00:30, together with all that has happened since. The
//! message waits some more if DNS is about to *follow* the change, so that it can say "par1 is down and was removed". Only
//! `site-down` skips these waits. The *batch* has the events so far, and the *log* what was sent before.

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
pub(super) const RECOVERY_WAIT_MAX: Duration = Duration::from_secs(180);

/// How much longer than `group` a message about the handlers of many apps waits. That covers their longest backoff, and
/// a round of dry runs.
const HANDLERS_WAIT: Duration = Duration::from_secs(360);

/// How long a further `site-down` waits for others. Sites on the same servers fail within one round of checks. The
/// first is reported at once, and the others together.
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
