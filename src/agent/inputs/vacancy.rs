//! The alarm that no server has the newest data and takes writes.

use core::time::Duration;

use super::own_hand_over::{Fault, Finding};
use crate::delivery::{AppDecision, EventKind};
use crate::time::Instant;

/// In a promotion, no server is the primary for a moment.
const VACANCY_MAX: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct Vacancy {
    alarm_at: Option<Instant>,
    fault: Fault,
}

impl Vacancy {
    /// One server raises it, so that there is one message.
    pub fn update(&mut self, now: Instant, me: &str, app: &AppDecision) {
        let is_mine = app.vacancy().is_some_and(|vacancy| vacancy.reporter == me);
        self.alarm_at = is_mine.then(|| self.alarm_at.unwrap_or(now + VACANCY_MAX));
        match self.alarm_at {
            None => self.fault.set(false),
            Some(at) if at <= now => self.fault.set(true),
            Some(_) => {}
        }
    }

    pub fn poll_event(&mut self) -> Option<Finding> {
        let recovery = (EventKind::PrimaryRecovered, "a server is the primary again");
        self.fault.poll_event((EventKind::PrimaryFailing, ""), recovery)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.alarm_at.filter(|_| !self.fault.is_alarm())
    }
}
