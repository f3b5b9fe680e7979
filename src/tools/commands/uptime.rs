//! `picored uptime`: prints the uptime of each app and a list of outages. It reads the history's file, and adds what
//! the daemon has not written yet.

use core::time::Duration;
use std::path::Path;

use super::table::Table;
use crate::control::{Request, reply_line};
use crate::driver::disk::paths::{HISTORY, beside};
use crate::driver::os::clock;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::history::Pending;
use crate::history::archive::report::{AppFigures, Outage, UptimeReport};
use crate::history::row::DAY;
use crate::history::span::State;
use crate::safety::ranking::Verdict;
use crate::text::{duration, rfc3339};
use crate::tools::client::{self, Failure, reply_to};
use crate::tools::history_files;

/// The note below the tables, on how the figures are counted.
const COUNTED: &str = "A failure counts for its server's share of the visitors, from its start until
DNS has changed and the TTL has run out. A partial failure counts by its share
of the checks. Faults of DNS or of the visitors' networks are not seen.\n";

/// Runs the command, and returns the exit code.
pub fn uptime(socket: &Path, config: &Path, json: bool) -> Result<u8, Failure> {
    let pending = pending(socket, config)?;
    let history = history_files::read(&pending).map_err(Failure::system)?;
    let report = UptimeReport::new(&history, pending.now);
    Ok(print(&if json { reply_line(&report) + "\n" } else { render(&report) }))
}

/// Asks the daemon for the history that it has not written yet. If the daemon is stopped or too old, the result only
/// names the history's file.
pub fn pending(socket: &Path, config: &Path) -> Result<Pending, Failure> {
    match reply_to(socket, &Request::History) {
        Ok(reply) => reply.parse(),
        // An error such as a lack of permission is reported. The daemon may well be running then.
        Err(failure) if failure.code == exit::SYSTEM => Err(failure),
        Err(_) => {
            let file = beside(&client::named(config).state, HISTORY).to_string_lossy().into();
            Ok(Pending { file, now: clock::unix_now().as_secs() as u32, ..Pending::default() })
        }
    }
}

fn render(report: &UptimeReport<'_>) -> String {
    if report.apps.is_empty() {
        return "There is no history yet. It begins when picored runs and has an app.\n".into();
    }
    format!("{}\n{}\n{COUNTED}", figures_table(&report.apps, report.now), outages_table(&report.incidents))
}

/// The table with a row for each app and period, such as the last 30 days. `now` is in seconds since 1970.
fn figures_table(apps: &[AppFigures<'_>], now: u32) -> String {
    let mut table = Table::new(&["APP", "LAST", "SITE", "AVERAGE SERVER", "VISITORS LOST", "NOT SEEN"]);

    for app in apps {
        let history_secs = now.saturating_sub(app.since);
        for period in &app.periods {
            let last = secs(history_secs.min(period.days * DAY).into());
            // `site` is the visitors' uptime. Only an app that a handler publishes has one.
            let lost = if period.site.is_some() { secs(period.lost_ms.div_ceil(1000)) } else { "-".into() };
            let unseen = secs(period.unseen_secs);
            table.row(&[
                app.name,
                &last,
                &percent(period.site),
                &percent(period.average_server),
                &lost,
                &unseen,
            ]);

            // This period covers the whole history, so the longer ones would only repeat its figures.
            if period.days * DAY >= history_secs {
                break;
            }
        }
    }
    table.render(false)
}

/// The table with a row for each outage.
fn outages_table(outages: &[Outage<'_>]) -> String {
    if outages.is_empty() {
        return "No outages.\n".into();
    }

    let mut table = Table::new(&["BEGAN (UTC)", "SERVER", "APP", "STATE", "FOR", "VISITORS LOST"]);
    for outage in outages {
        // The first 19 characters are the date and the time, without milliseconds.
        let began = rfc3339(Duration::from_secs(outage.began.into()))[..19].replace('T', " ");
        let server = if outage.node.is_empty() { "(all)" } else { outage.node };
        let apps = match &outage.apps[..] {
            [app] => app.to_string(),
            apps => format!("{} apps", apps.len()),
        };
        let length = secs(outage.secs.into()) + if outage.ongoing { " so far" } else { "" };
        let lost = match outage.state {
            State::ReadOnly => "the standby refused writes".into(),
            _ => secs(outage.lost_ms.div_ceil(1000).into()),
        };
        // The history records a slow instance as `Flaky` too, so the text names both.
        let partial = [Verdict::Slow, Verdict::Flaky].map(Verdict::words).join(" or ");
        let state = match outage.state {
            State::Flaky => &partial,
            State::Failed => Verdict::Dead.words(),
            state => state.as_str(),
        };
        table.row(&[&began, server, &apps, state, &length, &lost]);
    }
    table.render(false)
}

/// Formats an uptime with three decimals. It rounds down, so that only a time without any loss has 100 %.
fn percent(uptime: Option<f64>) -> String {
    let thousandths = uptime.map(|it| (it * 100_000.0) as u32);
    thousandths.map_or("-".into(), |it| format!("{}.{:03} %", it / 1000, it % 1000))
}

fn secs(secs: u64) -> String {
    duration(Duration::from_secs(secs))
}
