//! The hand-over rule: whether this server's web server passes its visitors on, and to whom.
//!
//! It needs no quorum. A server that is out refuses what it is handed, and the sender then serves the visitor itself.

use core::time::Duration;

use super::{AppPolicy, Decision};
use crate::check::Findings;
use crate::encoding::names::names;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::tags::KeptPlace;
use crate::safety::ranking::{Instance, Rank, Verdict};

names! {
    /// What the last test has found about a site on this server.
    #[derive(Default)]
    pub enum Protection {
        /// The web server does not have the line.
        #[default]
        Off = "off",
        /// It has, but can hand over to no server.
        Broken = "broken",
        /// Only to some servers, or only some requests.
        Partly = "partly",
        On = "on",
    }
}

names! {
    /// What this server's web server does with the visitors of a site.
    pub enum Mark {
        In = "in",
        /// It is a standby. It answers reads, and passes writes on.
        Standby = "standby",
        /// It passes its own on, but still takes those of others, who may have no better server.
        Doubt = "doubt",
        /// It passes its own on, and refuses those of others.
        Out = "out",
    }
}

impl Protection {
    pub fn works(self) -> bool {
        matches!(self, Self::Partly | Self::On)
    }
}

/// What a server knows only about itself.
#[derive(Clone, Copy)]
pub struct Local {
    pub checks: Findings,
    /// DNS has had it within [`LAST_VISITORS`].
    pub has_visitors: bool,
}

/// For how long a standby that has left DNS passes its reads on too. Afterwards its address shows its own copy.
pub const LAST_VISITORS: Duration = Duration::from_secs(24 * 3_600);

/// Unlike a DNS record, a mark is undone at once. So one sudden failure is enough while another server is sound. A busy
/// server waits for its verdict, because its visitors would overload the next. So does a primary whose standby takes
/// writes, because two servers must not take turns with its visitors.
pub fn mark(
    server: &Instance,
    Local { checks, has_visitors }: Local,
    all: &[Instance],
    policy: &AppPolicy,
    decision: &Decision,
) -> Mark {
    if is_out(server) {
        return if takes_writes(server) { Mark::Doubt } else { Mark::Out };
    }
    if head(all, policy, decision).is_some_and(|head| takes_over(head, server)) {
        return if has_visitors || checks.has_just_failed { Mark::Doubt } else { Mark::Standby };
    }

    let is_well =
        |other: &Instance| other.verdict() == Verdict::Well && other.is_sound() && other.strain().is_none();
    let has_well_peer = all.iter().any(|other| other.node != server.node && is_well(other));
    let has_writable_standby = policy.has_primary() && !policy.has_read_only_standby();
    let must_serve = has_writable_standby || server.forced || server.is_overloaded();

    if checks.has_just_failed && !checks.is_busy && has_well_peer && !must_serve {
        Mark::Doubt
    } else {
        Mark::In
    }
}

/// With `publish_max` 1, the server that should get the visitors of all addresses. DNS may lag behind it.
fn head<'a>(all: &'a [Instance], policy: &AppPolicy, decision: &Decision) -> Option<&'a Instance> {
    let mut serving = all.iter().filter(|server| policy.has_primary() && !is_out(server));
    if policy.has_read_only_standby() {
        // A standby can safely answer reads, so it does that at the first doubt.
        let is_trusted = |server: &Instance| {
            let is_impaired = server.strain().is_some() || server.verdict().rank() == Rank::Impaired;
            let is_sure = matches!(server.stage, Stage::Ready | Stage::Frozen);
            is_sure && !server.may_have_failed() && (!is_impaired || decision.desires(&server.node))
        };
        return serving.find(|server| server.is_only_writer && is_trusted(server));
    }
    let in_turn = serving.clone().find(|server| server.place.is_some());
    in_turn.or_else(|| serving.find(|server| decision.desires(&server.node)))
}

/// Whether it is the only writer, and its role lets it take writes.
pub fn is_primary(server: &Instance) -> bool {
    server.is_only_writer && server.stage == Stage::Ready
}

/// Whether it is the only writer, and of use as that. One that fails some writes is better than none.
pub fn takes_writes(server: &Instance) -> bool {
    is_primary(server) && (!is_out(server) || server.verdict().fails_some_requests())
}

/// Whether its web server must keep writes from its application. `maint on` freezes the primary's data for a last copy.
pub fn refuses_writes(server: &Instance, policy: &AppPolicy) -> bool {
    policy.has_read_only_standby() && (!is_primary(server) || (server.in_maintenance() && !server.has_turn))
}

/// The servers that may get the visitors of `server`: the primary, and the others in the order in which DNS would get them.
pub fn takers<'a>(
    server: &Instance,
    all: &'a [Instance],
    policy: &AppPolicy,
    decision: &Decision,
) -> Vec<&'a str> {
    let first = all.iter().find(|other| takes_writes(other)).or_else(|| head(all, policy, decision));
    let desired = decision.desired.iter().flat_map(|set| set.iter());
    let ranked =
        desired.chain(decision.backups.iter().map(|(address, _)| address)).map(|address| &address.node);

    let takes =
        |other: &&Instance| takes_over(other, server) || (takes_writes(other) && other.node != server.node);
    let mut rest = Vec::from_iter(all.iter().filter(takes).map(|other| &*other.node));

    let mut takers = Vec::new();
    for next in first.map(|first| &first.node).into_iter().chain(ranked) {
        if let Some(position) = rest.iter().position(|node| **node == **next) {
            takers.push(rest.remove(position));
        }
    }
    takers.append(&mut rest);
    takers
}

/// Whether its application should get no visitors. `hold_up` and `grace` delay only DNS.
pub fn is_out(server: &Instance) -> bool {
    if server.is_barred() {
        return true;
    }
    // No other server can take the writes, so the only writer gets them from its first passed check.
    if server.keeps_place(KeptPlace::Serves) || (server.is_only_writer && server.is_recovering()) {
        return false;
    }

    let verdict = server.verdict();
    server.fails_to_start()
        || (verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good())
}

/// Whether `other` may get the visitors of `server`. Between two strained servers, that would only add load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain().is_none() || server.strain().is_none())
}
