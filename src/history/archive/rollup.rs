//! Keeps a row small: old spans become sums for an hour, and those become sums for a day.
//!
//! A *row* is the history of one app on one server. A *span* is a stretch of time with one observation, and a *sum* only
//! counts the seconds up, down and in maintenance, and what visitors lost. The field `summed` is the border: sums cover the
//! time before it, and spans the time after it.

use super::loss::lost_ms;
use crate::history::row::{DAY, Row, Sum, period};
use crate::history::span::Span;
use crate::history::span_format::weight;
use crate::limits::{HISTORY_DNS_CHANGES_MAX, HISTORY_SPANS_MAX, HISTORY_SUMS_MAX};

impl Row {
    /// Adds another server's copy of this row. A sum cannot be turned back into spans, so both copies are first summed
    /// up to the later of their two borders. Of two sums for the same period, the one with the greater `weight` stays.
    /// A sum weighs more if it covers more seconds, or more reliable observations.
    pub(super) fn merge(&mut self, mut other: Self, now: u32) {
        self.sum_until(other.summed, now);
        other.sum_until(self.summed, now);

        for sum in other.sums {
            match self.sums.binary_search_by_key(&sum.start, |own| own.start) {
                Ok(at) => self.sums[at] = self.sums[at].max(sum),
                Err(at) => self.sums.insert(at, sum),
            }
        }
        for span in other.spans.iter().filter_map(|span| span.within(0, now)) {
            self.merge_span(span);
        }
    }

    /// Sums the oldest spans and drops the oldest sums until the row is within its limits. The limits are numbers of
    /// spans and of sums, and not ages, so that a clock with a wrong date cannot make the history expire.
    pub(super) fn compact(&mut self, now: u32) {
        let excess = self.spans.len().saturating_sub(HISTORY_SPANS_MAX);
        self.sum_until(if excess > 0 { self.spans[excess].from } else { 0 }, now);
        self.sums.drain(..self.sums.len().saturating_sub(HISTORY_SUMS_MAX));

        self.sums.shrink_to_fit();
        self.spans.shrink_to_fit();
    }

    /// The time from `from` to `now` as sums: first the stored ones, and then one for each span. A stored sum that
    /// begins before `from` is included as a whole.
    pub(super) fn sums_since(&self, from: u32, now: u32) -> impl Iterator<Item = Sum> {
        let stored = self.sums.iter().filter(move |sum| sum.start < now && period(sum.start, now).1 > from);
        stored.copied().chain(self.spans_between(from, now).map(|span| self.sum_of(span)))
    }

    /// Moves the border forward to `until`, if that is later. It also joins the hourly sums that have become old into daily
    /// ones.
    fn sum_until(&mut self, until: u32, now: u32) {
        // Sort the existing sums into periods again. `period` gives the start and end of the hour that contains a time,
        // or of the day if that time is over 25 hours ago.
        let mut sums = Vec::with_capacity(self.sums.len());
        for &sum in &self.sums {
            add_to_its_period(&mut sums, sum, now);
        }

        for span in self.spans_between(0, until) {
            // Split the span into one part for each period. Of a very long span, skip the days that `compact` would
            // drop.
            let mut at = span.from.max(span.to.saturating_sub(HISTORY_SUMS_MAX as u32 * DAY));
            while let Some(part) = span.within(at, period(at, now).1) {
                add_to_its_period(&mut sums, self.sum_of(part), now);
                at = part.to;
            }
        }

        self.sums = sums;
        self.summed = self.summed.max(until);
        self.drop_summed_spans();
    }

    /// Drops the spans before the border, which are now in the sums.
    ///
    /// It keeps the last second before each of the latest changes of DNS, as a span of its own. Resolvers cache the old
    /// answer for a while, so `loss.rs` needs those changes to work out how many visitors a later failure has hit.
    fn drop_summed_spans(&mut self) {
        let in_dns = |span: &Span| (span.observation.published, span.observation.ttl);

        let mut kept = Vec::with_capacity(self.spans.len());
        for span in self.spans.iter().filter_map(|span| span.within(0, self.summed)) {
            // If DNS has not changed since the previous span, this span's last second replaces that one's.
            kept.pop_if(|last| in_dns(last) == in_dns(&span));
            kept.push(Span { from: span.to - 1, ..span });
        }
        kept.drain(..kept.len().saturating_sub(HISTORY_DNS_CHANGES_MAX));

        kept.extend(self.spans_between(0, u32::MAX));
        self.spans = kept;
    }

    /// Converts one span to a sum. If only some requests failed, that share of its seconds counts as down.
    fn sum_of(&self, span: Span) -> Sum {
        let weight = span.secs().saturating_mul(weight(span.observation));
        let mut sum = Sum { start: span.from, weight, lost_ms: lost_ms(self, span), ..Sum::default() };

        if span.observation.state.is_planned() {
            sum.planned = span.secs();
        } else {
            sum.down = ((span.failed_ms() + 500) / 1000) as u32;
            sum.up = span.secs() - sum.down;
        }
        sum
    }
}

/// Adds `sum` to the last of `sums` if it belongs to that hour or day, and otherwise begins a new sum.
fn add_to_its_period(sums: &mut Vec<Sum>, sum: Sum, now: u32) {
    let (start, _) = period(sum.start, now);
    match sums.last_mut() {
        Some(last) if start <= last.start => last.add(sum),
        _ => sums.push(Sum { start, ..sum }),
    }
}
