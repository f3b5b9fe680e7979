//! The result of testing the hand-over on one server, after a set-up.
//!
//! `install` makes a [`HandOverReport`] for its own server, and deploy collects one from each server as JSON. A report is
//! checked against what the daemon's own test has found. `wording` turns the reports into text for the operator.

#[cfg(test)]
mod tests;
mod wording;

use serde::{Deserialize, Serialize};

use super::facts::plan::HandOverPlan;
use super::hand_over::proof::Proof;
use crate::control::App;
use crate::safety::hand_over::Protection;
pub use wording::warning;

/// What the test has found on one server.
#[derive(Default, Serialize, Deserialize)]
pub struct HandOverReport {
    /// The server's name.
    pub node: String,
    pub sites: Vec<SiteResult>,
    /// What the operator should change in that server's web server.
    pub advice: OperatorAdvice,
}

/// What the operator should change in one server's web server. The JSON of a whole
/// [`WebSurvey`](super::facts::survey::WebSurvey) can be read as this type.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OperatorAdvice {
    /// For each web server, how to add picored's line, with all that must change in the same edit.
    pub lines: Vec<String>,
    /// The changes that are needed apart from adding the line, such as a missing mount of a container.
    pub preparations: Vec<String>,
}

/// The result of testing one site. It is the part of the full result, a [`Proof`], that the operator is told.
#[derive(Default, Serialize, Deserialize)]
pub struct SiteResult {
    pub app: String,
    /// Whether the hand-over is off, broken, partly working or on.
    pub protection: Protection,
    /// The text of each problem.
    pub faults: Vec<String>,
    /// Set if the operator still has to add picored's line.
    lacks_line: bool,
    /// Set if the web server hands over only once picored has noticed a failure, as Apache does.
    needs_mark: bool,
    /// The notice on whether this server, as a standby, refuses writes.
    about_writes: Option<String>,
}

impl HandOverReport {
    /// Tests all sites of this server, which the `plan` lists, with real requests. `node` is this server's name.
    pub fn test(node: String, plan: &HandOverPlan, advice: OperatorAdvice) -> Self {
        let mut tester = plan.tester();
        let sites = plan.sites.iter().map(|site| tester.test(site).into()).collect();
        Self { node, sites, advice }
    }

    /// Whether the daemon's own test has the same result for each site. `apps` is from the daemon's status.
    pub fn agrees_with(&self, apps: &[App]) -> bool {
        self.sites.iter().all(|site| site.disputed_as(apps).is_none())
    }

    /// Adds a fault to each site that has none in this report, if the daemon's own test has another result for it.
    pub fn note_disputes(&mut self, apps: &[App]) {
        for site in self.sites.iter_mut().filter(|site| site.faults.is_empty()) {
            if let Some(found) = site.disputed_as(apps) {
                let app = &site.app;
                site.faults.push(format!(
                    "{app}: picored itself reports `{found}`; see `picored doctor` and its log"
                ));
            }
        }
    }

    /// Whether a site lacks picored's line, and picored can say where it belongs.
    pub fn asks_for_line(&self) -> bool {
        self.sites.iter().any(|site| site.lacks_line) && !self.advice.lines.is_empty()
    }
}

impl SiteResult {
    /// The daemon's result for the site, such as `broken`, if that differs from this one. It is "nothing" if the daemon
    /// has no result.
    fn disputed_as<'a>(&self, apps: &'a [App]) -> Option<&'a str> {
        match apps.iter().find(|app| app.name == self.app) {
            Some(app) if app.hand_over == self.protection => None,
            Some(app) if !app.hand_over.is_empty() => Some(&app.hand_over),
            _ => Some("nothing"),
        }
    }
}

impl From<Proof> for SiteResult {
    fn from(Proof { app, protection, faults, lacks_line, needs_mark, about_writes, .. }: Proof) -> Self {
        Self { app, protection, faults, lacks_line, needs_mark, about_writes }
    }
}
