//! The figures of `picored uptime`, of the metrics and of the status page.

use serde::Serialize;

use super::History;
use crate::history::row::{DAY, Row, Sum};
use crate::history::span::State;

pub const PERIODS: [u32; 3] = [1, 30, 90];
const OUTAGES_MAX: usize = 20;

/// `--json` prints this, so the field names are a stable interface.
#[derive(Debug, Serialize)]
pub struct Report<'a> {
    pub now: u32,
    pub apps: Vec<App<'a>>,
    /// The newest comes first.
    pub outages: Vec<Outage<'a>>,
}

#[derive(Debug, Serialize)]
pub struct App<'a> {
    pub name: &'a str,
    /// When its history begins.
    pub since: u32,
    pub periods: Vec<Figures>,
}

/// The figures of some rows for the last days. An uptime is from 0 to 1, or `null` if no time was seen.
#[derive(Debug, Serialize)]
pub struct Figures {
    pub days: u32,
    /// The visitors' uptime. Only an app that a handler publishes has one.
    pub site: Option<f64>,
    pub average_server: Option<f64>,
    /// The visitors' loss, as the time for which the whole site would have been down.
    pub lost_ms: u64,
    pub unseen_secs: u64,
}

/// A time in which one server was down. The apps that failed with it are one outage.
#[derive(Debug, Serialize)]
pub struct Outage<'a> {
    /// Empty if no server was published.
    pub node: &'a str,
    pub apps: Vec<&'a str>,
    pub state: State,
    pub began: u32,
    pub secs: u32,
    pub ongoing: bool,
    /// That of the app that lost most.
    pub lost_ms: u32,
}

impl<'a> Report<'a> {
    pub fn new(history: &'a History, now: u32) -> Self {
        let apps = history.rows.chunk_by(|a, b| a.app == b.app);
        let apps = apps.filter(|rows| rows.iter().any(|it| is_recent(it, now)));
        let app = |rows: &'a [Row]| {
            let periods = PERIODS.iter().map(|&days| Figures::new(rows, days, now)).collect();
            App { name: &rows[0].app, since: since(rows), periods }
        };
        let mut outages: Vec<Outage<'a>> = Vec::new();
        for new in history.rows.iter().flat_map(|row| outages_of(row, now)) {
            // The checks of a server's apps are some seconds apart.
            let mut near = outages.iter_mut().filter(|it| it.began.abs_diff(new.began) <= 10);
            if let Some(same) = near.find(|it| it.node == new.node && !it.apps.contains(&new.apps[0])) {
                same.apps.extend(new.apps);
                (same.secs, same.lost_ms) = (same.secs.max(new.secs), same.lost_ms.max(new.lost_ms));
                same.ongoing |= new.ongoing;
            } else {
                outages.insert(outages.partition_point(|it| it.began >= new.began), new);
                outages.truncate(OUTAGES_MAX);
            }
        }
        Self { now, apps: apps.map(app).collect(), outages }
    }
}

impl Figures {
    /// `rows` are of one app, so a site's own row is the first.
    pub fn new(rows: &[Row], days: u32, now: u32) -> Self {
        let from = now.saturating_sub(days * DAY).max(since(rows));
        let (mut up, mut down, mut lost_ms, mut watched, mut longest) = (0, 0, 0, None, 0);
        for row in rows {
            let mut total = Sum::default();
            for sum in row.since(from, now) {
                total.add(sum);
                lost_ms += u64::from(sum.lost_ms);
            }
            let seen = u64::from(total.up) + u64::from(total.down) + u64::from(total.planned);
            if row.node.is_empty() {
                watched = Some(seen);
            } else {
                (up, down, longest) =
                    (up + u64::from(total.up), down + u64::from(total.down), longest.max(seen));
            }
        }
        let unseen_secs = u64::from(now.saturating_sub(from)).saturating_sub(watched.unwrap_or(longest));
        let watched_ms = 1000 * watched.unwrap_or(0);
        let share = |good: u64, all: u64| (all > 0).then(|| good as f64 / all as f64);
        let site = share(watched_ms.saturating_sub(lost_ms), watched_ms);
        Self { days, site, average_server: share(up, up + down), lost_ms, unseen_secs }
    }
}

pub(super) fn is_recent(row: &Row, now: u32) -> bool {
    row.since(now.saturating_sub(90 * DAY), now).next().is_some()
}

/// A site's own row is seldom summed, so it has the exact start.
fn since(rows: &[Row]) -> u32 {
    let rows = if rows[0].node.is_empty() { &rows[..1] } else { rows };
    rows.iter().filter_map(|row| Some(row.since(0, u32::MAX).next()?.start)).min().unwrap_or(0)
}

/// A reboot in maintenance is an outage only if it has cost visitors.
fn outages_of(row: &Row, now: u32) -> Vec<Outage<'_>> {
    let mut all: Vec<Outage<'_>> = Vec::new();
    for (span, last) in row.parts(now.saturating_sub(90 * DAY), now) {
        let (state, lost_ms, ongoing) = (span.account.state, span.lost_ms(last), span.to == now);
        let (node, began, secs) = (&row.node, span.from, span.secs());
        match all.last_mut() {
            _ if !state.fails() || (state.is_planned() && lost_ms == 0) => {}
            Some(it) if it.began + it.secs == began => {
                (it.secs, it.ongoing) = (it.secs + secs, ongoing);
                it.lost_ms = it.lost_ms.saturating_add(lost_ms);
            }
            _ => all.push(Outage { node, apps: vec![&row.app], state, began, secs, ongoing, lost_ms }),
        }
    }
    all
}
