//! The Prometheus metrics about the apps: how each is on this server, and the state and uptime of its whole site.

use super::format::{Metrics, Series};
use crate::check::{AppState, Strain};
use crate::control::{App, Instance, NOT_SERVED, Status};
use crate::history::archive::report::{Figures, UptimeReport};
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::SiteState;

/// Adds the metrics about the apps on this server.
pub fn add_instances(out: &mut Metrics, status: &Status) {
    let (mut up, mut maintenance, mut wanted) = (Vec::new(), Vec::new(), Vec::new());
    let (mut certificate_days, mut copy_ages) = (Vec::new(), Vec::new());
    for app in &status.apps {
        let own = own_instance(status, app).cloned().unwrap_or_default();
        if app.state != NOT_SERVED {
            // `withdrawn_by` is set if the maintenance was ordered on another node.
            let is_in_maintenance = app.state == AppState::Maint || own.withdrawn_by.is_some();
            up.push(Series::flag(vec![&app.name], app.state == AppState::Up));
            maintenance.push(Series::flag(vec![&app.name], is_in_maintenance));
            // `published` says whether the instance is in the desired set.
            wanted.push(Series::flag(vec![&app.name], own.published));
        }
        certificate_days.push(Series::new(vec![&app.name], app.certificate_days));
        copy_ages.push(Series::new(vec![&app.name], own.copy_age_secs));
    }

    out.add("app_up", "Whether the app is up here.", &["app"], up);
    out.add("app_maintenance", "Whether the app is in maintenance here.", &["app"], maintenance);
    out.add("app_wanted", "Whether this server should be published.", &["app"], wanted);
    out.add("app_certificate_days", "Days until the certificate here expires.", &["app"], certificate_days);
    out.add("app_copy_age_seconds", "The age of this standby's copy of the data.", &["app"], copy_ages);
}

/// Adds the sites' states, and the verdict and strain of each instance on this server. Every possible value has a
/// series of 0 or 1, so that no series appears or vanishes when the value changes.
pub fn add_states(out: &mut Metrics, status: &Status) {
    let (mut states, mut verdicts, mut strains) = (Vec::new(), Vec::new(), Vec::new());
    // `site` is the state of the app on all servers together. It is empty if the daemon is too old to send it.
    for app in status.apps.iter().filter(|app| !app.site.is_empty()) {
        for state in SiteState::ALL {
            states.push(Series::flag(vec![&app.name, state.as_str()], app.site == state));
        }

        let Some(own) = own_instance(status, app) else { continue };
        if !own.verdict.is_empty() {
            for verdict in Verdict::ALL {
                verdicts.push(Series::flag(vec![&app.name, verdict.as_str()], own.verdict == verdict));
            }
        }
        for strain in Strain::ALL {
            strains.push(Series::flag(vec![&app.name, strain.as_str()], own.strain == Some(strain.into())));
        }
    }

    out.add("site_state", "Whether the site is in this state.", &["app", "state"], states);
    out.add("app_verdict", "Whether this server has this verdict.", &["app", "verdict"], verdicts);
    out.add("app_strain", "Whether the app fails some checks here, by verdict.", &["app", "strain"], strains);
}

/// Adds the figures of each site for the last day, 30 days and 90 days.
pub fn add_uptime(out: &mut Metrics, report: &UptimeReport<'_>) {
    // `figures.site` is the visitors' uptime. Only an app that a handler publishes has one, and only for such an app is
    // the lost time reported.
    let site = by_period(report, |figures| figures.site);
    let server = by_period(report, |figures| figures.average_server);
    let lost = by_period(report, |figures| figures.site.and(Some(figures.lost_ms as f64 / 1e3)));
    let unseen = by_period(report, |figures| Some(figures.unseen_secs as f64));

    let labels = &["app", "period"];
    out.add("site_uptime_ratio", "The uptime that visitors had.", labels, site);
    out.add("average_server_uptime_ratio", "The uptime of the average server.", labels, server);
    out.add("site_lost_seconds", "The downtime that visitors had.", labels, lost);
    out.add("unseen_seconds", "The time that no server has seen.", labels, unseen);
}

/// One series for each app and period.
fn by_period<'a>(report: &'a UptimeReport<'_>, number: fn(&Figures) -> Option<f64>) -> Vec<Series<'a>> {
    let mut all = Vec::new();
    for app in &report.apps {
        for (figures, period) in app.periods.iter().zip(["1d", "30d", "90d"]) {
            all.push(Series::new(vec![app.name, period], number(figures)));
        }
    }
    all
}

/// The app on this server.
fn own_instance<'a>(status: &Status, app: &'a App) -> Option<&'a Instance> {
    app.instances.iter().find(|instance| instance.node == status.node)
}
