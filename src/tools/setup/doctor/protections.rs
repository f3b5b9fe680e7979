//! Reports each protection that the file leaves switched off. Two are not reported here, because `check-config` already
//! warns about them: a missing witness, and a handler without regular dry runs (`retest`).

use std::path::Path;

use super::report::{DoctorReport, Test};
use crate::agent::AppConfig;
use crate::config::Config;
use crate::delivery::{self, EventKind, Mode};
use crate::safety::Waiver;
use crate::text::alike;
use crate::tools::web::HandOverPlan;

/// Prints one note for each protection that some published sites lack.
pub fn missing(report: &mut DoctorReport, path: &Path, config: &Config) {
    let handlers = &config.agent.handlers;
    let is_site = |app: &&AppConfig| {
        app.check.is_served()
            && handlers.iter().any(|one| one.mode.publishes() && one.has_app(&app.check.name))
    };
    let sites = Vec::from_iter(config.agent.apps.iter().filter(is_site));

    report.begin(Test::Protection, "");
    // `outside` lets observers test the site's public endpoint. `version` lets picored notice an old copy.
    note_sites(report, &sites, NO_OUTSIDE, |app| app.policy.outside.is_none());
    note_sites(report, &sites, NO_VERSION, |app| app.check.version.is_none());
    note_sites(report, &sites, NO_ALERT, |app| {
        !handlers.iter().any(|handler| alerts_on_outages(handler, &app.check.name))
    });
    // The set-up of the hand-over writes a plan file. If there is none, no site has the hand-over. That gets a note,
    // unless the operator has opted out in `safety.without`. If there is one, the test of the hand-over reports what is
    // missing.
    if matches!(HandOverPlan::read(path), Ok(None))
        && !config.agent.safety.without.contains(&Waiver::HandOver)
    {
        note_sites(report, &sites, NO_HAND_OVER, |_| true);
    }
}

/// Prints one note for all the sites that lack a protection. `text` says what follows from that.
fn note_sites(report: &DoctorReport, sites: &[&AppConfig], text: &str, lacks: impl Fn(&AppConfig) -> bool) {
    let lacking = sites.iter().filter(|app| lacks(app));
    let names = Vec::from_iter(lacking.map(|app| app.check.name.to_string()));
    if !names.is_empty() {
        report.note(&format!("off for {}: {text}", alike::few(&names)));
    }
}

/// Whether the handler sends an alert when the app or its whole site goes down. An empty list of events means all
/// events.
fn alerts_on_outages(handler: &delivery::Config, app: &str) -> bool {
    let is_wanted = |event| handler.events.is_empty() || handler.events.contains(&event);
    handler.mode == Mode::Event
        && handler.has_app(app)
        && (is_wanted(EventKind::AppDown) || is_wanted(EventKind::SiteDown))
}

const NO_OUTSIDE: &str =
    "a server whose port a firewall closes stays in DNS; add \"outside\": \"auto\" to the app";
const NO_VERSION: &str = "a server that missed a release is noticed only if you release with `deploy --run`, or if the home page has changed completely; otherwise set \"version\", see releases.md";
const NO_ALERT: &str = "nobody is told of an outage; add a handler, see alerts.md";
const NO_HAND_OVER: &str = "the visitors of a failed application are not handed over; see hand-over.md";
