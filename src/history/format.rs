//! The history of one app on one server (a *row*) as a line of text, in the file and between servers.
//!
//! The fields are separated by tabs: the app, the node, the time at which the sums end, the sums, and two lists of spans.
//! A *sum* has the totals of an old hour or day, in six numbers. A *span* is a recent stretch of time with one
//! observation, and `span_format.rs` turns it into numbers.
//!
//! The fifth field has each span in a *basic* form of six numbers.
//! A span that the basic form cannot express is written to the sixth field too, in its
//! *full* form of seven numbers.

use core::fmt;

use super::numbers::{Buffer, groups, join};
use super::row::{Row, Sum};
use super::span::Span;
use super::span_format::{basic_form, read_basic_span, read_full_span, span_numbers};
use crate::encoding::hash::Fnv;
use crate::limits::NAME_MAX;

impl Row {
    /// Reads a line as [`fmt::Display`] writes it. A line that is cut off, out of order or too long is `None`.
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.strip_suffix('\n')?.split('\t');
        let mut row = Self {
            app: fields.next()?.into(),
            node: fields.next()?.into(),
            summed: fields.next()?.parse().ok()?,
            sums: groups(fields.next()?, read_sum)?,
            spans: groups(fields.next()?, read_basic_span)?,
        };
        if !row.is_valid() {
            return None;
        }

        // The full forms replace the basic ones. An old file lacks this field.
        for span in groups(fields.next().unwrap_or_default(), read_full_span)? {
            row.overwrite_span(span);
        }
        Some(row)
    }

    /// The hash by which servers compare their rows. It does not change while only the last span grows, so the servers
    /// of an idle cluster exchange nothing.
    pub(super) fn hash(&self, now: u32) -> u32 {
        let mut hash = Fnv::start();
        hash.field(self.app.as_bytes()).field(self.node.as_bytes());

        // The end of a span that is still going on is left out.
        let spans = self.spans.iter().map(|&span| if span.to < now { span } else { Span { to: 0, ..span } });
        for number in self.sums.iter().flat_map(sum_numbers).chain(spans.flat_map(span_numbers)) {
            hash.write(&number.to_le_bytes());
        }
        hash.hash()
    }

    /// Whether the names have a plausible length, and the sums and spans are in order without overlap.
    fn is_valid(&self) -> bool {
        self.app.len().max(self.node.len()) <= 8 * NAME_MAX
            && self.sums.is_sorted_by(|a, b| a.start < b.start)
            && self.spans.is_sorted_by(|a, b| a.to <= b.from)
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut buffer = [0; size_of::<Buffer>()];

        write!(f, "{}\t{}\t{}\t", self.app, self.node, self.summed)?;
        for sum in &self.sums {
            f.write_str(join(&mut buffer, &sum_numbers(sum)))?;
        }

        f.write_str("\t")?;
        // The fifth field: the basic forms.
        for &span in &self.spans {
            if let Some(observation) = basic_form(span.observation) {
                f.write_str(join(&mut buffer, &span_numbers(Span { observation, ..span })[..6]))?;
            }
        }

        f.write_str("\t")?;
        // The sixth field: the full forms, where the basic form is missing or has lost something.
        for &span in &self.spans {
            if basic_form(span.observation) != Some(span.observation) {
                f.write_str(join(&mut buffer, &span_numbers(span)))?;
            }
        }
        f.write_str("\n")
    }
}

fn sum_numbers(sum: &Sum) -> [u32; 6] {
    [sum.start, sum.weight, sum.lost_ms, sum.down, sum.planned, sum.up]
}

fn read_sum([start, weight, lost_ms, down, planned, up]: [u32; 6]) -> Option<Sum> {
    Some(Sum { start, weight, lost_ms, down, planned, up })
}
