//! Lists the servers to which a web server may pass its visitors, its *takers*, in the order in which it tries them. On a
//! site that publishes one server at a time, that main server comes first.

use super::fitness::{is_out, takes_over, takes_writes};
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::{Instance, Rank};
use crate::safety::{AppPolicy, Decision};

/// The servers that may get the visitors of `server`: the primary, and the others in the order in which DNS would get them.
/// `all` is sorted by node.
pub fn takers<'a>(
    server: &Instance,
    all: &'a [Instance],
    policy: &AppPolicy,
    decision: &Decision,
) -> Vec<&'a str> {
    // First comes the primary that takes writes, or else the main server.
    let first = all.iter().find(|other| takes_writes(other)).or_else(|| main_server(all, policy, decision));
    // Then come the servers that should be in DNS, and then the spares.
    let desired = decision.desired.iter().flat_map(|set| set.iter());
    let ranked =
        desired.chain(decision.spares.iter().map(|(address, _)| address)).map(|address| &address.node);

    let is_taker =
        |other: &Instance| takes_over(other, server) || (takes_writes(other) && other.node != server.node);
    // For each of `all`, whether it is a taker that is not in the list yet.
    let mut is_due = Vec::from_iter(all.iter().map(is_taker));

    // List the takers in that order. Those that the order does not have come last.
    let mut takers = Vec::new();
    let rest = all.iter().map(|other| &other.node);
    for next in first.map(|first| &first.node).into_iter().chain(ranked).chain(rest) {
        if let Ok(index) = all.binary_search_by(|other| other.node.cmp(next))
            && core::mem::take(&mut is_due[index])
        {
            takers.push(&*all[index].node);
        }
    }
    takers
}

/// With `publish_max` 1, the server that should get the visitors of all addresses. DNS may lag behind it.
pub(super) fn main_server<'a>(
    all: &'a [Instance],
    policy: &AppPolicy,
    decision: &Decision,
) -> Option<&'a Instance> {
    if !policy.has_primary() {
        return None;
    }

    let mut serving = all.iter().filter(|server| !is_out(server));
    if policy.has_read_only_standby() {
        return serving.find(|server| server.is_only_writer && is_trusted_with_reads(server, decision));
    }
    // A server that was the only published one when its turn began keeps that `place`, and so stays the main server.
    // Otherwise the main server is the one that should be in DNS.
    let in_turn = serving.clone().find(|server| server.place.is_some());
    in_turn.or_else(|| serving.find(|server| decision.desires(&server.node)))
}

/// Whether the standbys should pass reads on to this primary. They can safely answer reads themselves, so they do that at
/// the first sign of trouble.
pub fn is_trusted_with_reads(primary: &Instance, decision: &Decision) -> bool {
    // An impaired primary, such as a slow one, is trusted only while it should be in DNS.
    let is_impaired = primary.strain().is_some() || primary.verdict().rank() == Rank::Impaired;
    // A frozen primary refuses writes during a promotion, but its data is still the newest.
    let has_newest_data = matches!(primary.stage, Stage::Ready | Stage::Frozen);
    has_newest_data && !primary.may_have_failed() && (!is_impaired || decision.desires(&primary.node))
}
