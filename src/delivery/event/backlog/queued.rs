//! One event in a handler's *backlog*, the queue of its unsent events, and when that event is ready to be sent.
//!
//! A *recovery*, which ends an outage, is normally ready at once. An *alarm* is *pending* until its outage has lasted
//! for the handler's setting `after`. With `after` at 30 s, an app that is back after 10 s causes no message at all:
//! its recovery cancels the pending alarm. A handler with the setting `group` writes to people, and delays some alarms
//! for longer.

use core::time::Duration;

use crate::delivery::event::outages::Outages;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::AlertLog;
use crate::delivery::runs::context::Pass;
use crate::tags::Name;
use crate::time::Instant;

/// With `group`, a maintenance is reported in one message when it ends, unless it lasts longer than this.
const MAINT_REPORTED_AFTER: Duration = Duration::from_mins(15);

/// With `group`, the alarm `no-quorum` waits this long if some voter has never been seen. The cluster is then probably
/// still being set up.
const FIRST_QUORUM_WITHIN: Duration = Duration::from_mins(10);

/// If a whole site is overloaded, or its pages lack the text that the check expects, the site's alarm says enough. With
/// `group`, a server of that site only gets its own alarm once it has been down for this long.
const INHIBITED_FOR: Duration = Duration::from_mins(2);

/// How long a site must be low on spares to get an alarm. Servers that reboot together are back by then.
const SPARES_LOW_FOR: Duration = Duration::from_mins(5);

/// With `group`, an alarm that a change of address may have caused waits this long. By then the line is back, and dynamic
/// DNS has followed.
const MOVE_TIME: Duration = Duration::from_mins(3);
/// How long a server takes to notice that its own line is down, and that it has no quorum.
const OWN_LINE_TIME: Duration = Duration::from_secs(30);

/// An event in the backlog.
pub struct Queued {
    pub event: Occurrence,
    pub due: Due,
    /// When this node saw the event.
    pub seen: Instant,
    /// When this node saw the event, in seconds since 1970. It is 0 if the date was unknown.
    pub seen_unix: u64,
    /// How many runs have tried to send the event, including one that is under way.
    pub attempts: u32,
    /// When the outage will have lasted long enough for an alarm.
    pub(super) pending_until: Instant,
    /// Set while a run is sending the event.
    pub(super) is_in_flight: bool,
}

/// Whether a queued event can be made unnecessary by the *log*, which has the alerts that were already sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// The event is dropped if the log has it, or has a newer alert.
    UnlessSent,
    /// The event is sent whatever the log says. An example is a reminder, which repeats an alarm on purpose.
    Always,
}

impl Queued {
    /// Queues an event that was never attempted. An alarm is pending until its outage has lasted for `after`.
    pub(super) fn new(seen: Instant, seen_unix: u64, after: Duration, event: Occurrence) -> Self {
        let pending_until = match &event.outage {
            Some(outage) if event.is_alarm() => {
                let age = Duration::from_secs(seen_unix.saturating_sub(outage.since));
                seen + after.saturating_sub(age)
            }
            _ => seen,
        };
        Self { event, due: Due::UnlessSent, seen, seen_unix, attempts: 0, pending_until, is_in_flight: false }
    }

    /// When the event stops being pending. That is `pending_until`, unless the alarm is *inhibited*: delayed by
    /// [`INHIBITED_FOR`], because its site's alarm already explains it. The alarm about a failed turn is never
    /// inhibited.
    fn fires_at(&self, world: &World<'_>, config: &Config) -> Instant {
        if let Some(wait) = config.group.and_then(|_| wait_for_move(world, &self.event, self.seen)) {
            return self.pending_until.max(self.seen + wait);
        }
        let is_inhibited = self.event.kind == EventKind::AppDown
            && !self.event.is_failed_turn()
            && config.group.is_some()
            && world.app(self.event.app_name()).is_some_and(|app| app.explains_failure_of(&self.event.node));

        if is_inhibited { self.pending_until.max(self.seen + INHIBITED_FOR) } else { self.pending_until }
    }

    /// Whether the event may be sent now. If not, `has_reached` schedules a pass for the time at which it may.
    pub(super) fn is_ready(&self, pass: &mut Pass<'_>, config: &Config, outages: &Outages) -> bool {
        if !pass.has_reached(self.fires_at(pass.world, config)) {
            return false;
        }

        // With `group`, an event that maintenance has caused (`is_planned`) waits while that maintenance lasts.
        let awaits_end_of_maintenance = config.group.is_some()
            && self.due == Due::UnlessSent
            && self.event.is_planned()
            && outages.is_in_maintenance(&self.event.node);
        !awaits_end_of_maintenance || pass.has_reached(self.seen + MAINT_REPORTED_AFTER)
    }

    /// Whether `recovery` makes this alarm unnecessary. That is so if the alarm is still pending. It is also so after a
    /// false alarm, when the member only seemed to be down because this node was cut off.
    pub(super) fn is_cancelled_by(&self, pass: &Pass<'_>, config: &Config, recovery: &Occurrence) -> bool {
        if self.is_in_flight || !recovery.replaces(&self.event) {
            return false;
        }

        // `was_cut` means that the member was running all the time, while this node had no quorum.
        let was_false_alarm = match (&self.event.outage, &recovery.outage) {
            (Some(begun), Some(ended)) => {
                self.event.is_alarm() && ended.was_cut && begun.since == ended.since
            }
            _ => false,
        };
        pass.now < self.fires_at(pass.world, config) || was_false_alarm
    }

    /// Whether the runner could send this event in place of this node. It cannot if this node is sending the event
    /// already, or if the event is *local*: known only to this node, like the loss of its quorum.
    pub(super) fn is_left_to_runner(&self) -> bool {
        !self.is_in_flight && !self.event.kind.is_local()
    }
}

/// How long the alarm waits because a server with a host name causes it when its address changes. `seen` is when the
/// alarm was raised.
fn wait_for_move(world: &World<'_>, event: &Occurrence, seen: Instant) -> Option<Duration> {
    use EventKind::{AppUnreachable, NoQuorum, NodeFailed, WitnessFailing};
    let has_host = |node: &str| world.member(node).is_some_and(|member| member.tags().has(Name::Host));
    let returned = world.member(&event.node).and_then(|member| member.absences.returned);
    match event.kind {
        // The server has had its time to move, has shown up again, and cannot be reached after all.
        NodeFailed
            if has_host(&event.node) && returned.is_some_and(|at| at < seen && seen < at + MOVE_TIME) =>
        {
            Some(2 * OWN_LINE_TIME)
        }
        NodeFailed | NoQuorum | WitnessFailing | AppUnreachable if has_host(&event.node) => Some(MOVE_TIME),
        // While its line is down, such a server takes the others for failed.
        NodeFailed if has_host(world.node) => {
            Some(if world.lacks_quorum() { MOVE_TIME } else { OWN_LINE_TIME })
        }
        _ => None,
    }
}

/// How long an outage must last to get an alarm.
pub(super) fn shortest_outage(world: &World<'_>, config: &Config, kind: EventKind) -> Duration {
    if kind == EventKind::SparesLow {
        return config.after.max(SPARES_LOW_FOR);
    }
    let is_new_cluster = kind == EventKind::NoQuorum && config.group.is_some() && world.never_seen.is_some();
    if is_new_cluster { config.after.max(FIRST_QUORUM_WITHIN) } else { config.after }
}

/// Whether the handler's recipients need not hear of `event`, because its server is only a spare. An alarm that they
/// have got is always followed up.
pub(super) fn is_left_unsaid(world: &World<'_>, config: &Config, log: &AlertLog, event: &Occurrence) -> bool {
    config.group.is_some() && event.is_about_spare(world.apps) && log.open_alarms(event).next().is_none()
}
