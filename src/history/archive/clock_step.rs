//! Corrects the dates of the history after the clock was set back.

use crate::history::row::{DAY, Row};
use crate::history::span::{Authority, Span};

/// The longest time for which a clock is believed to have been wrong. One that has dated the history for longer was
/// probably right.
const WRONG_FOR_MAX: u32 = 7 * DAY;

/// Whether the history after `now` was dated by a clock that had jumped ahead. Then `now` is in the gap that the jump
/// has left. `until` is the end of the history.
pub(super) fn had_jumped_ahead(rows: &[Row], now: u32, until: u32) -> bool {
    let starts = rows.iter().filter_map(|row| first_record_from(row, now));
    starts.min().is_some_and(|start| start > now && until.saturating_sub(start) < WRONG_FOR_MAX)
}

/// Moves all that is dated after `now` back by `secs`.
pub(super) fn move_back(row: &mut Row, now: u32, secs: u32) {
    let moved = |time: u32| if time > now { time.saturating_sub(secs) } else { time };

    for span in row.spans.split_off(row.spans.partition_point(|span| span.to <= now)) {
        let from = moved(span.from);
        row.merge_span(Span { from, to: moved(span.to).max(from), ..span });
    }

    // The next compaction puts these into whole hours again.
    for sum in &mut row.sums {
        sum.start = moved(sum.start);
    }
    row.summed = moved(row.summed);
}

/// The start of the row's first record that reaches beyond `now`. Inferred spans do not count, because a jump of the
/// clock during a reboot was taken for a power cut.
fn first_record_from(row: &Row, now: u32) -> Option<u32> {
    if let Some(sum) = row.sums.iter().find(|sum| u64::from(sum.start) + sum.seen() > now.into()) {
        return Some(sum.start);
    }

    let mut spans = row.spans_between(now, u32::MAX);
    Some(spans.find(|span| span.observation.authority != Authority::Inferred)?.from)
}
