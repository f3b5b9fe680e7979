//! Turns the history into the outages that a report lists.
//!
//! The history has a *row* for each app on each server, and one for each site. A row consists of *spans*, which are
//! stretches of time with one observation. Troubled spans that follow each other without a gap (a `run` here) are one
//! outage. A *fault* is a state in which every request fails. In a *partial* failure only some do: a server is then flaky,
//! and a site overloaded. The *loss* is the time for which the whole site would have had to be down to fail as many
//! visitors.
//!
//! There are two lists. If a site goes down with its three servers, `outages` has three entries, and `incidents` has one
//! for the site. In both, the apps that failed together on one server share an entry.

use serde::Serialize;

use super::loss::lost_ms;
use crate::history::row::Row;
use crate::history::span::{Span, State};

const LISTED_MAX: usize = 20;
/// The most seconds between the checks of two apps of one server, with the default interval. Two short outages that begin
/// within this time have one cause, even if they do not overlap.
const CHECKS_APART: u32 = 10;
/// The seconds within which overlapping outages must begin to count as having one cause.
const SAME_CAUSE_WITHIN: u32 = 60;
/// The extra seconds that it takes to recognise a partial failure, and to declare it over.
const OVERLOAD_MARGIN: u32 = 600;
/// A server that stays up but fails single checks is listed only if that goes on for this many consecutive spans.
const SAMPLES_LISTED_MIN: usize = 3;

/// A time in which a server or a site failed. The apps that failed together are one outage.
#[derive(Clone, Debug, Serialize)]
pub struct Outage<'a> {
    /// The server's name. Empty for the whole site.
    pub node: &'a str,
    pub apps: Vec<&'a str>,
    pub state: State,
    pub began: u32,
    pub secs: u32,
    pub ongoing: bool,
    /// The visitors' loss in the app that lost most.
    pub lost_ms: u32,
}

/// The report's lists `outages` and `incidents`, while they are built.
#[derive(Default)]
pub(super) struct OutageLists<'a> {
    pub outages: Vec<Outage<'a>>,
    pub incidents: Vec<Outage<'a>>,
}

impl<'a> OutageLists<'a> {
    /// Adds the outages of one app. If the site has its own row, that is the first of `rows`.
    pub(super) fn add_app(&mut self, rows: &'a [Row], from: u32, now: u32) {
        let (of_site, servers) = match rows {
            [site, servers @ ..] if site.is_site() => (outages_of(site, from, now), servers),
            servers => (Vec::new(), servers),
        };

        // Lost visitors are normally counted at the server that they were sent to. The site's own row has a loss only if
        // they were sent to none, and only then does it belong in `outages`.
        for outage in of_site.iter().filter(|outage| outage.lost_ms > 0) {
            insert(&mut self.outages, outage.clone());
        }

        let mut site_incidents = of_site.clone();
        for outage in servers.iter().flat_map(|server| outages_of(server, from, now)) {
            match of_site.iter().position(|site| outage.is_part_of(site)) {
                Some(at) => site_incidents[at].add_server(&outage),
                None => insert(&mut self.incidents, outage.clone()),
            }
            insert(&mut self.outages, outage);
        }

        site_incidents.extend(rows.first().into_iter().flat_map(|site| times_on_standby(site, from, now)));
        for incident in site_incidents {
            insert(&mut self.incidents, incident);
        }
    }
}

impl<'a> Outage<'a> {
    /// The outage that consists of `spans`. There must be at least one, and they must follow each other without a gap.
    fn new(row: &'a Row, spans: &[Span], now: u32) -> Self {
        let began = spans[0].from;
        let ended = spans[spans.len() - 1].to;

        Self {
            node: &row.node,
            apps: vec![&row.app],
            state: main_state(row, spans),
            began,
            secs: ended - began,
            ongoing: ended == now,
            lost_ms: spans.iter().map(|&span| lost_ms(row, span)).fold(0, u32::saturating_add),
        }
    }

    fn ended(&self) -> u32 {
        self.began + self.secs
    }

    /// Whether the outage is only a rounding error. Two servers may date the same recovery a second apart, and the
    /// merge then keeps that second as down.
    fn is_rounding(&self) -> bool {
        self.secs <= 1 && self.lost_ms == 0 && !self.ongoing
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.began < other.ended() && other.began < self.ended()
    }

    /// Whether this outage of a server belongs to the outage of its `site`. It does not if the server failed much
    /// earlier, or for much longer.
    fn is_part_of(&self, site: &Self) -> bool {
        let margin = if site.state == State::Overloaded { OVERLOAD_MARGIN } else { SAME_CAUSE_WITHIN };
        // Overload makes a server fail some requests. One that fails all of them for over a minute has another problem.
        let is_own_fault =
            site.state == State::Overloaded && self.state.fails() && self.secs > SAME_CAUSE_WITHIN;

        self.overlaps(site)
            && !is_own_fault
            && (site.ongoing || !self.ongoing)
            && site.began.saturating_sub(self.began) <= margin
            && self.ended().saturating_sub(site.ended()) <= margin
    }

    /// Whether `other` is the same outage, seen in another app.
    fn coincides_with(&self, other: &Self) -> bool {
        let margin = if self.overlaps(other) { SAME_CAUSE_WITHIN } else { CHECKS_APART };

        self.began.abs_diff(other.began) <= margin
            && self.node == other.node
            && self.state.fails() == other.state.fails()
            && self.state.is_standby() == other.state.is_standby()
            && !self.apps.contains(&other.apps[0])
    }

    fn add_server(&mut self, server: &Self) {
        self.extend_over(server);
        self.lost_ms = self.lost_ms.saturating_add(server.lost_ms);
    }

    fn with_app(mut self, other: Self) -> Self {
        self.extend_over(&other);
        self.lost_ms = self.lost_ms.max(other.lost_ms);
        self.apps.extend(other.apps);
        self
    }

    fn extend_over(&mut self, other: &Self) {
        let ended = self.ended().max(other.ended());
        self.began = self.began.min(other.began);
        self.secs = ended - self.began;
        self.ongoing |= other.ongoing;
    }
}

/// Adds an outage of one app to a list that has the newest first.
fn insert<'a>(list: &mut Vec<Outage<'a>>, mut outage: Outage<'a>) {
    if let Some(at) = list.iter().position(|listed| listed.coincides_with(&outage)) {
        outage = list.remove(at).with_app(outage);
    }

    list.insert(list.partition_point(|listed| listed.began >= outage.began), outage);
    list.truncate(LISTED_MAX);
}

fn outages_of(row: &Row, from: u32, now: u32) -> Vec<Outage<'_>> {
    let mut spans = Vec::with_capacity(row.spans.len());
    spans.extend(row.spans_between(from, now).filter(|&span| is_trouble(row, span)));

    let runs =
        spans.chunk_by(|a, b| a.to == b.from).flat_map(split_at_faults).filter(|run| is_worth_listing(run));
    runs.map(|run| Outage::new(row, run, now)).filter(|outage| !outage.is_rounding()).collect()
}

/// The times in which a standby served the site. If the site was read-only for part of such a time, only that part is
/// listed.
fn times_on_standby(site: &Row, from: u32, now: u32) -> Vec<Outage<'_>> {
    let spans =
        Vec::from_iter(site.spans_between(from, now).filter(|span| span.observation.state.is_standby()));
    let mut times = Vec::new();

    for run in spans.chunk_by(|a, b| a.to == b.from) {
        let worst = run.iter().map(|span| span.observation.state).max().unwrap_or(State::OnStandby);
        let parts = run.split(|span| span.observation.state != worst).filter(|part| !part.is_empty());
        times.extend(parts.map(|part| Outage { state: worst, ..Outage::new(site, part, now) }));
    }
    times.retain(|time| !time.is_rounding());
    times
}

/// Splits a long partial failure at each fault of over a minute. A server that is flaky for an hour, and down for five
/// minutes in the middle of it, has three outages. Some of the returned parts may be empty.
fn split_at_faults(run: &[Span]) -> Vec<&[Span]> {
    if !has_lasting_strain(run) {
        return vec![run];
    }

    let mut parts = Vec::new();
    let mut part_start = 0;
    let mut position = 0;
    for stretch in run.chunk_by(|a, b| a.observation.state.fails() == b.observation.state.fails()) {
        let secs: u32 = stretch.iter().map(|span| span.secs()).sum();
        if stretch[0].observation.state.fails() && secs > SAME_CAUSE_WITHIN {
            parts.extend([&run[part_start..position], stretch]);
            part_start = position + stretch.len();
        }
        position += stretch.len();
    }
    parts.push(&run[part_start..]);
    parts
}

/// Whether the spans were flaky or overloaded for over two minutes in all. A shorter time proves nothing: a server that
/// goes down again soon after an outage is at first taken for flaky, for up to a minute.
fn has_lasting_strain(spans: &[Span]) -> bool {
    let strained =
        spans.iter().filter(|span| matches!(span.observation.state, State::Flaky | State::Overloaded));
    strained.map(|span| span.secs()).sum::<u32>() > 2 * SAME_CAUSE_WITHIN
}

/// Whether the span belongs to an outage. A reboot in maintenance does only if visitors were lost.
fn is_trouble(row: &Row, span: Span) -> bool {
    if span.observation.state.is_planned() {
        lost_ms(row, span) > 0
    } else {
        !span.observation.is_healthy() && !span.observation.state.is_standby()
    }
}

fn is_worth_listing(spans: &[Span]) -> bool {
    let has_verdict =
        spans.iter().any(|span| !matches!(span.observation.state, State::Up | State::Recovered));
    has_verdict || spans.len() >= SAMPLES_LISTED_MIN
}

/// The state under which an outage is listed. It is partial if picored has judged it so, or if over a third of the
/// requests succeeded. Otherwise it is named after its first fault.
fn main_state(row: &Row, spans: &[Span]) -> State {
    let total_ms: u64 = spans.iter().map(|span| 1000 * u64::from(span.secs())).sum();
    let failed_ms: u64 = spans.iter().map(|span| span.failed_ms()).sum();
    if has_lasting_strain(spans) || 3 * failed_ms < 2 * total_ms {
        return if row.is_site() { State::Overloaded } else { State::Flaky };
    }

    let faults = spans.iter().map(|span| span.observation.state).filter(|state| state.fails());
    // A fault outside maintenance is preferred to `Off`.
    faults.min_by_key(|state| state.is_planned()).unwrap_or(State::Down)
}
