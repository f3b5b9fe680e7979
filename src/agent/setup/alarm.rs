//! The alarm that the servers' configuration files differ. It is raised only if a difference lasts, and by only one of the
//! servers, the reporter. Each pass calls [`SetupAlarm::update`].

use core::time::Duration;

use super::SetupFault;
use crate::delivery::EventKind;
use crate::membership::{Member, State};
use crate::time::Instant;

/// How long the files may differ before the alarm. It leaves time to install a new file on one server after the other.
const ALARM_AFTER: Duration = Duration::from_mins(10);
/// The same for a server that is too old, or that a file lacks. No certificate challenges are relayed for the latter.
const URGENT_ALARM_AFTER: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct SetupAlarm {
    /// Since when the running members' files have differed.
    differs_since: Option<Instant>,
    /// When the alarm will be raised, if the difference lasts.
    due: Option<Instant>,
    /// Whether the alarm is raised, by this node or by another reporter. `None` until this process has decided.
    is_raised: Option<bool>,
}

impl SetupAlarm {
    /// Returns the alarm's new state with its text, if that has changed. The servers in the setting `retired` are out
    /// of service, and are not compared.
    pub fn update<'a>(
        &mut self,
        now: Instant,
        me: &str,
        members: impl Iterator<Item = &'a Member> + Clone,
        retired: &[Box<str>],
    ) -> Option<(EventKind, String)> {
        self.due = None;
        let Some(fault) = SetupFault::among_running(members.clone(), retired) else {
            self.differs_since = None;
            return self.end(members, retired);
        };

        // Wait until the difference has lasted long enough.
        let wait = if fault.is_urgent { URGENT_ALARM_AFTER } else { ALARM_AFTER };
        let due = *self.differs_since.get_or_insert(now) + wait;
        if now < due {
            self.due = Some(due);
            return None;
        }
        if self.is_raised == Some(true) {
            return None;
        }
        // There is no reporter if no server has alerts in its file.
        let Some(reporter) = fault.reporter else {
            self.is_raised = None;
            return None;
        };
        self.is_raised = Some(true);
        if reporter == me { Some((EventKind::SetupDiffers, fault.text)) } else { None }
    }

    /// Ends the alarm if all members agree. Failed members count here, because they still have their file.
    fn end<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member>,
        retired: &[Box<str>],
    ) -> Option<(EventKind, String)> {
        let mut staying = members.filter(|member| member.state != State::Left);
        if self.is_raised == Some(false) || SetupFault::among(&mut staying, retired).is_some() {
            return None;
        }
        self.is_raised = Some(false);
        Some((EventKind::SetupRecovered, String::new()))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}
