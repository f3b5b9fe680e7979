//! Counts events that could flood the log, and logs each kind at most once a minute.

use core::net::SocketAddr;

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::control::Level;
use crate::limits::LOG_REPEAT;
use crate::time::Instant;
use crate::wire;

/// A kind of throttled event. [`Kind::Bad`] is a malformed message, and holds the index of its error in
/// [`wire::Error::KINDS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Bad(usize),
    NotAllowed,
    Refused,
    SendError,
    JoinFailed,
    SyncFailed,
    NotResolved,
    Conflict,
    ForeignCluster,
    TableFull,
    Late,
    TagsTooLong,
    KeysRefused,
    NewsNotLogged,
}

impl Kind {
    fn name(self) -> LogEvent {
        match self {
            Self::Bad(_) => LogEvent::BadPacket,
            Self::NotAllowed => LogEvent::NotAllowed,
            Self::Refused => LogEvent::Refused,
            Self::SendError => LogEvent::SendError,
            Self::JoinFailed => LogEvent::JoinFailed,
            Self::SyncFailed => LogEvent::SyncFailed,
            Self::NotResolved => LogEvent::NotResolved,
            Self::Conflict => LogEvent::NameConflict,
            Self::ForeignCluster => LogEvent::ForeignCluster,
            Self::TableFull => LogEvent::TableFull,
            Self::Late => LogEvent::LoopLate,
            Self::TagsTooLong => LogEvent::TagsTooLong,
            Self::KeysRefused => LogEvent::KeysRefused,
            Self::NewsNotLogged => LogEvent::NewsNotLogged,
        }
    }
}

/// Counts the events of one kind between two log lines.
struct Slot {
    kind: Kind,
    /// When this kind was last logged.
    logged: Option<Instant>,
    /// When `text` was last updated. `None` if it must not be shown in `status`.
    seen: Option<Instant>,
    /// Occurrences since the last log line.
    pending: u64,
    /// The message of a recent occurrence.
    text: Box<str>,
    /// The peer that `text` is about.
    peer: Option<SocketAddr>,
}

/// The number of `join` targets that are tracked separately. Further ones share a slot.
const TARGETS_MAX: usize = 32;

/// The last logged failure of a `join` target.
struct FailedTarget {
    kind: Kind,
    /// Address or host name.
    name: Box<str>,
    error: Box<str>,
    logged: Instant,
}

/// What is needed to hold repeated messages back.
#[derive(Default)]
pub struct LogThrottle {
    /// One slot for each kind that has occurred.
    slots: Vec<Slot>,
    /// The `join` targets whose failure was logged.
    targets: Vec<FailedTarget>,
    /// The number of members when `similar_names.rs` last compared their names.
    pub members_at_name_check: usize,
    /// Membership's error counters at the last comparison: one for each kind of bad input, and then `not_allowed`,
    /// `refused` and `send_errors`.
    pub counted: [u64; wire::Error::KINDS.len() + 3],
}

impl LogThrottle {
    /// Counts `count` occurrences, whose message `text` builds. Returns an event unless this kind was logged within the
    /// last minute.
    pub fn hit(&mut self, now: Instant, kind: Kind, count: u64, text: impl Fn() -> String) -> Option<Event> {
        self.hit_by(now, kind, count, None, &text)
    }

    /// Like [`Self::hit`], for something that `peer` has caused.
    pub fn hit_by(
        &mut self,
        now: Instant,
        kind: Kind,
        count: u64,
        peer: Option<SocketAddr>,
        text: &dyn Fn() -> String,
    ) -> Option<Event> {
        let index = self.slots.iter().position(|slot| slot.kind == kind).unwrap_or_else(|| {
            let slot = Slot { kind, logged: None, seen: None, pending: 0, text: Box::default(), peer: None };
            self.slots.push(slot);
            self.slots.len() - 1
        });
        let slot = self.slots.get_mut(index)?;
        slot.pending = slot.pending.saturating_add(count);
        // Format the message about once a second, so that a flood stays cheap.
        if slot.seen.is_none_or(|seen| now.since(seen).as_secs() >= 1) || slot.is_due(now) {
            slot.text = text().into();
            (slot.seen, slot.peer) = (Some(now), peer);
        }
        slot.is_due(now).then(|| slot.flush(now))
    }

    /// Records a failure of the `join` target `name`, and returns an event if one is due. The first failure is always
    /// logged. After that only a different error is, at most once a minute.
    pub fn target_failed(
        &mut self,
        now: Instant,
        kind: Kind,
        name: &str,
        error: &str,
        text: &str,
    ) -> Option<Event> {
        let is_full = self.targets.len() >= TARGETS_MAX;
        match self.targets.iter_mut().find(|target| target.kind == kind && *target.name == *name) {
            Some(same) if *same.error == *error || now < same.logged + LOG_REPEAT => return None,
            Some(target) => (target.error, target.logged) = (error.into(), now),
            None if is_full => return self.hit(now, kind, 1, || text.into()),
            None => {
                self.targets.push(FailedTarget { kind, name: name.into(), error: error.into(), logged: now })
            }
        }
        Some(Event::warn(now, kind.name(), text))
    }

    /// Forgets the target's error, so that its next failure is logged.
    pub fn target_reached(&mut self, name: &str) {
        self.targets.retain(|target| *target.name != *name);
    }

    /// Removes this message from [`Self::recent`], because its cause is gone.
    pub fn resolve(&mut self, kind: Kind, text: &str) {
        let matching = self.slots.iter_mut().filter(|slot| slot.kind == kind && *slot.text == *text);
        matching.for_each(|slot| slot.seen = None);
    }

    /// Returns the next event that was held back and is now due. Call it until it returns `None`.
    pub fn poll(&mut self, now: Instant) -> Option<Event> {
        self.slots.iter_mut().find(|slot| slot.pending > 0 && slot.is_due(now)).map(|slot| slot.flush(now))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let pending = self.slots.iter().filter(|slot| slot.pending > 0);
        pending.filter_map(|slot| Some(slot.logged? + LOG_REPEAT)).min()
    }

    /// Returns the last message of `kind` from the past five minutes, for `status`.
    pub fn recent(&self, now: Instant, kind: Kind) -> Option<&str> {
        self.recent_slot(now, kind).map(|slot| &*slot.text)
    }

    /// The peer that the message of [`Self::recent`] is about.
    pub fn recent_peer(&self, now: Instant, kind: Kind) -> Option<SocketAddr> {
        self.recent_slot(now, kind)?.peer
    }

    fn recent_slot(&self, now: Instant, kind: Kind) -> Option<&Slot> {
        let is_recent = |slot: &Slot| slot.seen.is_some_and(|seen| now.since(seen) < 5 * LOG_REPEAT);
        self.slots.iter().find(|slot| slot.kind == kind && is_recent(slot))
    }
}

impl Slot {
    /// Whether this kind may be logged again.
    fn is_due(&self, now: Instant) -> bool {
        self.logged.is_none_or(|at| now >= at + LOG_REPEAT)
    }

    /// Returns the event for the pending occurrences, and counts them as logged.
    fn flush(&mut self, now: Instant) -> Event {
        let count = core::mem::take(&mut self.pending);
        self.logged = Some(now);
        let event = Event::warn(now, self.kind.name(), &*self.text);
        let event = match self.kind {
            Kind::Bad(kind) => event.with("kind", wire::Error::KINDS.get(kind).unwrap_or(&"other")),
            Kind::NewsNotLogged => Event { level: Level::Info, ..event },
            _ => event,
        };
        if count > 1 { event.with("count", &count.to_string()) } else { event }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::time::Duration;

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(secs)
    }

    #[test]
    fn a_flood_of_one_kind_is_one_line_a_minute() {
        let mut log_throttle = LogThrottle::default();
        let mut lines = Vec::new();
        for ms in 0..150_000u64 {
            let now = Instant::from_micros(ms * 1_000);
            lines.extend(log_throttle.hit(now, Kind::Bad(6), 1, || "from 192.0.2.1:7946".into()));
        }
        let counts: Vec<_> = lines.iter().map(Event::log_line).collect();
        assert_eq!(
            counts,
            [
                "event=bad-packet kind=wrong-key: from 192.0.2.1:7946",
                "event=bad-packet kind=wrong-key count=60000: from 192.0.2.1:7946",
                "event=bad-packet kind=wrong-key count=60000: from 192.0.2.1:7946",
            ]
        );
    }

    #[test]
    fn suppressed_events_are_logged_after_a_minute() {
        let mut log_throttle = LogThrottle::default();
        assert!(log_throttle.hit(at(0), Kind::Refused, 1, || "a".into()).is_some());
        assert_eq!(log_throttle.next_deadline(), None);
        assert!(log_throttle.hit(at(10), Kind::Refused, 2, || "b".into()).is_none());
        assert_eq!(log_throttle.next_deadline(), Some(at(60)));
        assert!(log_throttle.poll(at(59)).is_none());
        assert_eq!(log_throttle.poll(at(60)).unwrap().log_line(), "event=refused count=2: b");
        assert!(log_throttle.poll(at(60)).is_none());
    }

    #[test]
    fn each_target_is_logged_once_until_its_error_changes_or_it_is_reached() {
        let mut log_throttle = LogThrottle::default();
        let mut logged = |secs, name: &str, error: &str| {
            log_throttle.target_failed(at(secs), Kind::JoinFailed, name, error, error).is_some()
        };
        assert!(logged(0, "a", "refused") && logged(0, "b", "refused"), "one does not hide the other");
        assert!(!logged(1, "a", "refused") && !logged(500, "a", "refused"));
        assert!(logged(501, "a", "timeout") && !logged(502, "a", "refused"), "to and fro: once a minute");
        assert!(logged(562, "a", "refused"));
        log_throttle.target_reached("a");
        assert!(log_throttle.target_failed(at(563), Kind::JoinFailed, "a", "refused", "").is_some());
        let mut failed = |secs, name: u64| {
            log_throttle.target_failed(at(secs), Kind::NotResolved, &name.to_string(), "no", "").is_some()
        };
        let logged = (0..600).filter(|round| failed(600 + round, round % 100)).count();
        // a and b take two places, so thirty of the hundred names fit.
        assert_eq!(logged, TARGETS_MAX - 2 + 9, "those that fit once each, of the others one a minute");
        assert_eq!(log_throttle.targets.len(), TARGETS_MAX);
    }

    #[test]
    fn every_kind_has_its_own_minute() {
        let mut log_throttle = LogThrottle::default();
        let kinds = [Kind::Bad(0), Kind::Bad(7), Kind::NotAllowed, Kind::JoinFailed, Kind::TagsTooLong];
        for kind in kinds {
            assert!(log_throttle.hit(at(1), kind, 1, String::new).is_some(), "{kind:?}");
        }
        assert!(kinds.into_iter().all(|kind| log_throttle.recent(at(2), kind).is_some()));
        assert!(log_throttle.recent(at(400), Kind::NotAllowed).is_none());
        log_throttle.hit(at(500), Kind::Conflict, 1, || "a".into());
        log_throttle.resolve(Kind::Conflict, "b");
        assert!(log_throttle.recent(at(501), Kind::Conflict).is_some());
        log_throttle.resolve(Kind::Conflict, "a");
        assert!(log_throttle.recent(at(501), Kind::Conflict).is_none());
    }
}
