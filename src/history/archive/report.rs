//! The figures of `picored uptime`, of the metrics and of the status page.
//!
//! They come from the history's *rows*: one for each app on each server, and one for each site as a whole. A row gives
//! *sums* of its seconds up, down and in maintenance. Time is *seen* if some node has observed it, and unseen time counts
//! as neither up nor down. Points in time are Unix seconds.
//!
//! There are two kinds of uptime. The site's is what visitors got: ten seconds in which half of them were sent to a dead
//! server count as five seconds down. The average server's takes no account of DNS, and leaves out maintenance.

use serde::Serialize;

use super::History;
pub use super::outages::Outage;
use super::outages::OutageLists;
use crate::history::row::{DAY, Row, Sum};

/// The periods that a report covers, in days.
pub const PERIODS: [u32; 3] = [1, 30, 90];

/// The figures and the outages of all apps. `--json` prints this, so the field names are a stable interface.
#[derive(Debug, Serialize)]
pub struct UptimeReport<'a> {
    pub now: u32,
    pub apps: Vec<AppFigures<'a>>,
    /// The servers' outages. The newest comes first.
    pub outages: Vec<Outage<'a>>,
    /// The outages as people want to read them: an outage of a whole site is one entry, which replaces those of its
    /// servers.
    pub incidents: Vec<Outage<'a>>,
}

/// The figures of one app.
#[derive(Debug, Serialize)]
pub struct AppFigures<'a> {
    pub name: &'a str,
    /// When its history begins.
    pub since: u32,
    /// The figures for each of the [`PERIODS`].
    pub periods: Vec<Figures>,
}

/// The figures of some rows for the last days. An uptime is from 0 to 1, or `null` if no time was seen.
#[derive(Debug, Serialize)]
pub struct Figures {
    pub days: u32,
    /// The visitors' uptime. Only an app that a handler publishes has one.
    pub site: Option<f64>,
    /// The uptime of the average server, without the time in maintenance.
    pub average_server: Option<f64>,
    /// The visitors' loss, as the time for which the whole site would have been down.
    pub lost_ms: u64,
    /// The seconds of the period that no node has observed.
    pub unseen_secs: u64,
}

impl<'a> UptimeReport<'a> {
    pub fn new(history: &'a History, now: u32) -> Self {
        let mut apps = Vec::new();
        let mut lists = OutageLists::default();

        for rows in history.rows.chunk_by(|a, b| a.app == b.app) {
            if rows.iter().any(|row| is_recent(row, now)) {
                let periods = PERIODS.iter().map(|&days| Figures::new(rows, days, now)).collect();
                apps.push(AppFigures { name: &rows[0].app, since: start_of(rows), periods });
                lists.add_app(rows, oldest_shown(now), now);
            }
        }
        Self { now, apps, outages: lists.outages, incidents: lists.incidents }
    }
}

impl Figures {
    /// The figures of one app's `rows` for the last `days`. If the site has its own row, that is the first.
    pub fn new(rows: &[Row], days: u32, now: u32) -> Self {
        let from = now.saturating_sub(days * DAY).max(start_of(rows));
        let mut lost_ms = 0;
        let mut site_seen = None;
        let mut servers = ServerTime::default();

        for row in rows {
            let mut total = Sum::default();
            for sum in row.sums_since(from, now) {
                total.add(sum);
                lost_ms += u64::from(sum.lost_ms);
            }

            if row.is_site() {
                site_seen = Some(total.seen());
            } else {
                servers.add(total);
            }
        }

        // Without a row for the site, the server that was observed for longest says how much time was seen.
        let seen = site_seen.unwrap_or(servers.longest_seen);
        Self {
            days,
            site: site_seen.and_then(|secs| uptime(lost_ms, 1000 * secs)),
            average_server: uptime(servers.down, servers.up + servers.down),
            lost_ms,
            unseen_secs: u64::from(now.saturating_sub(from)).saturating_sub(seen),
        }
    }
}

/// The seconds of an app's servers together.
#[derive(Default)]
struct ServerTime {
    up: u64,
    down: u64,
    /// The observed seconds of the one server that has the most.
    longest_seen: u64,
}

impl ServerTime {
    fn add(&mut self, server: Sum) {
        self.up += u64::from(server.up);
        self.down += u64::from(server.down);
        self.longest_seen = self.longest_seen.max(server.seen());
    }
}

fn uptime(downtime: u64, total: u64) -> Option<f64> {
    (total > 0).then(|| total.saturating_sub(downtime) as f64 / total as f64)
}

/// Whether the row has anything from the last 90 days.
pub(super) fn is_recent(row: &Row, now: u32) -> bool {
    row.sums_since(oldest_shown(now), now).next().is_some()
}

fn oldest_shown(now: u32) -> u32 {
    now.saturating_sub(90 * DAY)
}

/// When an app's history begins. If the site has its own row, only that is used, because its start is more exact. A
/// row's start is rounded down to the hour or day once its oldest spans become sums, and that happens later in a site's
/// row, which changes seldom.
fn start_of(rows: &[Row]) -> u32 {
    let rows = if rows[0].is_site() { &rows[..1] } else { rows };
    rows.iter().filter_map(|row| Some(row.sums_since(0, u32::MAX).next()?.start)).min().unwrap_or(0)
}
