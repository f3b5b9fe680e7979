//! The latest states of the *local* subjects, which only this node knows, such as its quorum or an app's hand-over.
//!
//! A subject is in trouble, is fine, or has no state yet. The last two differ: only a subject that is known to be fine
//! ends an alarm from before a restart. Each app has several subjects and nearly all are fine, so those have a compact form.

use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::inputs::world::World;

/// The states of all local subjects.
#[derive(Clone, Default)]
pub struct LocalStates {
    /// The subjects that are in trouble, in the order of their last changes.
    pub alarms: Vec<LocalAlarm>,
    fine: Vec<FineSubjects>,
}

/// A subject that is in trouble.
#[derive(Clone)]
pub struct LocalAlarm {
    pub kind: EventKind,
    pub app: Option<Box<str>>,
    /// The cause in words.
    pub why: Box<str>,
    /// Identifies the cause. If it changes, the alarm is sent again. It may be empty.
    pub key: Box<str>,
}

/// The subjects of one app, or of the node itself, that have been fine. An alarm takes precedence.
#[derive(Clone)]
struct FineSubjects {
    app: Option<Box<str>>,
    /// The event that ends the alarm of each subject.
    recoveries: Vec<EventKind>,
}

impl LocalStates {
    /// Notes the state of a subject. Only an alarm has a cause `why` and a `key`. Without a key, a call that repeats
    /// the current state changes nothing, so the first cause is kept.
    pub fn set(&mut self, kind: EventKind, app: Option<&str>, why: &str, key: &str) {
        if key.is_empty() && self.state(kind.topic(), app) == Some(kind) {
            return;
        }
        self.alarms.retain(|alarm| !alarm.is_about(kind.topic(), app));
        if kind.is_alarm() {
            self.alarms.push(LocalAlarm {
                kind,
                app: app.map(Into::into),
                why: one_line(why),
                key: key.into(),
            });
            return;
        }

        match self.fine.iter_mut().find(|fine| fine.app.as_deref() == app) {
            Some(fine) if fine.recoveries.contains(&kind) => {}
            Some(fine) => fine.recoveries.push(kind),
            None => self.fine.push(FineSubjects { app: app.map(Into::into), recoveries: vec![kind] }),
        }
    }

    /// The alarm or the recovery that describes a subject. `None` if it has no state yet.
    pub fn state(&self, topic: EventKind, app: Option<&str>) -> Option<EventKind> {
        if let Some(alarm) = self.alarm(topic, app) {
            return Some(alarm.kind);
        }
        let fine = self.fine.iter().find(|fine| fine.app.as_deref() == app)?;
        fine.recoveries.iter().copied().find(|kind| kind.topic() == topic)
    }

    pub fn alarm(&self, topic: EventKind, app: Option<&str>) -> Option<&LocalAlarm> {
        self.alarms.iter().find(|alarm| alarm.is_about(topic, app))
    }

    /// Forgets the states of the apps that this node no longer has.
    pub fn forget_removed_apps(&mut self, world: &World<'_>) {
        let exists = |app: Option<&str>| app.is_none_or(|app| world.app(app).is_some());
        self.alarms.retain(|alarm| exists(alarm.app.as_deref()));
        self.fine.retain(|fine| exists(fine.app.as_deref()));
    }
}

impl LocalAlarm {
    fn is_about(&self, topic: EventKind, app: Option<&str>) -> bool {
        self.kind.topic() == topic && self.app.as_deref() == app
    }
}

#[cfg(test)]
mod tests {
    use super::EventKind::{CopyDiffers, NameFailing, NameRecovered};
    use super::*;

    #[test]
    fn a_subject_has_no_state_until_it_gets_one_and_then_has_the_last() {
        let mut states = LocalStates::default();
        for kind in [NameRecovered, NameFailing, NameRecovered, NameFailing] {
            states.set(kind, Some("web"), "", "");
            assert_eq!(states.state(NameFailing, Some("web")), Some(kind));
            assert_eq!(states.alarms.len(), usize::from(kind == NameFailing));
            for (topic, app) in [(CopyDiffers, Some("web")), (NameFailing, Some("api")), (NameFailing, None)]
            {
                assert_eq!(states.state(topic, app), None);
            }
        }
        assert_eq!(states.fine[0].recoveries, [NameRecovered]);
    }
}
