//! `picored uptime`: reads the history's file, and adds what the daemon has not written yet.

use core::time::Duration;
use std::path::Path;

use super::client::{self, Failure, reply_to};
use super::screen::or_dash;
use super::table::Table;
use crate::control::{Request, reply_line};
use crate::driver::disk::paths::{HISTORY, beside};
use crate::driver::os::clock;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::history::Pending;
use crate::history::archive::report::Report;
use crate::history::row::DAY;
use crate::text::{duration, rfc3339};
use crate::tools::history_files;

const COUNTED: &str = "A failure counts for its server's share of the visitors, from its start until
DNS has changed and the TTL has run out. Faults of DNS or of the visitors'
networks are not seen.\n";

pub fn uptime(socket: &Path, config: &Path, json: bool) -> Result<u8, Failure> {
    let pending = pending(socket, config)?;
    let history = history_files::read(&pending).map_err(Failure::system)?;
    let report = Report::new(&history, pending.now);
    Ok(print(&if json { reply_line(&report) + "\n" } else { render(&report) }))
}

/// Without an answer, as from a daemon that is stopped or old, the file alone counts.
pub fn pending(socket: &Path, config: &Path) -> Result<Pending, Failure> {
    match reply_to(socket, &Request::History) {
        Ok(reply) => reply.parse(),
        Err(failure) if failure.code == exit::SYSTEM => Err(failure),
        Err(_) => {
            let file = beside(&client::named(config).state, HISTORY).to_string_lossy().into();
            Ok(Pending { file, now: clock::unix_now().as_secs() as u32, ..Pending::default() })
        }
    }
}

fn render(report: &Report<'_>) -> String {
    if report.apps.is_empty() {
        return "There is no history yet. It begins when picored runs and has an app.\n".into();
    }
    let mut figures = Table::new(&["APP", "LAST", "SITE", "AVERAGE SERVER", "VISITORS LOST", "NOT SEEN"]);
    for app in &report.apps {
        let age = report.now.saturating_sub(app.since);
        // Longer periods than the history would repeat the figures.
        let count = 1 + app.periods.iter().take_while(|it| it.days * DAY < age).count();
        for it in app.periods.iter().take(count) {
            let (last, unseen) = (secs(age.min(it.days * DAY).into()), secs(it.unseen_secs));
            let lost = it.site.map_or("-".into(), |_| secs(it.lost_ms.div_ceil(1000)));
            figures.row(&[app.name, &last, &percent(it.site), &percent(it.average_server), &lost, &unseen]);
        }
    }
    let mut outages = Table::new(&["BEGAN (UTC)", "SERVER", "APP", "STATE", "FOR", "VISITORS LOST"]);
    for it in &report.outages {
        let began = rfc3339(Duration::from_secs(it.began.into()))[..19].replace('T', " ");
        let apps = if it.apps.len() > 1 { format!("{} apps", it.apps.len()) } else { it.apps.concat() };
        let length = secs(it.secs.into()) + if it.ongoing { " so far" } else { "" };
        let lost = secs(it.lost_ms.div_ceil(1000).into());
        outages.row(&[&began, or_dash(it.node), &apps, it.state.as_str(), &length, &lost]);
    }
    let outages = if report.outages.is_empty() { "No outages.\n".into() } else { outages.render(false) };
    format!("{}\n{outages}\n{COUNTED}", figures.render(false))
}

/// Rounds down, so that only a time without any loss has 100 %.
fn percent(uptime: Option<f64>) -> String {
    let thousandths = uptime.map(|it| (it * 100_000.0) as u32);
    thousandths.map_or("-".into(), |it| format!("{}.{:03} %", it / 1000, it % 1000))
}

fn secs(secs: u64) -> String {
    duration(Duration::from_secs(secs))
}
