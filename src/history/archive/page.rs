//! The data of the status page, `status.json`, which `etc/status/index.html` draws.

use serde::{Serialize, Serializer};

use super::History;
use super::report::{Figures, PERIODS, Report, is_recent};
use crate::history::Page;
use crate::history::row::{DAY, HOUR, Row, Sum, period};
use crate::history::span::{Authority, Observation, Span, State};

/// The fields that the public and the private page share.
#[derive(Serialize)]
pub struct PageData<'a> {
    /// By this machine's clock, because the page compares it with the web server's `Date`.
    written: u64,
    report: Report<'a>,
    rows: Bars<'a>,
}

impl<'a> PageData<'a> {
    /// `now` is the time by the cluster's clock.
    pub fn new(history: &'a History, now: u32, written: u64) -> Self {
        Self { written, report: Report::new(history, now), rows: Bars { history, now } }
    }
}

/// A list of [`Bar`]. They are built one at a time, because together they can take megabytes.
struct Bars<'a> {
    history: &'a History,
    now: u32,
}

impl Serialize for Bars<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let apps = self.history.rows.chunk_by(|a, b| a.app == b.app);
        serializer.collect_seq(apps.flat_map(|app_rows| {
            let recent = app_rows.iter().filter(|row| is_recent(row, self.now));
            recent.map(|row| Bar::new(row, app_rows, self.now))
        }))
    }
}

/// A site, or an app on one server, as a person sees it.
#[derive(Serialize)]
struct Bar<'a> {
    app: &'a str,
    node: &'a str,
    state: &'static str,
    uptime: [Option<f64>; PERIODS.len()],
    days: Vec<BarSum>,
    hours: Vec<BarSum>,
    spans: Vec<BarSpan>,
}

/// The number of the day or hour since 1970, and its seconds up, down and in maintenance.
#[derive(Serialize)]
struct BarSum(u32, u32, u32, u32);

/// The start, the length in seconds, and the state.
#[derive(Serialize)]
struct BarSpan(u32, u32, State);

impl<'a> Bar<'a> {
    fn new(row: &'a Row, app_rows: &[Row], now: u32) -> Self {
        // A site's own row is the first of its app. Its bar also shows the failures of its servers.
        let servers = if row.node.is_empty() { &app_rows[1..] } else { &[] };
        let spans = shown_spans(row, servers, now);
        let current = spans.last().filter(|span| span.to == now);

        let mut days = Vec::with_capacity(row.sums.len());
        let mut hours = Vec::new();
        for sum in shown_sums(row, servers) {
            let (_, end) = period(sum.start, now);
            if end - sum.start > HOUR {
                days.push(BarSum(sum.start / DAY, sum.up, sum.down, sum.planned));
            } else {
                hours.push(BarSum(sum.start / HOUR, sum.up, sum.down, sum.planned));
            }
        }

        Self {
            app: &row.app,
            node: &row.node,
            state: current.map_or("unknown", |span| span.observation.state.as_str()),
            uptime: PERIODS.map(|days| Figures::new(core::slice::from_ref(row), days, now).average_server),
            days,
            hours,
            spans: spans.iter().map(|span| BarSpan(span.from, span.secs(), span.observation.state)).collect(),
        }
    }
}

/// A site is partly down while one of its `servers` fails and is published.
fn shown_spans(row: &Row, servers: &[Row], now: u32) -> Vec<Span> {
    let mut shown = Row { spans: Vec::with_capacity(row.spans.len()), ..Row::default() };

    for span in row.spans_between(0, now) {
        let state = match span.observation.state {
            State::Recovered => State::Up,
            State::Off => State::Maintenance,
            state => state,
        };
        shown.merge_span(with_state_only(span, state));
    }

    for span in servers.iter().flat_map(|server| server.spans_between(0, now)) {
        if span.observation.is_published() && span.observation.state.fails() {
            shown.merge_span(with_state_only(span, State::PartlyDown));
        }
    }
    shown.spans
}

/// Drops what the page does not show, so that neighbours of the same state become one span.
fn with_state_only(span: Span, state: State) -> Span {
    Span { observation: Observation::new(Authority::Alone, state), ..span }
}

/// What visitors have lost at a site's `servers` counts as its downtime.
fn shown_sums(row: &Row, servers: &[Row]) -> impl Iterator<Item = Sum> {
    let losses = servers.iter().flat_map(|server| &server.sums).filter(|sum| sum.lost_ms > 0);
    let downtime =
        losses.map(|sum| Sum { start: sum.start, down: sum.lost_ms.div_ceil(1000), ..Sum::default() });
    row.sums.iter().copied().chain(downtime)
}

/// Replaces the names that the operator has not chosen to publish. Of unnamed apps, only the sites stay.
pub fn conceal(page: &Page, history: &mut History, now: u32) {
    history.rows.retain(|row| is_recent(row, now));
    if !page.names_apps {
        number_sites(&mut history.rows);
    }
    if !page.names_servers {
        number_servers(&mut history.rows);
    }
}

fn number_sites(rows: &mut Vec<Row>) {
    let sites: Vec<String> =
        rows.iter().filter(|row| row.node.is_empty()).map(|row| row.app.clone()).collect();

    rows.retain_mut(|row| {
        let Ok(index) = sites.binary_search(&row.app) else { return false };
        row.app = format!("Site {}", index + 1);
        true
    });
}

fn number_servers(rows: &mut [Row]) {
    let mut servers = Vec::new();
    for row in rows.iter().filter(|row| !row.node.is_empty()) {
        if let Err(index) = servers.binary_search(&row.node) {
            servers.insert(index, row.node.clone());
        }
    }

    for row in rows {
        if let Ok(index) = servers.binary_search(&row.node) {
            row.node = format!("Server {}", index + 1);
        }
    }
}
