//! One *bar* of the status page. It shows one *row* of the history: a site, or an app on one server.
//!
//! Recent time comes as *spans*, which are stretches with one state, and older time as *sums* for an hour or a day. A
//! server's *loss* is what its failures have cost the visitors, as the time for which the whole site would have been
//! down. A site's bar shows its servers' losses as downtime of the site.

use serde::Serialize;

use crate::collections::sorted_map::SortedMap;
use crate::history::archive::report::{Figures, PERIODS};
use crate::history::row::{DAY, HOUR, Row, Sum, period};
use crate::history::span::{Authority, Observation, Span, State};

/// A site, or an app on one server, as a person sees it.
#[derive(Serialize)]
pub(super) struct Bar<'a> {
    app: &'a str,
    /// The server's name. Empty for a site.
    node: &'a str,
    /// The current state, as one that a bar can show.
    state: &'static str,
    /// The current state, which here may also be "overloaded", "flaky", "read-only" or "on its standby".
    condition: &'static str,
    /// A server's uptime from 0 to 1 in the last 1, 30 and 90 days. `None` if nothing was observed in that time, and
    /// always for a site, whose uptime is in the page's report.
    uptime: [Option<f64>; PERIODS.len()],
    /// The sums for whole days.
    days: Vec<BarSum>,
    /// The sums for hours, which cover the last 25 hours.
    hours: Vec<BarSum>,
    /// The recent time that is in no sum yet.
    spans: Vec<BarSpan>,
    /// For a site: the days and hours in which only some of the visitors were hit. Each is given by its start in Unix
    /// seconds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    partial: Vec<u32>,
}

/// A sum: the number of the day or hour since 1970, and then its seconds up, down and in maintenance.
#[derive(Serialize)]
struct BarSum(u32, u32, u32, u32);

/// A span: its start in Unix seconds, its length in seconds, and its state.
#[derive(Serialize)]
struct BarSpan(u32, u32, State);

impl<'a> Bar<'a> {
    /// `app_rows` are all rows of the app of `row`.
    pub fn new(row: &'a Row, app_rows: &[Row], now: u32) -> Self {
        // A site's own row is the first of its app. Its bar also shows the failures of its servers.
        let servers = if row.is_site() { &app_rows[1..] } else { &[] };
        let current = current_state(row, servers, now);

        let mut bar = Self {
            app: &row.app,
            node: &row.node,
            state: current.map(drawn_state).map_or("unknown", State::as_str),
            condition: current.map_or("unknown", State::as_str),
            // Only this row is passed, so the "average server" is this one server.
            uptime: PERIODS.map(|days| Figures::new(core::slice::from_ref(row), days, now).average_server),
            days: Vec::with_capacity(row.sums.len()),
            hours: Vec::new(),
            spans: drawn_spans(row, servers, now),
            partial: Vec::new(),
        };

        for &sum in &row.sums {
            bar.add_sum(sum, now);
        }
        for (&start, &lost_ms) in summed_losses(servers).iter() {
            bar.add_loss(row, start, lost_ms, now);
        }
        bar
    }

    /// Adds a sum to `days` or to `hours`, depending on the length of its period.
    fn add_sum(&mut self, sum: Sum, now: u32) {
        let (_, end) = period(sum.start, now);
        if end - sum.start > HOUR {
            self.days.push(BarSum(sum.start / DAY, sum.up, sum.down, sum.planned));
        } else {
            self.hours.push(BarSum(sum.start / HOUR, sum.up, sum.down, sum.planned));
        }
    }

    /// Adds the servers' loss in the hour or day that begins at `start` to the site's bar, as downtime.
    ///
    /// Any time in which the whole site was down is already on the bar, from the site's own sums and spans. That time
    /// is subtracted from the loss, so that it is not shown twice.
    fn add_loss(&mut self, site: &Row, start: u32, lost_ms: u32, now: u32) {
        let (_, end) = period(start, now);
        let down_in_sum = site.sums.iter().find(|sum| sum.start == start).map_or(0, |sum| sum.down);
        let faults =
            site.spans_between(start, end).filter(|span| drawn_state(span.observation.state).fails());
        let down_in_spans: u32 = faults.map(Span::secs).sum();

        let down = lost_ms.div_ceil(1000).saturating_sub(down_in_sum).saturating_sub(down_in_spans);
        if down == 0 {
            return;
        }

        self.add_sum(Sum { start, down, ..Sum::default() }, now);
        if down_in_sum == 0 {
            self.partial.push(start);
        }
    }
}

/// The row's state at `now`. A site that is up counts as partly down while one of its `servers` has a fault and is
/// still published.
fn current_state(row: &Row, servers: &[Row], now: u32) -> Option<State> {
    let mut of_servers = servers.iter().filter_map(|server| server.observation_before(now));
    let has_published_fault = of_servers.any(|server| server.is_published() && is_fault(server.state));

    Some(match row.observation_before(now)?.state {
        State::Up if has_published_fault => State::PartlyDown,
        state @ (State::Overloaded | State::Flaky | State::OnStandby | State::ReadOnly) => state,
        state => drawn_state(state),
    })
}

/// Whether all requests fail in this state, or the server is flaky and fails some.
fn is_fault(state: State) -> bool {
    state.fails() || state == State::Flaky
}

/// The nearest state that a bar can show.
fn drawn_state(state: State) -> State {
    match state {
        State::Recovered | State::OnStandby => State::Up,
        State::Off => State::Maintenance,
        State::Overloaded | State::Flaky | State::ReadOnly => State::PartlyDown,
        state => state,
    }
}

/// The spans that the bar shows. Two kinds of time are drawn as partly down: that in which the row was up but single
/// checks failed, and for a site, that in which one of its published `servers` failed requests.
fn drawn_spans(row: &Row, servers: &[Row], now: u32) -> Vec<BarSpan> {
    let mut drawn = Row { spans: Vec::with_capacity(row.spans.len()), ..Row::default() };

    for span in row.spans_between(0, now) {
        let state = match drawn_state(span.observation.state) {
            State::Up if span.failed_ms() > 0 => State::PartlyDown,
            state => state,
        };
        drawn.merge_span(with_state_only(span, state));
    }

    for span in servers.iter().flat_map(|server| server.spans_between(0, now)) {
        if span.observation.is_published() && (is_fault(span.observation.state) || span.failed_ms() > 0) {
            drawn.merge_span(with_state_only(span, State::PartlyDown));
        }
    }
    drawn.spans.iter().map(|span| BarSpan(span.from, span.secs(), span.observation.state)).collect()
}

/// Drops what the page does not show, so that neighbours of the same state become one span.
fn with_state_only(span: Span, state: State) -> Span {
    // All spans get the same authority, so that the worse state wins where they overlap.
    Span { observation: Observation::new(Authority::Alone, state), ..span }
}

/// The milliseconds that visitors lost at all `servers`, by the start of the hour or day.
fn summed_losses(servers: &[Row]) -> SortedMap<u32, u32> {
    let mut losses = SortedMap::default();
    for sum in servers.iter().flat_map(|server| &server.sums).filter(|sum| sum.lost_ms > 0) {
        let earlier = losses.get(&sum.start).copied().unwrap_or(0);
        losses.insert(sum.start, sum.lost_ms.saturating_add(earlier));
    }
    losses
}
