//! One run: decides whether it needs the API and may use it, finds the zones, and updates them side by side.

use core::time::Duration;

use picored::tools::dns::limits::{Cost, count_domains};

use crate::account::{Account, Occasion, Priority};
use crate::api::Api;
use crate::environment::Environment;
use crate::error::{Error, Kind, Result};
use crate::name_servers::Survey;
use crate::parallel;
use crate::profile::Profile;
use crate::providers::Connect;
use crate::records::Zone;
use crate::report::{self, Outcome, Report};
use crate::settings::{self, Settings};
use crate::update::{Task, update};
use crate::zones::{self, Finder};

/// A dry run, `picored sync`, a repair and a run that the name servers contradict take only such recent answers about zones. The
/// many runs of one deploy can still share them.
const RECENT: Duration = Duration::from_secs(120);

struct Run<'a> {
    profile: &'static Profile,
    environment: &'a Environment,
    account: &'a Account,
    api: &'a Api<'a>,
    task: Task<'a>,
}

/// Some names, and their zone or why they have none.
#[derive(PartialEq)]
struct Group {
    zone: Result<Zone>,
    names: Vec<String>,
}

pub fn run(
    profile: &'static Profile,
    connect: Connect,
    environment: &Environment,
    report: &Report,
) -> Result<Outcome> {
    let settings = &Settings::read(profile, environment)?;
    let account = &Account::open(profile, settings, environment);
    let api = &Api::new(profile, settings, environment, account);
    let provider = &*connect(api, settings, environment)?;
    let mut wanted = settings::wanted(profile, environment, &settings.names)?;
    let excess = provider.cut_to_fit(&mut wanted);

    // Each side of a split publishes only its own servers, and only one side can have most of them.
    let count = |name| environment.list(name).len();
    let may_have_rival =
        count("PICORED_ALL_NODES") == 0 || 2 * count("PICORED_UP_NODES") <= count("PICORED_ALL_NODES");
    let task = Task { provider, settings, wanted: &wanted, report, may_have_rival };
    let run = Run { profile, environment, account, api, task };

    let interrupted = || {
        let text = "interrupted by a signal; if the run needs more time, raise the handler's \"timeout\"";
        report.finish(Err(Error::new(Kind::Unavailable, text)))
    };
    let outcome = parallel::until_signal(|| run.start(), interrupted);
    account.release();
    outcome.and_then(|outcome| excess.map_or(Ok(outcome), Err))
}

impl Run<'_> {
    fn start(&self) -> Result<Outcome> {
        let occasion =
            if self.account.has_limits() { Occasion::of(self.environment) } else { Occasion::ByHand };

        match occasion {
            Occasion::ByHand => self.change(Priority::Failover, Duration::ZERO),
            Occasion::Change(priority) => self.change(priority, zones::AGE_MAX),
            Occasion::Manual => self.change(Priority::Setup, RECENT),
            Occasion::Resync => self.resync(Priority::Routine),
            Occasion::Repair => self.resync(Priority::Setup),
            Occasion::DryRun | Occasion::Retest => self.dry_run(occasion),
        }
    }

    fn change(&self, priority: Priority, zone_age_max: Duration) -> Result<Outcome> {
        let names = &self.task.settings.names;
        let moved =
            self.environment.list("PICORED_ADD").len() + self.environment.list("PICORED_REMOVE").len();
        self.account.admit(priority, Cost { reads: domains(names), writes: (names.len() * moved) as u32 })?;

        self.update(names, zone_age_max)?;
        if !self.task.settings.is_dry_run {
            self.account.handle_comparison(domains(names), None);
        }
        Ok(Outcome::Compared)
    }

    /// `priority` applies if the name servers cannot tell.
    fn resync(&self, priority: Priority) -> Result<Outcome> {
        let survey = Survey::new(self.profile, self.task.settings, self.task.wanted);
        if survey.open.is_empty() {
            return Ok(Outcome::Compared);
        }

        let cost = Cost { reads: domains(&survey.open), writes: 0 };
        let is_alarm = survey.difference().is_some_and(|answer| !self.account.is_false_alarm(answer));
        if is_alarm {
            self.account.admit(Priority::Setup, cost)?;
        } else if priority == Priority::Routine && self.account.has_had_its_turn()
            || self.account.admit(priority, cost).is_err()
        {
            return Ok(Outcome::NotCompared);
        }

        let is_routine = priority == Priority::Routine && !is_alarm;
        let has_differed = self.update(&survey.open, if is_routine { zones::AGE_MAX } else { RECENT })?;
        self.account.handle_comparison(cost.reads, survey.difference().filter(|_| !has_differed));
        Ok(Outcome::Compared)
    }

    fn dry_run(&self, occasion: Occasion) -> Result<Outcome> {
        let names = &self.task.settings.names;
        let cost = Cost { reads: domains(names), writes: domains(names) };

        if self.account.admit(Priority::Routine, cost).is_err() {
            match self.account.last_refusal() {
                Some(message) if occasion == Occasion::Retest => return Err(Error::refused(message)),
                None if self.account.has_other_proof() && !self.finder(RECENT).lacks_zone(names) => {
                    return Ok(self.dry_run_without_requests());
                }
                _ => self.account.admit(Priority::Failover, cost)?,
            }
        }

        let result = self.update(names, RECENT);
        match &result {
            Ok(_) => self.account.handle_proof(),
            Err(error) if error.is_refusal() => {
                self.account.handle_refused_dry_run(error.kind, self.task.report.one_line(&error.message));
            }
            Err(_) => {}
        }
        result.map(|_| Outcome::Compared)
    }

    fn dry_run_without_requests(&self) -> Outcome {
        let Task { settings, wanted, report, .. } = self.task;
        let setting = self.profile.token_setting;
        report.note(&format!(
            "{setting} has passed the test for another site. To spare requests, only DNS is asked"
        ));

        let survey = Survey::new(self.profile, settings, wanted);
        survey.pretend(wanted, report);
        if survey.is_complete() { Outcome::Compared } else { Outcome::NotCompared }
    }

    /// Returns whether any zone differed from what is wanted.
    fn update(&self, names: &[String], zone_age_max: Duration) -> Result<bool> {
        let finder = self.finder(zone_age_max);
        let mut groups = self.find_zones(names, &finder)?;
        let mut results = self.update_zones(&groups);

        // A remembered zone may have been deleted, moved or divided since.
        if finder.has_used_memory()
            && results.iter().any(|result| result.as_ref().is_err_and(Error::is_refusal))
        {
            let current = self.find_zones(names, &self.finder(Duration::ZERO)).unwrap_or_default();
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

    fn find_zones(&self, names: &[String], finder: &Finder<'_>) -> Result<Vec<Group>> {
        if let Some(zone) = &self.task.settings.zone {
            return Ok(vec![Group { zone: finder.given(zone), names: names.into() }]);
        }

        // A question that gets no answer must leave time for the other names' zones.
        let found = self.api.in_half_the_time(|| finder.find(names))?;
        let mut groups: Vec<Group> = Vec::new();
        for (name, zone) in names.iter().zip(found) {
            match groups.iter_mut().find(|group| zone.is_ok() && group.zone == zone) {
                Some(group) => group.names.push(name.clone()),
                None => groups.push(Group { zone, names: vec![name.clone()] }),
            }
        }
        Ok(groups)
    }

    fn finder(&self, age_max: Duration) -> Finder<'_> {
        Finder::new(self.profile, self.task.provider, &self.account.zones, age_max)
    }

    /// Each run begins with another zone, so that runs that are cut short reach all in turn. Steps of the golden ratio
    /// spread those beginnings evenly.
    fn update_zones(&self, groups: &[Group]) -> Vec<Result<bool>> {
        let generation = self.environment.get("PICORED_GENERATION").and_then(|text| text.parse().ok());
        let turn = generation.unwrap_or(std::process::id()) as usize;
        let first = turn % 1_000 * 618 % 1_000 * groups.len() / 1_000;

        parallel::each(groups, self.profile.zones_at_once, first, |group| {
            update(self.task, group.zone.as_ref().map_err(Error::clone)?, &group.names)
        })
    }

    fn failure(&self, mut failures: Vec<(String, Error)>) -> Option<Error> {
        if self.task.settings.zone.is_some() {
            return failures.pop().map(|(_, error)| error);
        }

        let mut error = report::joined(&failures)?;
        if error.kind == Kind::OutOfTime && self.task.report.postponement(&error).is_none() {
            error.message +=
                ". If many zones need more time, raise DNS_TIMEOUT and the handler's \"timeout\"";
        }
        Some(error)
    }
}

impl Group {
    fn label(&self) -> String {
        self.zone.as_ref().map_or_else(|_| self.names.join(" "), |zone| zone.name.clone())
    }
}

fn domains(names: &[String]) -> u32 {
    count_domains(names.iter().map(String::as_str))
}
