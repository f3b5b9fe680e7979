//! The hand-over rule: whether this server's web server passes its visitors on, and to whom.
//!
//! The rule needs no quorum. A server that is out refuses the requests that are handed to it, and the sender then serves
//! the visitor itself.
//!
//! A server is *good* if it announces `up`, and no other node has found it silent or unreachable. It is *sound* if it is
//! well, and its last check has neither failed nor been slow. It is *busy* if its last check passed, but took much longer
//! than usual. The *only writer* is the primary of read-only standbys.

use core::time::Duration;

use super::{AppPolicy, Decision};
use crate::check::Findings;
use crate::encoding::names::names;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::tags::KeptPlace;
use crate::safety::ranking::{Instance, Rank, Verdict};

names! {
    /// Whether the hand-over works for a site on this server, according to the last test.
    #[derive(Default)]
    pub enum Protection {
        /// The web server's configuration does not include picored's file.
        #[default]
        Off = "off",
        /// The web server includes picored's file, but cannot hand over to any server.
        Broken = "broken",
        /// The hand-over works only to some servers, or only for some requests.
        Partly = "partly",
        On = "on",
    }
}

names! {
    /// What this server's web server does with the visitors of a site.
    pub enum Mark {
        /// The server serves its visitors itself.
        In = "in",
        /// The server is a standby. It answers reads, and passes writes on.
        Standby = "standby",
        /// The server passes its own visitors on, but still accepts those of other servers, which may have no better
        /// choice.
        Doubt = "doubt",
        /// The server passes its own visitors on, and refuses those of other servers.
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
    /// The server has been in DNS within [`LAST_VISITORS`].
    pub has_visitors: bool,
}

/// How long a standby passes reads on as well, after it has left DNS. Afterwards it answers them from its own copy.
pub const LAST_VISITORS: Duration = Duration::from_secs(24 * 3_600);

/// Decides what the web server of `server` does with its visitors.
///
/// Unlike a DNS record, a mark can be undone at once. So one sudden failure is enough to pass visitors on while another
/// server is sound. A busy server waits until it counts as down, because its visitors would overload the next one. So does
/// a primary whose standby takes writes, because the visitors must not alternate between the two.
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
    // Another server should get all visitors, so this one is a standby.
    if main_server(all, policy, decision).is_some_and(|main| takes_over(main, server)) {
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
fn main_server<'a>(all: &'a [Instance], policy: &AppPolicy, decision: &Decision) -> Option<&'a Instance> {
    if !policy.has_primary() {
        return None;
    }

    let mut serving = all.iter().filter(|server| !is_out(server));
    if policy.has_read_only_standby() {
        return serving.find(|server| server.is_only_writer && is_trusted_with_reads(server, decision));
    }
    let in_turn = serving.clone().find(|server| server.place.is_some());
    in_turn.or_else(|| serving.find(|server| decision.desires(&server.node)))
}

/// Whether the standbys should pass reads on to this primary. They can safely answer reads themselves, so they do that at
/// the first sign of trouble.
fn is_trusted_with_reads(primary: &Instance, decision: &Decision) -> bool {
    let is_impaired = primary.strain().is_some() || primary.verdict().rank() == Rank::Impaired;
    let has_newest_data = matches!(primary.stage, Stage::Ready | Stage::Frozen);
    has_newest_data && !primary.may_have_failed() && (!is_impaired || decision.desires(&primary.node))
}

/// Whether `server` is the only writer, and its role lets it take writes now.
pub fn is_primary(server: &Instance) -> bool {
    server.is_only_writer && server.stage == Stage::Ready
}

/// Whether writes should go to `server`. It must be the primary, and either serve or fail only some requests, which is
/// better than having no writer.
pub fn takes_writes(server: &Instance) -> bool {
    is_primary(server) && (!is_out(server) || server.verdict().fails_some_requests())
}

/// Whether the web server on `server` must keep writes from the application. That includes a primary after `maint on`,
/// which freezes its data for a last copy.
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
    let first = all.iter().find(|other| takes_writes(other)).or_else(|| main_server(all, policy, decision));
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

/// Whether the application on `server` should get no visitors. `hold_up` and `grace` delay only DNS, not this.
pub fn is_out(server: &Instance) -> bool {
    if server.is_barred() {
        return true;
    }
    // No other server can take the writes, so the only writer gets them from its first passed check.
    if server.keeps_place(KeptPlace::Serves) || (server.is_only_writer && server.is_recovering()) {
        return false;
    }

    let verdict = server.verdict();
    // A server with a rank worse than `Unknown` is out, with two exceptions: it only waits for `hold_up`, or it announces
    // `up` because the site needs it.
    server.fails_to_start()
        || (verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good())
}

/// Whether `other` may get the visitors of `server`. Between two strained servers, that would only add load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain().is_none() || server.strain().is_none())
}
