//! Corrects the dates of the history after the clock was set back.
//!
//! Suppose that at 10:00 the clock jumps ahead to 15:00, and is corrected ten minutes later. The history then has a gap
//! from 10:00 to 15:00, and ten minutes that lie in the future. Those are moved back into the gap. If the present time is
//! in no such gap, nothing shows that the earlier dates were wrong, and they stay.
//!
//! A *row* is the history of one app on one server. Its *records* are *spans*, which are stretches of time with one
//! observation, and *sums* of older hours and days.

use crate::history::row::{DAY, Row};
use crate::history::span::{Authority, Span};

/// The longest time, in seconds, for which a clock is believed to have run ahead. If more history than this lies in the
/// future, the clock that dated it was probably right, and the dates stay.
const WRONG_FOR_MAX: u32 = 7 * DAY;

/// Whether the history after `now` was dated by a clock that had jumped ahead. The sign is that `now` lies in a gap: no
/// row has a record of it, but there are later records. `until` is the end of the history. All times are Unix seconds.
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

    // A moved sum may no longer begin on the hour. `Row::compact` later puts it into the right hour.
    for sum in &mut row.sums {
        sum.start = moved(sum.start);
    }
    // `summed` is the time at which the sums end and the spans begin.
    row.summed = moved(row.summed);
}

/// The start of the row's first record that reaches beyond `now`.
///
/// *Inferred* spans do not count. They were not observed, but were added after a reboot for the time in which the
/// machine was off. If the clock jumped during that reboot, such a span covers the very gap that we look for.
fn first_record_from(row: &Row, now: u32) -> Option<u32> {
    // `seen` is the number of seconds that a sum covers.
    if let Some(sum) = row.sums.iter().find(|sum| u64::from(sum.start) + sum.seen() > now.into()) {
        return Some(sum.start);
    }

    let mut spans = row.spans_between(now, u32::MAX);
    Some(spans.find(|span| span.observation.authority != Authority::Inferred)?.from)
}
