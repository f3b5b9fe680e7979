//! The history of one app on one server: its last spans, and sums for the time before them.

use core::fmt;

use super::numbers::{Buffer, join, sextets};
use super::span::Span;
use crate::encoding::hash::Fnv;
use crate::limits::{HISTORY_SPANS_MAX, HISTORY_SUMS_MAX, NAME_MAX};

pub const HOUR: u32 = 3600;
pub const DAY: u32 = 24 * HOUR;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    pub app: String,
    /// Empty for the site itself. That row says when anybody watched, and when no server was published.
    pub node: String,
    /// The sums cover the time before this, and the spans the time after it.
    pub summed: u32,
    pub sums: Vec<Sum>,
    /// In order, and without overlap. The last published second before `summed` stays, because its TTL may still run.
    pub spans: Vec<Span>,
}

/// The seconds of one hour, or of one day (UTC) once that is over 25 hours ago. Of two, the greater one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sum {
    pub start: u32,
    /// It grows with every account that is merged, so the sum that knows most is the greatest.
    pub weight: u32,
    pub lost_ms: u32,
    pub down: u32,
    pub planned: u32,
    pub up: u32,
}

impl Row {
    /// Adds a span. Where there is one already, `new` overwrites it, or else the greater account stays.
    pub fn paint(&mut self, new: Span, overwrites: bool) {
        let first = self.spans.partition_point(|old| old.to < new.from);
        let touched = first..self.spans.partition_point(|old| old.from <= new.to).max(first);
        let (mut parts, mut placed) = (Vec::new(), 0);
        for old in &self.spans[touched.clone()] {
            let account = if overwrites { new.account } else { new.account.max(old.account) };
            let shared = Span { account, ..*old }.within(new.from, new.to);
            let (before, after) = (old.within(0, new.from), old.within(new.to, u32::MAX));
            for part in [before, new.within(placed, old.from), shared, after] {
                append(&mut parts, part);
            }
            placed = old.to;
        }
        append(&mut parts, new.within(placed, u32::MAX));
        self.spans.splice(touched, parts);
    }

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
            self.paint(span, false);
        }
    }

    /// The limits are counts, not ages, so that a wrong date expires nothing.
    pub(super) fn compact(&mut self, now: u32) {
        let kept = self.spans.len().saturating_sub(HISTORY_SPANS_MAX);
        self.sum_until(if kept > 0 { self.spans[kept].from } else { 0 }, now);
        self.sums.drain(..self.sums.len().saturating_sub(HISTORY_SUMS_MAX));
        self.sums.shrink_to_fit();
        self.spans.shrink_to_fit();
    }

    fn sum_until(&mut self, until: u32, now: u32) {
        let mut sums: Vec<Sum> = Vec::with_capacity(self.sums.len());
        let mut add = |sum: Sum| match (period(sum.start, now).0, sums.last_mut()) {
            (start, Some(last)) if start <= last.start => last.add(sum),
            (start, _) => sums.push(Sum { start, ..sum }),
        };
        self.sums.iter().copied().for_each(&mut add);
        for (span, last) in self.parts(0, until) {
            let mut at = span.from.max(span.to.saturating_sub(HISTORY_SUMS_MAX as u32 * DAY));
            while let Some(part) = span.within(at, period(at, now).1) {
                add(Sum::of(part, last));
                at = part.to;
            }
        }
        (self.sums, self.summed) = (sums, self.summed.max(until));
        let published = self.spans.iter().filter(|span| span.account.published > 0);
        let last = published.filter_map(|span| span.within(0, self.summed)).next_back();
        let later = self.spans.iter().filter_map(|span| span.within(self.summed, u32::MAX));
        let mut spans = Vec::with_capacity(self.spans.len());
        spans.extend(last.map(|span| Span { from: span.to - 1, ..span }).into_iter().chain(later));
        self.spans = spans;
    }

    /// The spans between these times that are in no sum. Each comes with the last published one up to it.
    pub(super) fn parts(&self, from: u32, to: u32) -> impl Iterator<Item = (Span, Option<Span>)> {
        let mut last = None;
        self.spans.iter().filter_map(move |span| {
            last = (span.account.published > 0).then_some(*span).or(last);
            Some((span.within(from.max(self.summed), to)?, last))
        })
    }

    /// All that is known of the time from `from` to `now`. A sum that begins earlier counts whole.
    pub(super) fn since(&self, from: u32, now: u32) -> impl Iterator<Item = Sum> {
        let sums = self.sums.iter().filter(move |sum| sum.start < now && period(sum.start, now).1 > from);
        sums.copied().chain(self.parts(from, now).map(|(span, last)| Sum::of(span, last)))
    }

    pub(super) fn end(&self) -> u32 {
        self.spans.last().map_or(0, |span| span.to).max(self.summed)
    }

    /// It does not change while only the last span grows, so the servers of an idle cluster exchange nothing.
    pub(super) fn hash(&self, now: u32) -> u32 {
        let mut hash = Fnv::start();
        hash.field(self.app.as_bytes()).field(self.node.as_bytes());
        let spans =
            self.spans.iter().map(|span| Span { to: if span.to < now { span.to } else { 0 }, ..*span });
        for number in self.sums.iter().map(Sum::numbers).chain(spans.map(Span::numbers)).flatten() {
            hash.write(&number.to_le_bytes());
        }
        hash.hash()
    }

    /// Reads a line as [`fmt::Display`] writes it. A line that is cut off, out of order or too long is `None`.
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.strip_suffix('\n')?.split('\t');
        let (app, node, summed) = (fields.next()?, fields.next()?, fields.next()?.parse().ok()?);
        let sums = sextets(fields.next()?, Sum::of_numbers)?;
        let spans = sextets(fields.next()?, Span::of_numbers)?;
        let row = Self { app: app.into(), node: node.into(), summed, sums, spans };
        let is_valid = app.len().max(node.len()) <= 8 * NAME_MAX
            && row.sums.is_sorted_by(|a, b| a.start < b.start)
            && row.spans.is_sorted_by(|a, b| a.to <= b.from);
        is_valid.then_some(row)
    }
}

/// `APP NODE SUMMED SUMS SPANS`, with tabs between them. Each sum and each span is six numbers.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut buffer = [0; size_of::<Buffer>()];
        write!(f, "{}\t{}\t{}\t", self.app, self.node, self.summed)?;
        self.sums.iter().try_for_each(|sum| f.write_str(join(&mut buffer, &sum.numbers())))?;
        f.write_str("\t")?;
        self.spans.iter().try_for_each(|span| f.write_str(join(&mut buffer, &span.numbers())))?;
        f.write_str("\n")
    }
}

impl Sum {
    pub(super) fn of(span: Span, last: Option<Span>) -> Self {
        let (secs, state) = (span.secs(), span.account.state);
        let weight = secs.saturating_mul(span.account.weight());
        let sum = Self { start: span.from, weight, lost_ms: span.lost_ms(last), ..Self::default() };
        match state {
            _ if state.is_planned() => Self { planned: secs, ..sum },
            _ if state.fails() => Self { down: secs, ..sum },
            _ => Self { up: secs, ..sum },
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.weight = self.weight.saturating_add(other.weight);
        self.lost_ms = self.lost_ms.saturating_add(other.lost_ms);
        self.down = self.down.saturating_add(other.down);
        self.planned = self.planned.saturating_add(other.planned);
        self.up = self.up.saturating_add(other.up);
    }

    fn numbers(&self) -> [u32; 6] {
        [self.start, self.weight, self.lost_ms, self.down, self.planned, self.up]
    }

    fn of_numbers([start, weight, lost_ms, down, planned, up]: [u32; 6]) -> Option<Self> {
        Some(Self { start, weight, lost_ms, down, planned, up })
    }
}

/// The start and the end of the hour or day whose sum has the time `at`.
pub(super) fn period(at: u32, now: u32) -> (u32, u32) {
    let hours_from = now.saturating_sub(DAY + HOUR).next_multiple_of(HOUR);
    let length = if at < hours_from { DAY } else { HOUR };
    let (start, end) = (at - at % length, (at - at % length).saturating_add(length));
    (start, if at < hours_from { end.min(hours_from) } else { end })
}

fn append(spans: &mut Vec<Span>, span: Option<Span>) {
    match (spans.last_mut(), span) {
        (Some(last), Some(span)) if (last.to, last.account) == (span.from, span.account) => last.to = span.to,
        _ => spans.extend(span),
    }
}
