//! Warns about member names that look like one server: `fra1` and `FRA1`, or `fra1` and `fra1.example.com`.

use super::Outbox;
use super::throttle::Kind;
use crate::encoding::hash::Fnv;
use crate::membership::{Member, Membership, State, Target};
use crate::time::Instant;

/// Warns about the first two members with similar names. Gossip compares names exactly. So a server that is
/// reinstalled under a slightly different name is a new member, and the cluster keeps waiting for the old one. The
/// names are compared only when the number of members has changed.
pub fn warn_of_similar_names(now: Instant, membership: &Membership, outbox: &mut Outbox) {
    let count = membership.members().count();
    if count == outbox.throttle.members_at_name_check {
        return;
    }
    outbox.throttle.members_at_name_check = count;

    // Sorting by `key` puts similar names next to each other. Equal keys may be chance, so the names are compared
    // too.
    let present = membership.members().filter(|member| member.state != State::Left);
    let mut names: Vec<(u32, &Member)> = present.map(|member| (key(&member.name), member)).collect();
    names.sort_unstable_by_key(|(key, _)| *key);
    let alike = names.windows(2).find_map(|pair| match pair {
        [(key, a), (other, b)] if key == other && Target::are_alike(&a.name, &b.name) => {
            Some([&a.name, &b.name])
        }
        _ => None,
    });
    let Some([a, b]) = alike else { return };
    let occurrences = 1;
    let event = outbox.throttle.hit(now, Kind::Conflict, occurrences, || {
        format!(
            "{a} and {b} count as two members, because names must match letter for letter. If they are \
             one server, give it one name (\"node\", or its host name) and run `picored forget` with \
             the other name"
        )
    });
    if let Some(event) = event {
        outbox.emit(event);
    }
}

/// A hash of the name up to its first dot, in lower case. Similar names have the same hash.
fn key(name: &str) -> u32 {
    Fnv::start().write(name.split('.').next().unwrap_or_default().to_ascii_lowercase().as_bytes()).hash()
}
