//! One *bar* of the status page. It shows one *row* of the history: a site, or an app on one server.
//!
//! Recent time comes as *spans*, which are stretches with one state, and older time as *sums* for an hour or a day. A
//! server's *loss* is what its failures have cost the visitors, as the time for which the whole site would have been
//! down. A site's bar shows that too.
//!
//! Operators keep edited pages of version 0.4. So a bar's `state` and `spans` have only the states that those can draw.

use serde::Serialize;

use crate::collections::sorted_map::SortedMap;
use crate::history::archive::report::{Figures, PERIODS};
use crate::history::row::{DAY, HOUR, Row, Sum, period};
use crate::history::span::{Authority, Observation, Span, State};

/// A site, or an app on one server, as a person sees it.
#[derive(Serialize)]
pub(super) struct Bar<'a> {
    app: &'a str,
    node: &'a str,
    /// The current state, as one that the page of version 0.4 can draw.
    state: &'static str,
    /// The current state, which here may also be "overloaded", "flaky", "read-only" or "on its standby".
    condition: &'static str,
    uptime: [Option<f64>; PERIODS.len()],
    days: Vec<BarSum>,
    hours: Vec<BarSum>,
    spans: Vec<BarSpan>,
    /// The starts of those `days` and `hours` of a site whose downtime hit only some of the visitors.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    partial: Vec<u32>,
}

/// The number of the day or hour since 1970, and its seconds up, down and in maintenance.
#[derive(Serialize)]
struct BarSum(u32, u32, u32, u32);

/// The start, the length in seconds, and the state.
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

    fn add_sum(&mut self, sum: Sum, now: u32) {
        let (_, end) = period(sum.start, now);
        if end - sum.start > HOUR {
            self.days.push(BarSum(sum.start / DAY, sum.up, sum.down, sum.planned));
        } else {
            self.hours.push(BarSum(sum.start / HOUR, sum.up, sum.down, sum.planned));
        }
    }

    /// Shows the servers' loss in the hour or day from `start` as downtime of the site. While the whole site was down, its
    /// own row already shows that time, in a sum or in spans. So only the rest is added.
    fn add_loss(&mut self, site: &Row, start: u32, lost_ms: u32, now: u32) {
        let (_, end) = period(start, now);
        let in_sum = site.sums.iter().find(|sum| sum.start == start).map_or(0, |sum| sum.down);
        let faults =
            site.spans_between(start, end).filter(|span| drawn_state(span.observation.state).fails());
        let in_spans: u32 = faults.map(Span::secs).sum();

        let down = lost_ms.div_ceil(1000).saturating_sub(in_sum).saturating_sub(in_spans);
        if down == 0 {
            return;
        }

        self.add_sum(Sum { start, down, ..Sum::default() }, now);
        if in_sum == 0 {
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

fn is_fault(state: State) -> bool {
    state.fails() || state == State::Flaky
}

/// The nearest state that the page of version 0.4 can draw.
fn drawn_state(state: State) -> State {
    match state {
        State::Recovered | State::OnStandby => State::Up,
        State::Off => State::Maintenance,
        State::Overloaded | State::Flaky | State::ReadOnly => State::PartlyDown,
        state => state,
    }
}

/// The spans that the bar shows. Unlike the current state, they include failed checks that have led to no verdict.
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
