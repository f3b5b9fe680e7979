//! The hand-over rule: whether this server's web server passes its visitors on, and to whom.
//!
//! It needs no quorum. A server that is out refuses what it is handed, and the sender then serves the visitor itself.

use super::{AppPolicy, Decision};
use crate::check::Findings;
use crate::encoding::names::names;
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
        /// It passes its own on, but still takes those of others: their checks may have failed for the same reason.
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

/// Unlike a DNS record, a mark is undone at once. So one sudden failure is enough while another server is sound. A busy
/// server waits for its verdict, because its visitors would overload the next. So does a primary, because two servers
/// must not take turns with its visitors.
pub fn mark(server: &Instance, checks: Findings, all: &[Instance], policy: &AppPolicy) -> Mark {
    let is_well =
        |other: &Instance| other.verdict() == Verdict::Well && other.is_sound() && other.strain().is_none();
    let has_well_peer = all.iter().any(|other| other.node != server.node && is_well(other));
    let has_primary = policy.backup.as_ref().is_some_and(|backup| backup.publish_max == 1);
    let must_serve = has_primary || server.forced || server.is_overloaded();

    if is_out(server) {
        Mark::Out
    } else if checks.has_just_failed && !checks.is_busy && has_well_peer && !must_serve {
        Mark::Doubt
    } else {
        Mark::In
    }
}

/// The servers that may get the visitors of `server`, in the order in which DNS would get them.
pub fn takers<'a>(server: &Instance, all: &'a [Instance], decision: &Decision) -> Vec<&'a str> {
    let desired = decision.desired.iter().flat_map(|set| set.iter());
    let ranked = desired.chain(decision.backups.iter().map(|(address, _)| address));
    let mut rest =
        Vec::from_iter(all.iter().filter(|other| takes_over(other, server)).map(|other| &*other.node));

    let mut takers = Vec::new();
    for address in ranked {
        if let Some(position) = rest.iter().position(|node| **node == *address.node) {
            takers.push(rest.remove(position));
        }
    }
    takers.append(&mut rest);
    takers
}

/// Whether its application should get no visitors. `hold_up` and `grace` delay only DNS.
pub fn is_out(server: &Instance) -> bool {
    let verdict = server.verdict();
    server.fails_to_start()
        || (verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good())
}

/// Whether `other` may get the visitors of `server`. Between two strained servers, that would only add load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain().is_none() || server.strain().is_none())
}
