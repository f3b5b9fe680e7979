//! What a server's failure has cost the visitors.
//!
//! DNS gives each published server an equal share of the visitors. Cached answers have all ages, so after a change the
//! visitors move evenly during the TTL. One server gains as slowly as the other loses, and nobody is counted twice.

use crate::history::row::{DAY, Row};
use crate::history::span::{Authority, Observation, Span, rounded_count};

/// The longest TTL that is counted. Resolvers cap it too (RFC 8767, 4).
const TTL_MAX: u32 = 7 * DAY;

/// The loss during `span`, as the milliseconds for which the whole site would have been down. `span` is all or a part
/// of one of the row's spans.
pub(super) fn lost_ms(row: &Row, span: Span) -> u32 {
    if span.failed_ms() == 0 || span.observation.is_handed_over {
        return 0;
    }

    let share = match span.observation.authority {
        // The site's own row has the whole loss of a power cut.
        Authority::Inferred => share_in_dns(span.observation.published.unwrap_or(0)),
        _ => share_of_visitors(row, span),
    };

    // Round down. The small addition keeps an inexact share, such as a third, from losing a whole millisecond.
    (span.failed_ms() as f64 * share + 0.001) as u32
}

/// The server's mean share of the visitors during `span`: its share in DNS, corrected for each change that some caches
/// have not seen yet.
fn share_of_visitors(row: &Row, span: Span) -> f64 {
    let earlier = &row.spans[..row.spans.partition_point(|other| other.to <= span.from)];
    let ttl = ttl_at(span, earlier);

    let mut count_after = span.observation.published.unwrap_or(0);
    let mut share = share_in_dns(count_after);

    for before in earlier.iter().rev().take_while(|before| span.from - before.to < ttl) {
        let count_before = published_count(before.observation, count_after);
        let difference = share_in_dns(count_before) - share_in_dns(count_after);

        share += difference * stale_caches(span, before.to, ttl);
        count_after = count_before;
    }
    share
}

/// The number of published servers during `observation`. Where it is missing or rounded, it is assumed to equal
/// `count_after`.
fn published_count(observation: Observation, count_after: u16) -> u16 {
    match observation.published {
        None => count_after,
        Some(_) if observation.authority == Authority::Inferred => count_after,
        Some(count) if observation.is_healthy() && count == rounded_count(count_after) => count_after,
        Some(count) => count,
    }
}

fn share_in_dns(published: u16) -> f64 {
    if published == 0 { 0.0 } else { 1.0 / f64::from(published) }
}

/// The latest TTL that was looked up and has not run out when `span` begins.
fn ttl_at(span: Span, earlier: &[Span]) -> u32 {
    let mut latest_first = earlier.iter().chain([&span]).rev();
    let found = latest_first.find(|other| span.from.saturating_sub(other.to) < other.observation.ttl);

    found.map_or(0, |other| other.observation.ttl.min(TTL_MAX))
}

/// The mean share of the caches, during `span`, whose answer is from before `changed_at`.
fn stale_caches(span: Span, changed_at: u32, ttl: u32) -> f64 {
    let left_at_start = f64::from(ttl.saturating_sub(span.from - changed_at));
    let left_at_end = f64::from(ttl.saturating_sub(span.to - changed_at));

    let area = (left_at_start * left_at_start - left_at_end * left_at_end) / 2.0;
    area / f64::from(ttl) / f64::from(span.secs())
}
