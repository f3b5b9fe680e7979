//! The hand-over rule: whether this server's web server passes its visitors on to another server. For example, par1 fails
//! one check while fra1 is healthy. par1 gets the [`Mark::Doubt`], and proxies its visitors to fra1 until a check passes.
//!
//! The rule needs no quorum, because a wrong choice does little harm. A server that has the [`Mark::Out`] refuses the
//! requests that are handed to it, and the server that sent them then serves the visitor itself.
//!
//! `fitness` says which servers can take visitors or writes, and `takers` puts them in order.

mod fitness;
pub mod takers;

use core::time::Duration;

use super::ranking::{Instance, Verdict};
use super::{AppPolicy, Decision};
use crate::check::{AppState, Findings};
use crate::encoding::names::names;
use takers::main_server;

pub use fitness::{is_out, is_primary, refuses_writes, takes_over, takes_writes};
pub use takers::{is_trusted_with_reads, takers};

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
        /// The hand-over works fully.
        On = "on",
    }
}

impl Protection {
    pub fn works(self) -> bool {
        matches!(self, Self::Partly | Self::On)
    }
}

names! {
    /// What this server's web server does with the visitors of a site.
    pub enum Mark {
        /// The server serves its visitors itself.
        In = "in",
        /// Another server is the site's *main* one, which should get all visitors. This one is a standby. It answers
        /// reads, and passes writes on.
        Standby = "standby",
        /// The server passes its own visitors on, but still accepts those of other servers, which may have no better
        /// choice.
        Doubt = "doubt",
        /// The server passes its own visitors on, and refuses those of other servers.
        Out = "out",
    }
}

/// What a server knows only about itself.
#[derive(Clone, Copy)]
pub struct Local {
    /// What its own checks have found.
    pub checks: Findings,
    /// The server has been in DNS within [`LAST_VISITORS`].
    pub has_visitors: bool,
}

/// For how long after it has left DNS a standby may still get visitors. During that time it passes all their requests
/// to the main server. Afterwards it passes only the writes on, and answers reads from its own data.
pub const LAST_VISITORS: Duration = Duration::from_hours(24);

/// Decides what the web server of `server` does with its visitors.
///
/// Unlike a DNS record, a mark can be undone at once. So one sudden failure is enough to pass visitors on while another
/// server is healthy. A busy server, whose last passed check took much longer than usual, waits until it counts as down,
/// because its visitors would overload the next one. A check that is overdue may be enough too, see [`may_hand_over_early`].
pub fn mark(
    server: &Instance,
    Local { checks, has_visitors }: Local,
    all: &[Instance],
    policy: &AppPolicy,
    decision: &Decision,
) -> Mark {
    // A visitor who has arrived needs no reachable address, and another server would refuse his writes.
    let is_only_unreachable =
        server.verdict() == Verdict::Unreachable && server.is_up() && !checks.has_just_failed;
    if is_primary(server) && is_only_unreachable {
        return Mark::In;
    }
    // The application here should get no visitors. A failing primary still accepts what others pass on, because only it
    // can take the writes.
    if is_out(server) {
        return if takes_writes(server) { Mark::Doubt } else { Mark::Out };
    }
    // The site publishes one server at a time, and that main server is another one, which can take this server's
    // visitors.
    if main_server(all, policy, decision).is_some_and(|main| takes_over(main, server)) {
        return if has_visitors || checks.has_just_failed { Mark::Doubt } else { Mark::Standby };
    }

    let has_failed_suddenly = checks.has_just_failed && !checks.was_busy;
    let seems_to_hang = checks.is_overdue && may_hand_over_early(server, checks, all, policy);
    if seems_to_hang || (has_failed_suddenly && can_pass_visitors_on(server, all, policy)) {
        Mark::Doubt
    } else {
        Mark::In
    }
}

/// Whether an overdue check, which has not timed out yet, is enough for `server` to pass its visitors on.
///
/// The check may still pass, so this asks for more than a failure does. No check of the last minute may have been slow,
/// which limits the false alarms to one a minute. And the site must have no primary, because a standby would refuse the
/// writes that a slow primary still takes.
pub fn may_hand_over_early(
    server: &Instance,
    checks: Findings,
    all: &[Instance],
    policy: &AppPolicy,
) -> bool {
    let was_well = checks.state == AppState::Up && !checks.has_just_failed && !checks.is_busy;
    was_well && !is_out(server) && !policy.has_primary() && can_pass_visitors_on(server, all, policy)
}

/// Whether `server` may pass its visitors on before it counts as down.
fn can_pass_visitors_on(server: &Instance, all: &[Instance], policy: &AppPolicy) -> bool {
    has_healthy_peer(server, all) && !must_keep_visitors(server, policy)
}

/// Whether another server is well and free of strain, has passed its last check, and is not busy.
fn has_healthy_peer(server: &Instance, all: &[Instance]) -> bool {
    let mut others = all.iter().filter(|other| other.node != server.node);
    others.any(|other| other.verdict() == Verdict::Well && other.is_sound() && other.strain().is_none())
}

/// Whether `server` keeps its visitors after one failed check. It does on a site whose standby takes writes too, if the
/// operator has forced it up, or if it is published although it is known to fail some requests.
fn must_keep_visitors(server: &Instance, policy: &AppPolicy) -> bool {
    // If visitors alternated between a primary and a standby that both take writes, their data would be split between
    // the two.
    let has_writable_standby = policy.has_primary() && !policy.has_read_only_standby();
    has_writable_standby || server.forced || server.is_overloaded()
}
