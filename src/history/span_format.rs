//! Converts a *span*, a stretch of time with one observation of a server or a site, to and from the numbers in the
//! history's file.
//!
//! The *full* form has seven numbers: the start, the end, the *authority* (how reliable the observation is), the state,
//! the number of published servers, the TTL, and the failed requests per thousand.
//!
//! The *basic* form has the first six numbers and fewer states. For example, a flaky
//! server is `Recovered` in the basic form, and `Flaky` with its share of failed requests in the full one.
//!
//! This file also has [`weight`], which is computed from the same numbers.

use super::span::{ALL_FAILED, Authority, Observation, Span, State};

/// The authorities by their number in the text. Add new entries at the end.
const AUTHORITIES: [Authority; Authority::ALL.len()] =
    [Authority::Alone, Authority::Witnessed, Authority::Majority, Authority::Inferred];
/// The states by their number in the text. Add new entries at the end. All of [`KINDS_OF_UP`] share the first entry.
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

/// The states that are all written with the number of `Up`.
///
/// To tell them apart, a state's index in this list is written where the TTL normally is. For example, `ReadOnly` is
/// written as `Up` with the TTL 2. That is unambiguous, because a span that is up and has 0 published servers never has
/// a real TTL.
const KINDS_OF_UP: [State; 3] = [State::Up, State::OnStandby, State::ReadOnly];

/// The seventh number of a span is normally the failed requests per thousand. For a server that is down, this value means
/// instead that its visitors were handed over.
const HANDED_OVER: u16 = 1;

/// The seven numbers of a span's full form.
pub(super) fn span_numbers(Span { from, to, observation }: Span) -> [u32; 7] {
    let authority = code(&AUTHORITIES, observation.authority);
    let is_standby = observation.state.is_standby();
    let state = code(&STATES, if is_standby { State::Up } else { observation.state });
    let ttl = if is_standby { code(&KINDS_OF_UP, observation.state) } else { observation.ttl };
    let published = observation.published.unwrap_or(0);
    let failed = if observation.is_handed_over { HANDED_OVER } else { observation.failed_permille };

    [from, to, authority, state, published.into(), ttl, failed.into()]
}

/// Reads the full form. `None` if a number is out of range, or the span ends before it begins.
pub(super) fn read_full_span([from, to, authority, state, published, ttl, failed]: [u32; 7]) -> Option<Span> {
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

/// Reads the basic form, which has no failed requests.
pub(super) fn read_basic_span([from, to, authority, state, published, ttl]: [u32; 6]) -> Option<Span> {
    let span = read_full_span([from, to, authority, state, published, ttl, 0])?;
    Some(Span { observation: basic_form(span.observation)?, ..span })
}

/// The observation's basic form, or `None` if it has none.
///
/// A stored row may have only this form, and merging keeps the greater of two observations. So the basic
/// form must never compare greater than the original, or it would replace the original.
pub(super) fn basic_form(observation: Observation) -> Option<Observation> {
    if observation.authority == Authority::Inferred {
        return None;
    }

    let state = match observation.state {
        State::Overloaded | State::OnStandby | State::ReadOnly => State::Up,
        State::Flaky => State::Recovered,
        state => state,
    };
    let mut basic = Observation { state, failed_permille: 0, is_handed_over: false, ..observation };

    // For a healthy server, 0 published servers in the basic form only means "not recorded".
    if basic.is_healthy() && !basic.is_published() {
        basic.published = None;
    }
    Some(basic)
}

/// What one second with this observation adds to [`super::row::Sum::weight`]. Old spans are replaced by *sums* for an
/// hour or a day. If two servers have different sums for the same period, the one with the greater weight is kept.
///
/// Each observed second weighs at least 64, so that a sum of more seconds tends to win. Added to that are 16 times the
/// authority's number, the state's number, and 1 if the full form says more about the failed requests.
///
/// The stored sums have these weights, so they cannot change. An inferred second, which nobody observed, weighs 48 and so less than any observed one.
pub(super) fn weight(observation: Observation) -> u32 {
    let Some(basic) = basic_form(observation) else { return 48 };
    let is_measured = observation.failed_permille > 0 || observation.is_handed_over;

    64 + 16 * code(&AUTHORITIES, basic.authority) + code(&STATES, basic.state) + u32::from(is_measured)
}

/// The number that stands for `value` in the text: its index in `list`.
fn code<T: PartialEq>(list: &[T], value: T) -> u32 {
    list.iter().position(|known| *known == value).expect("the list has every variant") as u32
}
