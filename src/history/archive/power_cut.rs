//! Fills the gap that the history has after all machines were off.
//!
//! After a reboot, each machine records the time for which it was off. If the merged history then shows that every published
//! server was off during a gap, the site is recorded as down. Nobody has observed these times, so they are marked as
//! [`Authority::Inferred`], and the observation of any node that was running overrules them.
//!
//! A *row* is the history of one app on one server, or of the whole site. It consists of *spans*, which are stretches of
//! time with one observation. A *gap* is a time between two spans, of which nothing is known.

use core::ops::Range;

use crate::history::row::Row;
use crate::history::span::{Authority, Observation, Span, State};

/// Records in one of the rebooted machine's own rows that it was off for `time`. That counts as a failure, unless the
/// server was in maintenance before. Nothing is recorded if it had left the cluster, or was not observed.
pub(super) fn add_time_off(row: &mut Row, time: Range<u32>) {
    let state = match row.observation_before(time.start).map(|last| last.state) {
        None | Some(State::Left) => return,
        Some(State::Maintenance | State::Off) => State::Off,
        Some(_) => State::Failed,
    };
    infer(row, time, state, /* published */ 0);
}

/// Fills each gap in the site's row in which all its published servers were off. `rows` are those of one app.
pub(super) fn add_site_outages(rows: &mut [Row]) {
    let Some((site, servers)) = rows.split_first_mut().filter(|(first, _)| first.is_site()) else { return };

    for gap in gaps(site) {
        if let Some(back_at) = all_off_until(servers, gap.start) {
            infer(site, gap.start..back_at.min(gap.end), State::Down, /* published */ 1);
        }
    }
}

/// The gaps in a row. Those before `summed` are left out, because that older time is stored as totals and not as spans.
fn gaps(row: &Row) -> Vec<Range<u32>> {
    let between_spans = row.spans.array_windows().map(|[before, after]| before.to..after.from);
    between_spans.filter(|gap| !gap.is_empty() && gap.start >= row.summed).collect()
}

/// If every server that was published at `start` went off then, returns the time at which the first one was back.
/// Otherwise it returns `None`.
fn all_off_until(servers: &[Row], start: u32) -> Option<u32> {
    let mut boots = Vec::new();

    for server in servers.iter().filter(|server| may_have_had_visitors(server, start)) {
        let next = server.spans_between(start, u32::MAX).next()?;
        // An inferred span ends when its machine was back. A server that is next seen as `Failed` is still off.
        if next.observation.authority == Authority::Inferred {
            boots.push(next.to);
        } else if next.observation.state != State::Failed {
            // This server runs again, and has reported no reboot. Perhaps only picored was stopped, and the site was up.
            return None;
        }
    }
    boots.into_iter().min()
}

/// Whether the server may have been published just before `at`. `published` is `Some(0)` if it certainly was not, and
/// `None` if that was not recorded.
fn may_have_had_visitors(server: &Row, at: u32) -> bool {
    server.observation_before(at).is_some_and(|last| last.published != Some(0))
}

/// Adds an inferred span. `published` decides who is charged with the lost visitors: 1 gives this row all of them, and 0
/// none.
fn infer(row: &mut Row, time: Range<u32>, state: State, published: u16) {
    let observation =
        Observation { published: Some(published), ..Observation::new(Authority::Inferred, state) };
    if !time.is_empty() {
        row.merge_span(Span { from: time.start, to: time.end, observation });
    }
}
