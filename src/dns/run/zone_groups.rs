//! Groups a run's names by their zones, and updates the zones side by side.
//!
//! A zone that fails does not stop the others. Their failures are joined into one error at the end.

use core::time::Duration;

use super::HandlerRun;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::Zone;
use crate::dns::update::update;
use crate::dns::zones::ZoneFinder;
use crate::dns::{account, parallel, report};

/// Names that share a zone, or one name and the reason why it has no zone.
#[derive(PartialEq)]
struct ZoneGroup {
    zone: Result<Zone>,
    names: Vec<String>,
}

impl HandlerRun<'_> {
    /// Finds the zones of `names` and updates them. Returns whether any zone differed from what is wanted.
    pub(super) fn update(&self, names: &[String]) -> Result<bool> {
        let finder = self.finder(self.zones_since);
        let mut groups = self.find_zones(names, &finder)?;
        let mut results = self.update_zones(&groups);

        // The finder may have taken a zone from an earlier run's lookup, and that zone may have been deleted, moved or
        // divided since. So after a refusal, look all zones up afresh, and try again if they have changed.
        let is_refused = results.iter().any(|result| result.as_ref().is_err_and(Error::is_refusal));
        if is_refused && finder.has_used_memory() {
            let current = self.find_zones(names, &self.finder(account::now())).unwrap_or_default();
            if !current.is_empty() && current != groups {
                results = self.update_zones(&current);
                groups = current;
            }
        }

        let has_differed = results.contains(&Ok(true));
        let failures =
            groups.iter().zip(results).filter_map(|(group, result)| Some((group.label(), result.err()?)));
        self.failure(failures.collect()).map_or(Ok(has_differed), Err)
    }

    /// Groups `names` by their zones. With `DNS_ZONE`, all are in that one zone.
    fn find_zones(&self, names: &[String], finder: &ZoneFinder<'_>) -> Result<Vec<ZoneGroup>> {
        if let Some(zone) = &self.task.settings.zone {
            return Ok(vec![ZoneGroup { zone: finder.given(zone), names: names.into() }]);
        }

        let listed = finder.list()?;
        // The lookups get only half of the remaining time. If one of them hangs, the other zones can still be updated.
        let found = self.deadline.in_half_the_time(|| finder.find(names, &listed));
        let mut groups: Vec<ZoneGroup> = Vec::new();
        for (name, zone) in names.iter().zip(found) {
            match groups.iter_mut().find(|group| zone.is_ok() && group.zone == zone) {
                Some(group) => group.names.push(name.clone()),
                None => groups.push(ZoneGroup { zone, names: vec![name.clone()] }),
            }
        }
        Ok(groups)
    }

    /// A finder that reuses the zones which earlier runs have looked up, unless that was before the Unix time `since`.
    fn finder(&self, since: Duration) -> ZoneFinder<'_> {
        ZoneFinder::new(self.profile, self.task.provider, &self.account.zones, since)
    }

    /// Updates the zones in parallel. The result for each is whether it has differed from what is wanted.
    fn update_zones(&self, groups: &[ZoneGroup]) -> Vec<Result<bool>> {
        let first = self.first_zone(groups.len());
        parallel::each(groups, self.profile.zones_at_once, first, |group| {
            update(self.task, group.zone.as_ref().map_err(Error::clone)?, &group.names)
        })
    }

    /// The index of the zone to begin with, out of `count`. It differs from run to run. Otherwise runs that keep
    /// running out of time would never reach the last zones. Stepping by the golden ratio, 0.618, spreads the starting
    /// points evenly.
    fn first_zone(&self, count: usize) -> usize {
        // The daemon numbers its runs in this variable. A run by hand takes its process ID instead.
        let generation = self.environment.get("PICORED_GENERATION").and_then(|text| text.parse().ok());
        let run_number = generation.unwrap_or(std::process::id()) as usize;
        // The fractional part of `run_number` * 0.618.
        let thousandths = run_number % 1_000 * 618 % 1_000;
        thousandths * count / 1_000
    }

    /// Makes one error of the failures, each of which has the label of its group. `None` if there are none.
    fn failure(&self, mut failures: Vec<(String, Error)>) -> Option<Error> {
        // With `DNS_ZONE` there is only one group, so its error needs no label.
        if self.task.settings.zone.is_some() {
            return failures.pop().map(|(_, error)| error);
        }

        let error = report::joined(&failures)?;
        // If the daemon is asked to repeat the run after a wait, the operator needs no advice about timeouts.
        if error.kind == ErrorClass::OutOfTime && self.task.report.postponement(&error).is_none() {
            let advice = "If many zones need more time, raise DNS_TIMEOUT and the handler's \"timeout\".";
            return Some(error.with_advice(advice));
        }
        Some(error)
    }
}

impl ZoneGroup {
    /// How the group is named in an error: by its zone, or by its name if no zone was found.
    fn label(&self) -> String {
        self.zone.as_ref().map_or_else(|_| self.names.join(" "), |zone| zone.name.clone())
    }
}
