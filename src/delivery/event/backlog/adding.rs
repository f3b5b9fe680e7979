//! Adds an event to a handler's *backlog*, the queue of its unsent events, unless nobody needs to hear of it. The *log*
//! has the events that were already sent.
//!
//! An *alarm* begins an outage, and a *recovery* ends it. A later event *replaces* an earlier one about the same
//! subject, such as an app on a node. An alarm is *open* if it is queued or sent, and no recovery has followed. Two
//! events can cancel each other: an `app-down` waits until its outage has lasted for the handler's setting
//! `after`. If `app-up` comes before that, both are dropped.

use super::queued::{is_left_unsaid, shortest_outage};
use super::{Backlog, Due, Queued};
use crate::delivery::event::filter;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::records::alert_log::AlertLog;
use crate::delivery::runs::context::Pass;

/// The recoveries that are only sent if their alarm is open. Others, such as `app-up`, may be news by themselves.
const ONLY_CLOSING: &[EventKind] = &[
    EventKind::HandlerRecovered,
    EventKind::AppRemoved,
    EventKind::CertificateRenewed,
    EventKind::NameRecovered,
    EventKind::CopyRecovered,
    EventKind::HandOverRecovered,
    EventKind::StandbyRecovered,
    EventKind::DataCopyRecovered,
    EventKind::WritesRecovered,
    EventKind::PrimaryRecovered,
    EventKind::SetupRecovered,
    EventKind::RenewalRecovered,
    EventKind::SparesRecovered,
];

impl Backlog {
    /// Adds an event, unless nobody needs to hear of it. `due` is `UnlessSent` for an ordinary event, and `Always` for
    /// one that must go out whatever the log says, such as a reminder.
    pub fn push(&mut self, pass: &Pass<'_>, config: &Config, log: &AlertLog, event: Occurrence, due: Due) {
        let world = pass.world;

        // An event is kept if it replaces an open alarm. Otherwise it must be news, on a topic that the handler
        // follows.
        let needs_open_alarm = due == Due::UnlessSent && ONLY_CLOSING.contains(&event.kind);
        let is_news = !needs_open_alarm
            && filter::follows(config, world.node, &event)
            && !is_left_unsaid(world, config, log, &event);
        if !is_news && !self.has_open_alarm(log, &event) {
            return;
        }

        // A handler with the setting `group` writes to people, who should see a site's repeated failure as one outage.
        if event.is_alarm() && event.kind.is_about_site() && config.group.is_some() {
            self.cancel_recovery(&event);
        }
        // A recovery cancels the alarms that have become needless. If nobody has heard of the outage, the recovery is
        // dropped too. `node-left` is kept, because it is news even without an alarm.
        if !event.is_alarm() {
            let cancelled = self.cancel_alarms(pass, config, &event);
            let was_never_reported = cancelled > 0 && !self.has_open_alarm(log, &event);
            if was_never_reported && event.kind != EventKind::NodeLeft {
                return;
            }
        }

        if self.is_full() {
            self.drop_oldest();
        }
        // `after` is how long an outage must last before its alarm is sent.
        let after = shortest_outage(world, config, event.kind);
        self.queue.push(Queued { due, ..Queued::new(pass.now, world.unix_now, after, event) });
    }

    /// Whether `event` replaces an alarm, be it queued or sent.
    fn has_open_alarm(&self, log: &AlertLog, event: &Occurrence) -> bool {
        match self.queue.iter().rfind(|queued| event.replaces(&queued.event)) {
            Some(last) => last.event.is_alarm(),
            None => log.open_alarms(event).next().is_some(),
        }
    }

    /// Drops the waiting alarms that `recovery` shows to be needless. Returns their number.
    fn cancel_alarms(&mut self, pass: &Pass<'_>, config: &Config, recovery: &Occurrence) -> usize {
        let before = self.queue.len();
        self.queue.retain(|queued| !queued.is_cancelled_by(pass, config, recovery));
        before - self.queue.len()
    }

    /// Drops the waiting recovery that `alarm` replaces. A site that fails again before its recovery was sent has had
    /// only one outage, and needs no second alarm.
    fn cancel_recovery(&mut self, alarm: &Occurrence) {
        self.queue.retain(|queued| {
            let is_unsent_recovery = queued.attempts == 0 && !queued.event.is_alarm();
            !(is_unsent_recovery && alarm.replaces(&queued.event))
        });
    }

    /// Drops one event to make room: the oldest that is neither being sent nor about a whole site. Events about sites
    /// are spared because they say more than those about single servers. If there is no such event, the oldest of all
    /// is dropped.
    fn drop_oldest(&mut self) {
        let oldest =
            self.queue.iter().position(|queued| !queued.is_in_flight && !queued.event.kind.is_about_site());
        self.queue.remove(oldest.unwrap_or(0));
        self.dropped += 1;
    }
}
