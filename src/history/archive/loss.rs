//! What a server's failure has cost the visitors. This *loss* is given as the time for which the whole site would have
//! had to be down to fail as many visitors.
//!
//! It is worked out for one *span*, a stretch of time with one observation. The span is part of a *row*, the history of
//! one app on one server, whose earlier spans show when DNS has changed.
//!
//! DNS gives each published server an equal share of the visitors. After a change of DNS, the resolvers' caches expire
//! one by one, so the visitors move to their new servers at an even pace during the TTL. The shares of all servers
//! still add up to one at each moment, so no visitor is counted twice.
//!
//! For example, one of two servers is down for 10 s before it leaves DNS, which loses 5 s. With a TTL of 60 s, its
//! share then falls from a half to nothing within a minute. If it stays down, that loses another 15 s.

use crate::history::row::{DAY, Row};
use crate::history::span::{Authority, Observation, Span, rounded_count};

/// The longest TTL that is counted, in seconds. Resolvers cap it too (RFC 8767, 4).
const TTL_MAX: u32 = 7 * DAY;

/// The loss during `span`, as the milliseconds for which the whole site would have been down. `span` is all or a part
/// of one of the row's spans.
pub(super) fn lost_ms(row: &Row, span: Span) -> u32 {
    if span.failed_ms() == 0 || span.observation.is_handed_over {
        return 0;
    }

    let share = match span.observation.authority {
        // An inferred span is a time in which the machines were off, and was added after their reboot. Its `published`
        // is 1 in the row of the whole site, which gets all of the loss, and 0 in the servers' rows.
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

    // `published` is the number of published servers if this server is one of them, and otherwise 0.
    let mut count_after = span.observation.published.unwrap_or(0);
    let mut share = share_in_dns(count_after);

    // Go back through the spans that ended less than a TTL ago. Wherever the share in DNS changed, the caches that are
    // older than the change still give the server its earlier share.
    for before in earlier.iter().rev().take_while(|before| span.from - before.to < ttl) {
        let count_before = published_count(before.observation, count_after);
        let difference = share_in_dns(count_before) - share_in_dns(count_after);

        share += difference * stale_caches(span, before.to, ttl);
        count_after = count_before;
    }
    share
}

/// The number of published servers during `observation`, or 0 if this server was not one of them.
///
/// `count_after` is that number for the following span. It is returned in place of a number that is not reliable,
/// because a difference between the two would look like a change of DNS.
fn published_count(observation: Observation, count_after: u16) -> u16 {
    match observation.published {
        // The number was not recorded.
        None => count_after,
        // The machine was off, so nobody observed the number.
        Some(_) if observation.authority == Authority::Inferred => count_after,
        // For a healthy server, a large number is stored rounded up, such as 16 for 11.
        Some(count) if observation.is_healthy() && count == rounded_count(count_after) => count_after,
        Some(count) => count,
    }
}

/// A server's share of the visitors if it is one of `published` servers. 0 means that it is not published.
fn share_in_dns(published: u16) -> f64 {
    if published == 0 { 0.0 } else { 1.0 / f64::from(published) }
}

/// The TTL that applies to `span`. Only some spans record a TTL, and the others have 0. This takes it from the latest
/// span, `span` included, that ended less than its own TTL before `span` begins. It is 0 if there is none.
fn ttl_at(span: Span, earlier: &[Span]) -> u32 {
    let mut latest_first = earlier.iter().chain([&span]).rev();
    let found = latest_first.find(|other| span.from.saturating_sub(other.to) < other.observation.ttl);

    found.map_or(0, |other| other.observation.ttl.min(TTL_MAX))
}

/// The mean share of the caches, during `span`, whose answer is from before `changed_at`.
fn stale_caches(span: Span, changed_at: u32, ttl: u32) -> f64 {
    // The stale share falls in a straight line, from 1 at the change to 0 a TTL later. At any moment it is the seconds left
    // of the TTL, divided by the TTL. Its mean is the area under that line during the span (the difference of two
    // triangles), divided by the span's length.
    let left_at_start = f64::from(ttl.saturating_sub(span.from - changed_at));
    let left_at_end = f64::from(ttl.saturating_sub(span.to - changed_at));

    let area = (left_at_start * left_at_start - left_at_end * left_at_end) / 2.0;
    area / f64::from(ttl) / f64::from(span.secs())
}
