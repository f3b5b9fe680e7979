//! Decides whether a run of the handler uses the provider's API, and for which names.
//!
//! The provider limits the account's requests, so a run must first be *admitted* with a priority and its expected cost. The
//! priorities are, from the lowest: `Routine`, `Setup`, `Addition` and `Failover`.
//!
//! A *resync* only compares the records with the published set and corrects them, and a *repair* is a frequent resync while a
//! server is out. If a resync is not admitted, it asks the zone's public name servers, which costs nothing. It insists on the
//! API if they show wrong records. If the API then has the right ones, that answer is remembered as a *false alarm*.

use super::HandlerRun;
use crate::dns::account::{Occasion, Priority};
use crate::dns::error::Result;
use crate::dns::name_servers::NameServerSurvey;
use crate::dns::report::RunOutcome;
use crate::dns::update::Task;
use crate::tools::lookup::limits::{Cost, count_domains};

impl HandlerRun<'_> {
    pub(super) fn start(&self) -> Result<RunOutcome> {
        match Occasion::of(self.environment) {
            Occasion::Work(priority) if self.task.settings.is_dry_run => self.dry_run(priority),
            Occasion::Work(priority) => self.change(priority),
            occasion => self.resync(occasion),
        }
    }

    /// Publishes a change of addresses.
    fn change(&self, priority: Priority) -> Result<RunOutcome> {
        let names = &self.task.settings.names;
        let moved =
            self.environment.list("PICORED_ADD").len() + self.environment.list("PICORED_REMOVE").len();
        self.account.admit(priority, Cost { reads: domains(names), writes: (names.len() * moved) as u32 })?;

        self.account.set_false_alarm(None);
        self.update_all(priority)
    }

    fn dry_run(&self, priority: Priority) -> Result<RunOutcome> {
        let Task { settings, wanted, report, .. } = self.task;
        let zones = domains(&settings.names);

        if let Err(wait) = self.account.admit(priority, Cost { reads: zones, writes: zones }) {
            // An operator still wants to know what would change.
            if priority != Priority::Routine {
                NameServerSurvey::new(self.profile, settings, wanted).pretend(wanted, report);
            }
            return Err(wait);
        }
        self.update_all(priority)
    }

    /// Makes a resync. The name servers are asked instead of the API only if there are no requests left for routine
    /// work.
    fn resync(&self, occasion: Occasion) -> Result<RunOutcome> {
        if self.account.admit(Priority::Routine, cost_of_reading(&self.task.settings.names)).is_ok() {
            return self.update_all(Priority::Routine);
        }

        let survey = NameServerSurvey::new(self.profile, self.task.settings, self.task.wanted);
        // `open` has the names for which the name servers gave wrong addresses, or no usable answer.
        if survey.open.is_empty() {
            self.account.set_false_alarm(None);
            return Ok(RunOutcome::Compared);
        }

        let admit = |priority| self.account.admit(priority, cost_of_reading(&survey.open));
        // A new difference needs the API. If the answer is unknown or a known false alarm, only a repair uses it.
        let has_new_difference =
            survey.difference().is_some_and(|answer| !self.account.is_false_alarm(answer));
        if has_new_difference {
            // While a server is out, the difference is probably its address.
            admit(if occasion == Occasion::Repair { Priority::Failover } else { Priority::Setup })?;
        } else if occasion == Occasion::Resync || admit(Priority::Setup).is_err() {
            return Ok(RunOutcome::NotCompared);
        }

        let has_differed = self.update(&survey.open)?;
        self.account.set_false_alarm(if has_differed { None } else { survey.difference() });
        Ok(RunOutcome::Compared)
    }

    fn update_all(&self, priority: Priority) -> Result<RunOutcome> {
        let result = self.update(&self.task.settings.names);
        if priority == Priority::Routine {
            self.account.handle_routine_run();
        }
        result.map(|_| RunOutcome::Compared)
    }
}

fn cost_of_reading(names: &[String]) -> Cost {
    Cost { reads: domains(names), writes: 0 }
}

/// A guess at the number of zones that `names` are in.
fn domains(names: &[String]) -> u32 {
    count_domains(names.iter().map(String::as_str))
}
