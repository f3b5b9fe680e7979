//! Fills the gap that the history has after all machines were off.
//!
//! Each machine that has rebooted adds the time for which it was off. Once that explains the gap for every published
//! server, the site was down. All of this is [`Authority::Inferred`], so any node that was running overrules it.
//!
//! A *row* is the history of one app on one server, or of the whole site. It consists of *spans*, which are stretches of
//! time with one observation. A *gap* is a time between two spans, of which nothing is known.

use core::ops::Range;

use crate::history::row::Row;
use crate::history::span::{Authority, Observation, Span, State};

/// Records in one of the rebooted machine's own rows that it was off for `time`.
pub(super) fn add_time_off(row: &mut Row, time: Range<u32>) {
    let state = match row.observation_before(time.start).map(|last| last.state) {
        None | Some(State::Left) => return,
        Some(State::Maintenance | State::Off) => State::Off,
        Some(_) => State::Failed,
    };
    infer(row, time, state, 0);
}

/// Fills each gap in the site's row in which all its published servers were off. `rows` are those of one app.
pub(super) fn add_site_outages(rows: &mut [Row]) {
    let Some((site, servers)) = rows.split_first_mut().filter(|(first, _)| first.is_site()) else { return };

    for gap in gaps(site) {
        if let Some(back_at) = all_off_until(servers, gap.start) {
            infer(site, gap.start..back_at.min(gap.end), State::Down, 1);
        }
    }
}

fn gaps(row: &Row) -> Vec<Range<u32>> {
    let between_spans = row.spans.windows(2).map(|pair| pair[0].to..pair[1].from);
    between_spans.filter(|gap| !gap.is_empty() && gap.start >= row.summed).collect()
}

/// When the first machine was back, if every server that was published at `start` has been off since then.
fn all_off_until(servers: &[Row], start: u32) -> Option<u32> {
    let mut boots = Vec::new();

    for server in servers.iter().filter(|server| may_have_had_visitors(server, start)) {
        let next = server.spans_between(start, u32::MAX).next()?;
        if next.observation.authority == Authority::Inferred {
            boots.push(next.to);
        } else if next.observation.state != State::Failed {
            // This machine is there, and has reported no reboot. Perhaps only picored was stopped.
            return None;
        }
    }
    boots.into_iter().min()
}

/// Whether the server was published just before `at`, or was observed without a note of whether it was.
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
