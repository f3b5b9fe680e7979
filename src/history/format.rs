//! The history of one app on one server (a *row*) as a line of text, in the file and between servers.
//!
//! The fields are separated by tabs: the app, the node, the time at which the sums end, the sums, and two lists of spans. A
//! *sum* has the totals of an old hour or day, in six numbers. A *span* is a recent stretch of time with one observation.
//!
//! Version 0.4 reads the first five fields and ignores the rest. So the fifth has each span in a *basic* form of six
//! numbers that it understands. The sixth has the *full* form, with a seventh number, of the spans that the basic form
//! cannot express. For example, a flaky server is `Recovered` in the fifth field, and `Flaky` with its share of failed
//! requests in the sixth.

use core::fmt;

use super::numbers::{Buffer, groups, join};
use super::row::{Row, Sum};
use super::span::{ALL_FAILED, Authority, Observation, Span, State};
use crate::encoding::hash::Fnv;
use crate::limits::NAME_MAX;

/// The authorities by their number in the text. Add new entries at the end.
const AUTHORITIES: [Authority; Authority::ALL.len()] =
    [Authority::Alone, Authority::Witnessed, Authority::Majority, Authority::Inferred];
/// The states by their number in the text. Add new entries at the end.
const STATES: [State; State::ALL.len() + 1 - KINDS_OF_UP.len()] = [
    State::Up,
    State::Left,
    State::Maintenance,
    State::Off,
    State::PartlyDown,
    State::Down,
    State::Recovered,
    State::Unreachable,
    State::Failed,
    State::Overloaded,
    State::Flaky,
];

/// The states that are all written as `Up`, because versions up to 0.7 drop a row with an unknown state. The position
/// in this list is written in place of the TTL, which a span that is up and unpublished never has.
const KINDS_OF_UP: [State; 3] = [State::Up, State::OnStandby, State::ReadOnly];

/// The seventh number of a span is normally the failed requests per thousand. For a server that is down, this value means
/// instead that its visitors were handed over. Version 0.5 keeps and merges the number, but counts those visitors as lost.
const HANDED_OVER: u16 = 1;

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
        for &span in &self.spans {
            if let Some(observation) = basic_form(span.observation) {
                f.write_str(join(&mut buffer, &span_numbers(Span { observation, ..span })[..6]))?;
            }
        }

        f.write_str("\t")?;
        for &span in &self.spans {
            if basic_form(span.observation) != Some(span.observation) {
                f.write_str(join(&mut buffer, &span_numbers(span)))?;
            }
        }
        f.write_str("\n")
    }
}

/// What one second with this observation adds to [`Sum::weight`]. Of two servers' sums for the same period, the heavier one
/// is kept.
///
/// Each observed second weighs 64, so that a sum of more seconds tends to win. A higher authority adds 16 for each step,
/// and a later state adds 1. The result is never less than version 0.4 computes for the basic form. An inferred second,
/// which has no basic form, weighs less than any observed one.
pub(super) fn weight(observation: Observation) -> u32 {
    let Some(basic) = basic_form(observation) else { return 48 };
    let is_measured = observation.failed_permille > 0 || observation.is_handed_over;

    64 + 16 * code(&AUTHORITIES, basic.authority) + code(&STATES, basic.state) + u32::from(is_measured)
}

/// The observation as version 0.4 understands it, or `None` if it has no such form.
///
/// An old peer sends this form back, and a merge keeps the greater of two observations. So the form must never be greater
/// than the original, or it would replace it.
fn basic_form(observation: Observation) -> Option<Observation> {
    if observation.authority == Authority::Inferred {
        return None;
    }

    let state = match observation.state {
        State::Overloaded | State::OnStandby | State::ReadOnly => State::Up,
        State::Flaky => State::Recovered,
        state => state,
    };
    let mut basic = Observation { state, failed_permille: 0, is_handed_over: false, ..observation };

    // Version 0.4 writes 0 for every healthy server, whether it is published or not.
    if basic.is_healthy() && !basic.is_published() {
        basic.published = None;
    }
    Some(basic)
}

fn span_numbers(Span { from, to, observation }: Span) -> [u32; 7] {
    let authority = code(&AUTHORITIES, observation.authority);
    let is_standby = observation.state.is_standby();
    let state = code(&STATES, if is_standby { State::Up } else { observation.state });
    let ttl = if is_standby { code(&KINDS_OF_UP, observation.state) } else { observation.ttl };
    let published = observation.published.unwrap_or(0);
    let failed = if observation.is_handed_over { HANDED_OVER } else { observation.failed_permille };

    [from, to, authority, state, published.into(), ttl, failed.into()]
}

fn read_full_span([from, to, authority, state, published, ttl, failed]: [u32; 7]) -> Option<Span> {
    let state = match *STATES.get(state as usize)? {
        State::Up if published == 0 => *KINDS_OF_UP.get(ttl as usize).unwrap_or(&State::Up),
        state => state,
    };
    let is_handed_over = state == State::Down && failed == u32::from(HANDED_OVER);
    let observation = Observation {
        authority: *AUTHORITIES.get(authority as usize)?,
        state,
        is_handed_over,
        failed_permille: if is_handed_over { 0 } else { failed.min(ALL_FAILED.into()) as u16 },
        published: Some(published.try_into().ok()?),
        ttl: if state.is_standby() { 0 } else { ttl },
    };
    (from <= to).then_some(Span { from, to, observation })
}

fn read_basic_span([from, to, authority, state, published, ttl]: [u32; 6]) -> Option<Span> {
    let span = read_full_span([from, to, authority, state, published, ttl, 0])?;
    Some(Span { observation: basic_form(span.observation)?, ..span })
}

fn sum_numbers(sum: &Sum) -> [u32; 6] {
    [sum.start, sum.weight, sum.lost_ms, sum.down, sum.planned, sum.up]
}

fn read_sum([start, weight, lost_ms, down, planned, up]: [u32; 6]) -> Option<Sum> {
    Some(Sum { start, weight, lost_ms, down, planned, up })
}

fn code<T: PartialEq>(list: &[T], value: T) -> u32 {
    list.iter().position(|known| *known == value).expect("the list has every variant") as u32
}
