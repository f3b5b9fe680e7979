//! Small parts that many sentences of a message share: causes and lengths of time.

use super::Detail;
use crate::delivery::event::outages::without_count;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::text::shortened;

/// Causes in a sentence are cut to this many bytes, so that a phone shows the whole sentence. The details have them in full.
pub(super) const CAUSE_MAX: usize = 90;

impl Detail {
    /// `text` in brackets. It is empty at the levels `Fact` and `Least`, which leave out causes.
    pub(super) fn aside(self, text: &str) -> String {
        if self >= Self::Fact { String::new() } else { format!(" ({text})") }
    }
}

/// The event's cause, cut to [`CAUSE_MAX`] and without the count of failed checks: `3/3 failed: HTTP 502` becomes `HTTP
/// 502`.
pub(super) fn short_cause(event: &Occurrence) -> String {
    shortened(without_count(event.why()), CAUSE_MAX).into()
}

/// A phrase such as ` after 3 min`, or nothing if the length is unknown.
pub(super) fn duration_phrase(preposition: &str, secs: Option<u64>) -> String {
    secs.map(|secs| format!(" {preposition} {}", spoken(secs))).unwrap_or_default()
}

/// A length of time as one would say it.
pub(super) fn spoken(secs: u64) -> String {
    // Each unit is used from two of it on: 2 minutes, 2 hours, 2 days. Hours and days are rounded to the nearest, by
    // adding half a unit.
    match secs {
        0..120 => format!("{secs} s"),
        120..7_200 => format!("{} min", secs / 60),
        7_200..172_800 => format!("{} h", (secs + 1_800) / 3_600),
        _ => format!("{} days", secs.saturating_add(43_200) / 86_400),
    }
}
