//! Finds the outages in one *row* of the history, which is about a site, or about one app on one server.
//!
//! A row consists of *spans*, which are stretches of time with one observation. Spans with failures that follow each other
//! without a gap form a *series*, and each series is normally one outage. A *fault* is a state in which every request
//! fails. In a *partial* failure only some do: a server is then flaky, and a site overloaded.

use super::outage::{Outage, SAME_CAUSE_WITHIN};
use crate::history::archive::loss::lost_ms;
use crate::history::row::Row;
use crate::history::span::{Span, State};

/// If a server stays up and only fails single checks, that is listed as an outage only from this many spans in a row.
const SAMPLES_LISTED_MIN: usize = 3;

/// The outages in `row` between the Unix times `from` and `now`, oldest first.
pub(super) fn outages_of(row: &Row, from: u32, now: u32) -> Vec<Outage<'_>> {
    let mut troubled = Vec::with_capacity(row.spans.len());
    troubled.extend(row.spans_between(from, now).filter(|&span| is_trouble(row, span)));

    let mut outages = Vec::new();
    for series in troubled.chunk_by(|a, b| a.to == b.from) {
        for part in split_at_faults(series) {
            if is_worth_listing(part) {
                outages.push(outage_from(row, part, now));
            }
        }
    }
    // Drop outages of one second that exist only because two servers have dated a recovery differently.
    outages.retain(|outage| !outage.is_rounding());
    outages
}

/// The times in which a standby served the site. If the site was read-only for part of such a time, only that part is
/// listed.
pub(super) fn times_on_standby(site: &Row, from: u32, now: u32) -> Vec<Outage<'_>> {
    let spans =
        Vec::from_iter(site.spans_between(from, now).filter(|span| span.observation.state.is_standby()));
    let mut times = Vec::new();

    for series in spans.chunk_by(|a, b| a.to == b.from) {
        // `ReadOnly` is greater than `OnStandby`.
        let worst = series.iter().map(|span| span.observation.state).max().unwrap_or(State::OnStandby);
        let parts = series.split(|span| span.observation.state != worst).filter(|part| !part.is_empty());
        times.extend(parts.map(|part| Outage { state: worst, ..outage_from(site, part, now) }));
    }
    times.retain(|time| !time.is_rounding());
    times
}

/// The outage that consists of `spans`. There must be at least one, and they must follow each other without a gap.
fn outage_from<'a>(row: &'a Row, spans: &[Span], now: u32) -> Outage<'a> {
    let began = spans[0].from;
    let ended = spans[spans.len() - 1].to;

    Outage {
        node: &row.node,
        apps: vec![&row.app],
        state: main_state(row, spans),
        began,
        secs: ended - began,
        ongoing: ended == now,
        lost_ms: spans.iter().map(|&span| lost_ms(row, span)).fold(0, u32::saturating_add),
    }
}

/// Whether the span belongs to an outage. A planned state, such as maintenance, counts only if visitors were lost. A
/// time in which a standby serves the site does not count.
fn is_trouble(row: &Row, span: Span) -> bool {
    if span.observation.state.is_planned() {
        lost_ms(row, span) > 0
    } else {
        !span.observation.is_healthy() && !span.observation.state.is_standby()
    }
}

/// Splits a long partial failure at each fault of over a minute. A server that is flaky for an hour, and down for five
/// minutes in the middle of it, has three outages. Some of the returned parts may be empty.
fn split_at_faults(series: &[Span]) -> Vec<&[Span]> {
    if !has_lasting_strain(series) {
        return vec![series];
    }

    let mut parts = Vec::new();
    let mut part_start = 0;
    let mut position = 0;
    // Each stretch has either only faults, or none.
    for stretch in series.chunk_by(|a, b| a.observation.state.fails() == b.observation.state.fails()) {
        let secs: u32 = stretch.iter().map(|span| span.secs()).sum();
        if stretch[0].observation.state.fails() && secs > SAME_CAUSE_WITHIN {
            parts.extend([&series[part_start..position], stretch]);
            part_start = position + stretch.len();
        }
        position += stretch.len();
    }
    parts.push(&series[part_start..]);
    parts
}

/// Whether the spans were flaky or overloaded for over two minutes in all. A shorter time does not show a partial
/// failure, because a server that goes down again soon after an outage is recorded as flaky for up to a minute at
/// first.
fn has_lasting_strain(spans: &[Span]) -> bool {
    let strained =
        spans.iter().filter(|span| matches!(span.observation.state, State::Flaky | State::Overloaded));
    strained.map(|span| span.secs()).sum::<u32>() > 2 * SAME_CAUSE_WITHIN
}

/// Whether these spans are listed as an outage. They are if the state has changed, for example to down or flaky. If the
/// app has stayed up and only single checks have failed, it takes [`SAMPLES_LISTED_MIN`] spans.
fn is_worth_listing(spans: &[Span]) -> bool {
    let has_bad_state =
        spans.iter().any(|span| !matches!(span.observation.state, State::Up | State::Recovered));
    has_bad_state || spans.len() >= SAMPLES_LISTED_MIN
}

/// The state under which an outage is listed. It is a partial failure, flaky or overloaded, if the spans had such a
/// state for long enough, or if over a third of the requests succeeded. Otherwise it is the state of the first fault.
fn main_state(row: &Row, spans: &[Span]) -> State {
    let total_ms: u64 = spans.iter().map(|span| 1000 * u64::from(span.secs())).sum();
    let failed_ms: u64 = spans.iter().map(|span| span.failed_ms()).sum();
    if has_lasting_strain(spans) || 3 * failed_ms < 2 * total_ms {
        return if row.is_site() { State::Overloaded } else { State::Flaky };
    }

    let faults = spans.iter().map(|span| span.observation.state).filter(|state| state.fails());
    // Take the first fault outside maintenance. `Off`, a server that is off during its maintenance, is the last choice.
    faults.min_by_key(|state| state.is_planned()).unwrap_or(State::Down)
}
