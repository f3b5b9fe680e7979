//! Compares what visitors get after the command with what they got before it.
//!
//! Each call makes one visit, because the worker has to renew its lease in between.

use std::collections::VecDeque;

use crate::agent::AppConfig;
use crate::config::Config;
use crate::tools::visit::home_page::HomePage;
use crate::tools::visit::release::{Folder, Running, STALE_ADVICE};
use crate::tools::visit::site::Site;

const IF_INTENDED: &str = ". If that is intended, add --any-page";

pub struct Comparison<'a> {
    config: &'a Config,
    /// The apps that have no baseline yet.
    unvisited: Vec<&'a AppConfig>,
    /// An earlier turn has failed here, and may have broken the page. So the other servers' pages count too.
    asks_others: bool,
    /// Those that are still to be asked for the last baseline.
    others: Vec<Site<'a>>,
    baselines: Vec<Baseline<'a>>,
    /// What is left to prove, with positions in `baselines`.
    open: VecDeque<(usize, Claim)>,
    /// The last visit after the command has found one.
    pub has_fault: bool,
}

struct Baseline<'a> {
    site: Site<'a>,
    page: HomePage,
    /// Its health page has named a release.
    names_release: bool,
}

enum Claim {
    NoWorse,
    RunsRelease(Folder),
}

impl<'a> Comparison<'a> {
    pub fn new(config: &'a Config, apps: &[String], asks_others: bool) -> Self {
        let is_meant = |app: &&AppConfig| apps.iter().any(|name| **name == *app.check.name);
        let unvisited = config.agent.apps.iter().filter(is_meant).collect();
        Self {
            config,
            unvisited,
            asks_others,
            others: Vec::new(),
            baselines: Vec::new(),
            open: VecDeque::new(),
            has_fault: false,
        }
    }

    /// Makes the next visit before the command. Returns false if none was left.
    pub fn visit_before(&mut self) -> bool {
        if let (Some(other), Some(baseline)) = (self.others.pop(), self.baselines.last_mut()) {
            let page = HomePage::visit(&other);
            if baseline.page.loss_since(&page, &other.app.name).is_some() {
                baseline.page = page;
            }
            return true;
        }

        let Some(app) = self.unvisited.pop() else { return false };
        if let Some(site) = Site::of(self.config, app) {
            if self.asks_others {
                self.others = site.elsewhere(self.config);
            }
            let names_release =
                Folder::of(site.app).is_some_and(|folder| folder.running(site.app) != Running::Unknown);
            self.baselines.push(Baseline { page: HomePage::visit(&site), site, names_release });
        }
        true
    }

    /// `switched` is the folder in which the command has switched to another release.
    pub fn handle_command_end(&mut self, switched: Option<&Folder>) {
        self.open.clear();
        self.has_fault = false;
        for (position, baseline) in self.baselines.iter().enumerate() {
            if let Some(folder) = Folder::of(baseline.site.app).filter(|folder| Some(folder) == switched) {
                self.open.push_back((position, Claim::RunsRelease(folder)));
            }
            self.open.push_back((position, Claim::NoWorse));
        }
    }

    /// Makes the next visit after the command. Returns false if none was left. One that finds a fault is made again.
    pub fn visit_after(&mut self) -> Result<bool, String> {
        let Some((position, claim)) = self.open.front() else { return Ok(false) };
        let fault = self.baselines[*position].fault(claim);
        self.has_fault = fault.is_some();

        match fault {
            Some(why) => Err(why),
            None => Ok(self.open.pop_front().is_some()),
        }
    }
}

impl Baseline<'_> {
    fn fault(&self, claim: &Claim) -> Option<String> {
        let app = &self.site.app.name;
        match claim {
            Claim::NoWorse => {
                let loss = self.page.worsened(&self.site)?;
                Some(if loss.may_be_intended { loss.text + IF_INTENDED } else { loss.text })
            }
            Claim::RunsRelease(folder) => match folder.running(self.site.app) {
                Running::Other(id) => Some(format!("{app} still runs release {id}. {STALE_ADVICE}")),
                Running::Unknown if self.names_release => Some(format!(
                    "the health page of {app} no longer names its release, as after a fatal error{IF_INTENDED}"
                )),
                Running::Current | Running::Unknown => None,
            },
        }
    }
}
