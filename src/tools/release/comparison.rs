//! Compares what visitors get after the command of `maint run` with what they got before it.
//!
//! Before the command, each site's home page is recorded as its *baseline*. After the command, two *requirements* are
//! tested: each home page must be no worse, and a site that was switched to a new release must run that release. A
//! *loss* is a way in which a page is worse than another, such as an error status or a missing style sheet.
//!
//! Each call makes only one visit, so that the caller can tell the daemon in between that the turn is still alive.

use std::collections::VecDeque;

use crate::agent::AppConfig;
use crate::config::Config;
use crate::tools::visit::{HomePage, PublishedFolder, RunningRelease, STALE_ADVICE, Website};

const IF_INTENDED: &str = ". If that is intended, add --any-page";

/// The visits before and after the command, and how far they have come.
pub struct PageComparison<'a> {
    config: &'a Config,
    /// The apps that have no baseline yet.
    unvisited: Vec<&'a AppConfig>,
    /// Whether the other servers' pages count for the baseline too. They do if an earlier turn has failed here, because it
    /// may have broken this server's page.
    asks_others: bool,
    /// The other servers that are still to be visited for the last entry of `baselines`.
    others: Vec<Website<'a>>,
    baselines: Vec<Baseline<'a>>,
    /// The requirements that have not passed yet since the command ended.
    untested: VecDeque<OpenRequirement>,
    /// Whether the latest visit after the command has found a fault.
    pub has_fault: bool,
}

/// A site as it was before the command.
struct Baseline<'a> {
    site: Website<'a>,
    page: HomePage,
    /// Whether the page of one of the site's checks has shown the ID of the running release.
    names_release: bool,
}

/// A requirement on one site that has not passed yet.
struct OpenRequirement {
    /// The site's position in `baselines`.
    position: usize,
    requirement: Requirement,
}

/// What must be true of a site after the command.
enum Requirement {
    /// The home page is no worse than the baseline.
    NoWorse,
    /// The application runs the release that is current in this folder of releases, which `deploy --publish` manages.
    RunsRelease(PublishedFolder),
}

impl<'a> PageComparison<'a> {
    /// Prepares to compare the home pages of these apps. It makes no visit yet.
    pub fn new(config: &'a Config, apps: &[String], asks_others: bool) -> Self {
        let is_meant = |app: &&AppConfig| apps.iter().any(|name| **name == *app.check.name);
        let unvisited = config.agent.apps.iter().filter(is_meant).collect();
        Self {
            config,
            unvisited,
            asks_others,
            others: Vec::new(),
            baselines: Vec::new(),
            untested: VecDeque::new(),
            has_fault: false,
        }
    }

    /// Makes the next visit before the command. Returns false if none was left.
    pub fn visit_before(&mut self) -> bool {
        if let (Some(other), Some(baseline)) = (self.others.pop(), self.baselines.last_mut()) {
            let page = HomePage::visit(&other);
            // If the baseline is worse than this page, this page replaces it. So the best page of all servers becomes
            // the baseline.
            if baseline.page.loss_since(&page, &other.app.name).is_some() {
                baseline.page = page;
            }
            return true;
        }

        let Some(app) = self.unvisited.pop() else { return false };
        if let Some(site) = Website::of(self.config, app) {
            if self.asks_others {
                self.others = site.elsewhere(self.config);
            }
            let names_release = PublishedFolder::of(site.app)
                .is_some_and(|folder| folder.running(site.app) != RunningRelease::Unknown);
            self.baselines.push(Baseline { page: HomePage::visit(&site), site, names_release });
        }
        true
    }

    /// Lists the requirements to test. `switched` is the folder of releases in which the command has switched to
    /// another release, if any.
    pub fn handle_command_end(&mut self, switched: Option<&PublishedFolder>) {
        self.untested.clear();
        self.has_fault = false;
        for (position, baseline) in self.baselines.iter().enumerate() {
            if let Some(folder) =
                PublishedFolder::of(baseline.site.app).filter(|folder| Some(folder) == switched)
            {
                self.untested
                    .push_back(OpenRequirement { position, requirement: Requirement::RunsRelease(folder) });
            }
            self.untested.push_back(OpenRequirement { position, requirement: Requirement::NoWorse });
        }
    }

    /// Makes the next visit after the command. Returns false if none was left. A visit that finds a fault returns it, and is
    /// made again at the next call.
    pub fn visit_after(&mut self) -> Result<bool, String> {
        let Some(OpenRequirement { position, requirement }) = self.untested.front() else { return Ok(false) };
        let fault = self.baselines[*position].fault(requirement);
        self.has_fault = fault.is_some();

        match fault {
            Some(why) => Err(why),
            None => Ok(self.untested.pop_front().is_some()),
        }
    }
}

impl Baseline<'_> {
    /// Visits the site, and says how it fails the requirement, if it does.
    fn fault(&self, requirement: &Requirement) -> Option<String> {
        let app = &self.site.app.name;
        match requirement {
            Requirement::NoWorse => {
                let loss = self.page.worsened(&self.site)?;
                Some(if loss.may_be_intended { loss.text + IF_INTENDED } else { loss.text })
            }
            Requirement::RunsRelease(folder) => match folder.running(self.site.app) {
                RunningRelease::Other(id) => Some(format!("{app} still runs release {id}. {STALE_ADVICE}")),
                RunningRelease::Unknown if self.names_release => Some(format!(
                    "the health page of {app} no longer names its release, as after a fatal error{IF_INTENDED}"
                )),
                RunningRelease::Current | RunningRelease::Unknown => None,
            },
        }
    }
}
