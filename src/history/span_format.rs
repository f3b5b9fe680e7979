//! A *span*, a stretch of time with one observation of a server, as the numbers that the history's text has for it.
//!
//! The *full* form has seven numbers. Version 0.4 reads only the *basic* form, which has the first six and fewer states.
//! For example, a flaky server is `Recovered` in the basic form, and `Flaky` with its share of failed requests in the
//! full one.

use super::span::{ALL_FAILED, Authority, Observation, Span, State};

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

pub(super) fn span_numbers(Span { from, to, observation }: Span) -> [u32; 7] {
    let authority = code(&AUTHORITIES, observation.authority);
    let is_standby = observation.state.is_standby();
    let state = code(&STATES, if is_standby { State::Up } else { observation.state });
    let ttl = if is_standby { code(&KINDS_OF_UP, observation.state) } else { observation.ttl };
    let published = observation.published.unwrap_or(0);
    let failed = if observation.is_handed_over { HANDED_OVER } else { observation.failed_permille };

    [from, to, authority, state, published.into(), ttl, failed.into()]
}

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

pub(super) fn read_basic_span([from, to, authority, state, published, ttl]: [u32; 6]) -> Option<Span> {
    let span = read_full_span([from, to, authority, state, published, ttl, 0])?;
    Some(Span { observation: basic_form(span.observation)?, ..span })
}

/// The observation as version 0.4 understands it, or `None` if it has no such form.
///
/// An old peer sends this form back, and a merge keeps the greater of two observations. So the form must never be greater
/// than the original, or it would replace it.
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

    // Version 0.4 writes 0 for every healthy server, whether it is published or not.
    if basic.is_healthy() && !basic.is_published() {
        basic.published = None;
    }
    Some(basic)
}

/// What one second with this observation adds to [`super::row::Sum::weight`]. Of two servers' sums for the same period,
/// the heavier one is kept.
///
/// Each observed second weighs 64, so that a sum of more seconds tends to win. A higher authority adds 16 for each step,
/// and a later state adds 1. The result is never less than version 0.4 computes for the basic form. An inferred second,
/// which has no basic form, weighs less than any observed one.
pub(super) fn weight(observation: Observation) -> u32 {
    let Some(basic) = basic_form(observation) else { return 48 };
    let is_measured = observation.failed_permille > 0 || observation.is_handed_over;

    64 + 16 * code(&AUTHORITIES, basic.authority) + code(&STATES, basic.state) + u32::from(is_measured)
}

fn code<T: PartialEq>(list: &[T], value: T) -> u32 {
    list.iter().position(|known| *known == value).expect("the list has every variant") as u32
}
