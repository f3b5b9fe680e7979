//! Decides whether a run of the DNS handler uses the provider's API, and for which names.
//!
//! The provider limits the account's requests, so a run must first be *admitted* with a priority and its expected
//! number of requests. The higher the priority, the more of the limit it may use. From the lowest, the priorities are
//! `Routine`, `Setup`, `Addition` and `Failover`.
//!
//! A *resync* is a periodic run that has no change to publish. It compares the records with the published set, and
//! corrects them. A *repair* is a resync that the daemon makes more often because a server is out.
//!
//! If a resync is not admitted as `Routine`, it asks the zone's public name servers, which costs no request. If they
//! show wrong records, it asks for admission again with a higher priority. The API may then turn out to have the right
//! records. The name servers' answer is then remembered as a *false alarm*, so that the next resync does not spend
//! requests on it.

use super::HandlerRun;
use crate::dns::account::{Occasion, Priority};
use crate::dns::error::Result;
use crate::dns::name_servers::NameServerSurvey;
use crate::dns::report::RunOutcome;
use crate::dns::update::Task;
use crate::tools::lookup::limits::{Cost, count_domains};

impl HandlerRun<'_> {
    /// Makes the run: a dry run, a change or a resync, as the daemon's variables say.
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
        let changed_addresses =
            self.environment.list("PICORED_ADD").len() + self.environment.list("PICORED_REMOVE").len();
        self.account.admit(
            priority,
            Cost { reads: estimate_zones(names), writes: (names.len() * changed_addresses) as u32 },
        )?;

        // The records are about to change, so forget the last false alarm.
        self.account.set_false_alarm(None);
        self.update_all(priority)
    }

    /// Makes a dry run, which reads each zone and tests the token with one write that changes nothing.
    fn dry_run(&self, priority: Priority) -> Result<RunOutcome> {
        let Task { settings, wanted, report, .. } = self.task;
        let zones = estimate_zones(&settings.names);

        if let Err(wait) = self.account.admit(priority, Cost { reads: zones, writes: zones }) {
            // A routine dry run is the daemon's periodic test. For any other, an operator wants to know what would
            // change, so report that from the name servers' answers.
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
        // The names for which the name servers gave wrong addresses, or no usable answer.
        let doubtful_names = &survey.open;
        if doubtful_names.is_empty() {
            self.account.set_false_alarm(None);
            return Ok(RunOutcome::Compared);
        }

        let admit = |priority| self.account.admit(priority, cost_of_reading(doubtful_names));
        // `difference` is a hash of the wrong records that the name servers have shown, if any.
        let has_new_difference =
            survey.difference().is_some_and(|answer| !self.account.is_false_alarm(answer));
        if has_new_difference {
            // During a repair, the wrong record is probably the address of the server that is out, which is urgent.
            admit(if occasion == Occasion::Repair { Priority::Failover } else { Priority::Setup })?;
        } else if occasion == Occasion::Resync || admit(Priority::Setup).is_err() {
            // The name servers gave no usable answer, or a known false alarm. Only a repair goes on to the API then,
            // and only if it is admitted as `Setup`.
            return Ok(RunOutcome::NotCompared);
        }

        // If the API has the right records after all, the name servers' answer was a false alarm.
        let has_differed = self.update(doubtful_names)?;
        self.account.set_false_alarm(if has_differed { None } else { survey.difference() });
        Ok(RunOutcome::Compared)
    }

    /// Updates all configured names through the API. The run must have been admitted with `priority`.
    fn update_all(&self, priority: Priority) -> Result<RunOutcome> {
        let result = self.update(&self.task.settings.names);
        if priority == Priority::Routine {
            self.account.handle_routine_run();
        }
        result.map(|_| RunOutcome::Compared)
    }
}

fn cost_of_reading(names: &[String]) -> Cost {
    Cost { reads: estimate_zones(names), writes: 0 }
}

/// A guess at the number of zones that `names` are in.
fn estimate_zones(names: &[String]) -> u32 {
    count_domains(names.iter().map(String::as_str))
}
