//! Reads an app's checks and their timing.
//!
//! A check inherits `interval`, `fastinter`, `timeout`, `rise` and `fall` from its app, unless it sets its own.
//! `fastinter` is the shorter interval that applies while the check's results are changing. `rise` passes in a row make
//! the check up, and `fall` failures in a row make it down.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints. A `Spot` is a value with
//! its place in the file.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;

use super::target;
use crate::check::CheckConfig;
use crate::config::file::Spot;
use crate::config::report::Report;
use crate::config::schema::app::{self, App};
use crate::config::schema::check::{self, Check};
use crate::config::section::Section;
use crate::config::units;
use crate::config::web_check::LocalServer;
use crate::safety::Verify;

/// Reads the app's list of checks. An invalid check is left out.
pub fn read_all(report: &mut Report, app: &Section<'_, App>, server: LocalServer<'_>) -> Vec<CheckConfig> {
    let spots = match app.spot(&app::CHECKS) {
        // The caller has handled `"always_up"`, so any string is a mistake here.
        Some(spot) if spot.value.text().is_some() => {
            report.wrong_type(spot, "a list of checks, or \"always_up\"");
            Vec::new()
        }
        // `otherwise` reads the key as a list, and `limited` enforces its greatest length.
        _ => app.field(&app::CHECKS).otherwise().limited(report, "checks"),
    };
    let (mut checks, mut shown) = (Vec::new(), Vec::new());
    for spot in &spots {
        // `capture` returns the check's values for `--show`, so that they can be shown as one list.
        let (check, values) = report.capture(|report| read_one(report, spot, app, server));
        checks.extend(check);
        shown.push(values);
    }
    report.show(&app::CHECKS, shown);
    checks
}

/// Reads the check at `spot`. Returns `None` if it has no valid target.
fn read_one(
    report: &mut Report,
    spot: &Spot<'_>,
    app: &Section<'_, App>,
    server: LocalServer<'_>,
) -> Option<CheckConfig> {
    let section = Section::<Check>::open(report, spot);
    // The app's values are read with a report that is thrown away, because `SharedTiming::read` has already reported
    // their mistakes.
    let discarded = &mut Report::default();

    let interval = section.field(&check::INTERVAL).get_or(report, app.get(&app::INTERVAL, discarded));
    let fastinter = inherited_fastinter(discarded, app, &section, interval);
    let fastinter = section.field(&check::FASTINTER).get_or(report, fastinter).min(interval);
    report.show(&check::FASTINTER, units::show_duration(fastinter));
    let timeout = section.field(&check::TIMEOUT).get_or(report, inherited_timeout(discarded, app, interval));
    let rise = section.field(&check::RISE).get_or(report, app.get(&app::RISE, discarded)) as u16;
    let fall = section.field(&check::FALL).get_or(report, app.get(&app::FALL, discarded)) as u16;
    if let Some(place) = section.spot(&check::TIMEOUT).or_else(|| section.spot(&check::INTERVAL)) {
        check_timeout_fits(report, place, timeout, interval);
    }

    let target = target::read(report, spot, &section, server)?;
    // The last error before the check goes down is retried once, unless the operator has chosen the number of failures.
    let confirms_fall = !app.is_set(&app::FALL) && !section.is_set(&check::FALL);
    Some(CheckConfig { target, interval, fastinter, listener: None, timeout, rise, fall, confirms_fall })
}

/// The `fastinter` of a check that sets none.
///
/// An operator who sets `interval` or `fall` has chosen how long a failure may last. The built-in `fastinter` would
/// shorten that time, so it does not apply then.
fn inherited_fastinter(
    report: &mut Report,
    app: &Section<'_, App>,
    check: &Section<'_, Check>,
    interval: Duration,
) -> Duration {
    let sets_interval = app.is_set(&app::INTERVAL) || check.is_set(&check::INTERVAL);
    let sets_fall = app.is_set(&app::FALL) || check.is_set(&check::FALL);
    if (sets_interval || sets_fall) && !app.is_set(&app::FASTINTER) {
        return interval;
    }
    app.get(&app::FASTINTER, report)
}

/// The timeout of a check that sets none: the app's, or else the built-in one, shortened to fit the interval.
fn inherited_timeout(report: &mut Report, app: &Section<'_, App>, interval: Duration) -> Duration {
    let of_app = app.field(&app::TIMEOUT).without_default().get(report);
    of_app.unwrap_or(app.get(&app::TIMEOUT, report).min(interval))
}

/// The interval and the timeout that an app sets for all its checks.
pub struct SharedTiming {
    interval: Duration,
    /// `None` if the app does not set it.
    timeout: Option<Duration>,
}

impl SharedTiming {
    /// Reports the mistakes in all five values that the checks inherit.
    pub fn read(report: &mut Report, app: &Section<'_, App>) -> Self {
        // `check-config --show` prints these values with each check, and not with the app.
        let (timing, _shown) = report.capture(|report| {
            app.get(&app::FASTINTER, report);
            app.get(&app::RISE, report);
            app.get(&app::FALL, report);
            let interval = app.get(&app::INTERVAL, report);
            Self { interval, timeout: app.field(&app::TIMEOUT).without_default().get(report) }
        });
        timing
    }

    /// Reports a timeout that is longer than the interval, but only if one of the checks uses both.
    pub fn check_fit(&self, report: &mut Report, app: &Section<'_, App>, checks: &[CheckConfig]) {
        let (Some(timeout), Some(spot)) = (self.timeout, app.spot(&app::TIMEOUT)) else { return };
        if checks.iter().any(|check| check.timeout == timeout && check.interval == self.interval) {
            check_timeout_fits(report, spot, timeout, self.interval);
        }
    }
}

fn check_timeout_fits(report: &mut Report, spot: &Spot<'_>, timeout: Duration, interval: Duration) {
    if timeout > interval {
        let (timeout, interval) = (units::show_duration(timeout), units::show_duration(interval));
        report.at(spot, format!("the timeout ({timeout}) must not be longer than the interval ({interval})"));
    }
}

/// The address at which the daemon watches for a listening socket. When that disappears or returns, the check runs early.
///
/// A check without an address, such as a script, uses loopback with the port of the app's setting `verify`.
///
/// Nothing is watched if `fastinter` is not shorter than `interval`. An operator can thus get a strictly fixed pace,
/// without any early runs, by setting `fastinter` alone.
pub fn listener(check: &CheckConfig, verify: Option<&Verify>) -> Option<SocketAddr> {
    if check.fastinter >= check.interval {
        return None;
    }
    check.target.addr().or_else(|| verify?.target(Ipv4Addr::LOCALHOST.into()).addr())
}
