//! One run: decides whether it needs the API and may use it, finds the zones, and updates them side by side.
//!
//! A run is a change of addresses, a dry run, or a *resync*, which only compares the records with the published set and
//! corrects them. A *repair* is a frequent resync while a server is out.
//!
//! The provider limits the account's requests, so each run must first be *admitted* with a priority and its expected cost.
//! The priorities are, from the lowest: `Routine`, `Setup`, `Addition` and `Failover`. A resync that is not admitted asks
//! the zone's public name servers, which costs nothing. It insists on the API if they show wrong records. If the API then
//! has the right ones, that answer is remembered as a *false alarm*.

use core::time::Duration;

use crate::tools::lookup::limits::{Cost, count_domains};

use crate::dns::account::{self, Account, Occasion, Priority};
use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::name_servers::NameServerSurvey;
use crate::dns::parallel;
use crate::dns::profile::Profile;
use crate::dns::providers::Connect;
use crate::dns::records::Zone;
use crate::dns::report::{self, RunOutcome, RunReport};
use crate::dns::settings::{self, Settings};
use crate::dns::update::{Task, update};
use crate::dns::zones::{self, ZoneFinder};

struct HandlerRun<'a> {
    profile: &'static Profile,
    environment: &'a Environment,
    account: &'a Account,
    api: &'a Api<'a>,
    task: Task<'a>,
    /// An answer about zones from before this time is not used.
    zones_since: Duration,
}

/// Names that share a zone, or one name and the reason why it has no zone.
#[derive(PartialEq)]
struct ZoneGroup {
    zone: Result<Zone>,
    names: Vec<String>,
}

pub fn run(
    profile: &'static Profile,
    connect: Connect,
    environment: &Environment,
    report: &RunReport,
) -> Result<RunOutcome> {
    let settings = &Settings::read(profile, environment)?;
    let account = &Account::open(profile, settings, environment);
    let api = &Api::new(profile, settings, environment, account);
    let provider = &*connect(api, settings, environment)?;
    let mut wanted = settings::wanted(profile, environment, &settings.names)?;
    // If the provider has no room for all addresses, the run writes those that fit, and fails afterwards.
    let excess = provider.cut_to_fit(&mut wanted);

    let may_have_rival = may_have_rival(environment);
    // While requests are scarce, a run of the daemon uses remembered zones, and may skip reading after a write.
    let saves_requests = environment.get("PICORED_REASON").is_some() && account.is_tight();
    let task =
        Task { provider, settings, wanted: &wanted, report, reads_again: may_have_rival || !saves_requests };
    let zones_since = account::now().saturating_sub(match Occasion::of(environment) {
        _ if !saves_requests => Duration::ZERO,
        Occasion::Work(Priority::Failover) => zones::FAILOVER_AGE_MAX,
        _ => zones::AGE_MAX,
    });
    let run = HandlerRun { profile, environment, account, api, task, zones_since };

    let interrupted = || {
        let text = "interrupted by a signal; if the run needs more time, raise the handler's \"timeout\"";
        report.finish(Err(Error::new(ErrorClass::Unavailable, text)))
    };
    let outcome = parallel::until_signal(|| run.start(), interrupted);
    account.release();

    let outcome = outcome?;
    match excess {
        Some(error) => Err(error),
        None => Ok(outcome),
    }
}

impl HandlerRun<'_> {
    fn start(&self) -> Result<RunOutcome> {
        match Occasion::of(self.environment) {
            Occasion::Work(priority) if self.task.settings.is_dry_run => self.dry_run(priority),
            Occasion::Work(priority) => self.change(priority),
            occasion => self.resync(occasion),
        }
    }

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
        if survey.difference().is_some_and(|answer| !self.account.is_false_alarm(answer)) {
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
            self.account.handle_turn();
        }
        result.map(|_| RunOutcome::Compared)
    }

    /// Finds the zones of `names` and updates them. Returns whether any zone differed from what is wanted.
    fn update(&self, names: &[String]) -> Result<bool> {
        let finder = self.finder(self.zones_since);
        let mut groups = self.find_zones(names, &finder)?;
        let mut results = self.update_zones(&groups);

        // A remembered zone may have been deleted, moved or divided since.
        if finder.has_used_memory()
            && results.iter().any(|result| result.as_ref().is_err_and(Error::is_refusal))
        {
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

    fn find_zones(&self, names: &[String], finder: &ZoneFinder<'_>) -> Result<Vec<ZoneGroup>> {
        if let Some(zone) = &self.task.settings.zone {
            return Ok(vec![ZoneGroup { zone: finder.given(zone), names: names.into() }]);
        }

        let listed = finder.list()?;
        // A question that gets no answer must leave time for the other names' zones.
        let found = self.api.in_half_the_time(|| finder.find(names, &listed));
        let mut groups: Vec<ZoneGroup> = Vec::new();
        for (name, zone) in names.iter().zip(found) {
            match groups.iter_mut().find(|group| zone.is_ok() && group.zone == zone) {
                Some(group) => group.names.push(name.clone()),
                None => groups.push(ZoneGroup { zone, names: vec![name.clone()] }),
            }
        }
        Ok(groups)
    }

    fn finder(&self, since: Duration) -> ZoneFinder<'_> {
        ZoneFinder::new(self.profile, self.task.provider, &self.account.zones, since)
    }

    /// Updates the zones in parallel. Each run begins with a different zone, so that runs that are cut short reach all
    /// in turn. Steps of the golden ratio spread those beginnings evenly.
    fn update_zones(&self, groups: &[ZoneGroup]) -> Vec<Result<bool>> {
        let generation = self.environment.get("PICORED_GENERATION").and_then(|text| text.parse().ok());
        let turn = generation.unwrap_or(std::process::id()) as usize;
        // The fractional part of `turn` * 0.618, in thousandths, scaled to an index into `groups`.
        let first = turn % 1_000 * 618 % 1_000 * groups.len() / 1_000;

        parallel::each(groups, self.profile.zones_at_once, first, |group| {
            update(self.task, group.zone.as_ref().map_err(Error::clone)?, &group.names)
        })
    }

    fn failure(&self, mut failures: Vec<(String, Error)>) -> Option<Error> {
        if self.task.settings.zone.is_some() {
            return failures.pop().map(|(_, error)| error);
        }

        let error = report::joined(&failures)?;
        if error.kind == ErrorClass::OutOfTime && self.task.report.postponement(&error).is_none() {
            let advice = "If many zones need more time, raise DNS_TIMEOUT and the handler's \"timeout\".";
            return Some(error.with_advice(advice));
        }
        Some(error)
    }
}

impl ZoneGroup {
    fn label(&self) -> String {
        self.zone.as_ref().map_or_else(|_| self.names.join(" "), |zone| zone.name.clone())
    }
}

/// Whether the network may be split, with a *rival* on the other side that writes the same records. Each side publishes
/// only its own servers, and only one side can have most of them. So a run that publishes at most half of the servers, or
/// does not know their number, must expect a rival.
fn may_have_rival(environment: &Environment) -> bool {
    let all = environment.list("PICORED_ALL_NODES").len();
    let published = environment.list("PICORED_UP_NODES").len();
    all == 0 || 2 * published <= all
}

fn cost_of_reading(names: &[String]) -> Cost {
    Cost { reads: domains(names), writes: 0 }
}

/// A guess at the number of zones that `names` are in.
fn domains(names: &[String]) -> u32 {
    count_domains(names.iter().map(String::as_str))
}
