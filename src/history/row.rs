//! The history of one app on one server, which is called a *row*. A site as a whole has a row too.
//!
//! Recent time is kept exactly, as *spans*: stretches of time with one *observation*, such as "down, as seen by a
//! majority". To keep the row small, its oldest spans are replaced by *sums*, which only count the seconds of an hour or a
//! day.
//!
//! Servers *merge* their copies of a row. Observations and sums are ordered so that the greater one is the one to keep: it
//! is more reliable, or equally reliable and worse.

use super::span::{Observation, Span};

/// An hour in seconds.
pub const HOUR: u32 = 3600;
/// A day in seconds.
pub const DAY: u32 = 24 * HOUR;

/// The history of one app on one server, or of a whole site. Times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    pub app: String,
    /// The server's name. Empty in the row of the site itself.
    pub node: String,
    /// The time at which the sums end and the spans begin.
    pub summed: u32,
    /// The sums, oldest first.
    pub sums: Vec<Sum>,
    /// The spans, in order and without overlap. A few single seconds before `summed` are kept too. They show when the
    /// server entered or left DNS, which still matters while resolvers have the old answer in their caches.
    pub spans: Vec<Span>,
}

/// The totals of one hour, or of one day (UTC) once that is over 25 hours ago. Of two sums for the same period, a merge
/// keeps the greater one, so the order of the fields matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sum {
    /// The start of the hour or day.
    pub start: u32,
    /// Decides which of two sums wins a merge. It is greater for a sum of more observations, or of more reliable ones.
    pub weight: u32,
    /// What the failures have cost the visitors, as the time for which the whole site would have been down. Ten seconds
    /// down with half of the visitors count as 5,000 ms.
    pub lost_ms: u32,
    /// The seconds in which requests failed.
    pub down: u32,
    /// The seconds in maintenance, or after leaving the cluster.
    pub planned: u32,
    /// The seconds in which requests succeeded.
    pub up: u32,
}

impl Row {
    pub fn is_site(&self) -> bool {
        self.node.is_empty()
    }

    /// Adds a span. Where it overlaps others, the greater observation stays.
    pub fn merge_span(&mut self, span: Span) {
        self.insert(span, Observation::max);
    }

    /// Adds a span, which replaces whatever it overlaps.
    pub(super) fn overwrite_span(&mut self, span: Span) {
        self.insert(span, |_old, new| new);
    }

    /// The spans between these times, cut to fit. Time before `summed` is left out, because the sums cover it.
    pub(super) fn spans_between(&self, from: u32, to: u32) -> impl Iterator<Item = Span> {
        self.spans.iter().filter_map(move |span| span.within(from.max(self.summed), to))
    }

    /// The observation of the second that ends at `time`.
    pub(super) fn observation_before(&self, time: u32) -> Option<Observation> {
        Some(self.spans_between(time.checked_sub(1)?, time).next()?.observation)
    }

    /// The time at which the row's last span or sum ends.
    pub(super) fn end(&self) -> u32 {
        self.spans.last().map_or(0, |span| span.to).max(self.summed)
    }

    /// Adds `new`. Where it overlaps an old span, `choose` gets the old and the new observation and returns the one to keep.
    fn insert(&mut self, new: Span, choose: fn(Observation, Observation) -> Observation) {
        // These bounds include the spans that only touch `new`, so that equal neighbours are joined.
        let first = self.spans.partition_point(|old| old.to < new.from);
        let end = self.spans.partition_point(|old| old.from <= new.to).max(first);

        let mut replacement = Vec::new();
        // The time up to which `new` has been put into `replacement`.
        let mut done_until = 0;
        for old in &self.spans[first..end] {
            // In order: the old span before `new`, `new` in the gap before the old span, their overlap, and the old span
            // after `new`. Empty parts are skipped.
            let overlap = Span { observation: choose(old.observation, new.observation), ..*old };
            append(&mut replacement, old.within(0, new.from));
            append(&mut replacement, new.within(done_until, old.from));
            append(&mut replacement, overlap.within(new.from, new.to));
            append(&mut replacement, old.within(new.to, u32::MAX));
            done_until = old.to;
        }
        append(&mut replacement, new.within(done_until, u32::MAX));

        self.spans.splice(first..end, replacement);
    }
}

impl Sum {
    pub(super) fn add(&mut self, other: Self) {
        self.weight = self.weight.saturating_add(other.weight);
        self.lost_ms = self.lost_ms.saturating_add(other.lost_ms);
        self.down = self.down.saturating_add(other.down);
        self.planned = self.planned.saturating_add(other.planned);
        self.up = self.up.saturating_add(other.up);
    }

    /// The seconds for which there is an observation.
    pub(super) fn seen(self) -> u64 {
        u64::from(self.up) + u64::from(self.down) + u64::from(self.planned)
    }
}

/// The start and the end of the period that contains the time `at`. A period is the hour or the day that one sum
/// covers.
pub(super) fn period(at: u32, now: u32) -> (u32, u32) {
    // The last 25 hours have a sum for each hour, and earlier time has one for each day. The day in which the hourly sums
    // begin is cut short there.
    let first_hour = now.saturating_sub(DAY + HOUR).next_multiple_of(HOUR);

    if at < first_hour {
        let start = at - at % DAY;
        (start, start.saturating_add(DAY).min(first_hour))
    } else {
        let start = at - at % HOUR;
        (start, start.saturating_add(HOUR))
    }
}

/// Appends `span`, or extends the last span if `span` continues it.
fn append(spans: &mut Vec<Span>, span: Option<Span>) {
    let Some(span) = span else { return };
    match spans.last_mut() {
        Some(last) if last.to == span.from && last.observation == span.observation => last.to = span.to,
        _ => spans.push(span),
    }
}
