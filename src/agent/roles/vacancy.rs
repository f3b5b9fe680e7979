//! The alarm about a *vacancy*: an app has no primary, that is, no server that has the newest data and takes writes.

use core::time::Duration;

use crate::agent::hand_over::alarms::{AlarmChange, LastingFault};
use crate::delivery::{AppDecision, EventKind};
use crate::time::Instant;

/// How long an app may be without a primary before the alarm. A promotion leaves it without one for a moment.
const VACANCY_MAX: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct VacancyAlarm {
    /// When the vacancy becomes an alarm. `None` if there is no vacancy, or if another server reports it.
    alarm_at: Option<Instant>,
    /// Whether the alarm is raised, and whether that was reported.
    fault: LastingFault,
}

impl VacancyAlarm {
    /// Raises or ends the alarm. The decision names one server as the vacancy's *reporter*. Only that server raises the
    /// alarm, so that the operator gets one message.
    pub fn update(&mut self, now: Instant, me: &str, app: &AppDecision) {
        let is_reporter = app.vacancy().is_some_and(|vacancy| vacancy.reporter == me);
        self.alarm_at = if is_reporter { self.alarm_at.or(Some(now + VACANCY_MAX)) } else { None };
        match self.alarm_at {
            None => self.fault.set(false),
            Some(at) if at <= now => self.fault.set(true),
            Some(_) => {}
        }
    }

    /// Returns the start or the end of the alarm once. The start has no text, because the caller describes the vacancy.
    pub fn poll_event(&mut self) -> Option<AlarmChange> {
        let recovery = (EventKind::PrimaryRecovered, "a server is the primary again");
        self.fault.poll_event((EventKind::PrimaryFailing, ""), recovery)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        if self.fault.is_alarm() { None } else { self.alarm_at }
    }
}
