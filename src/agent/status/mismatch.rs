//! Finds out whether servers that seem to be missing are running, but with another gossip key, label or cluster name.
//! The *label* is a setting that every gossip message carries, and that must be the same on all servers.
//!
//! For example, par1 is listed as failed, and packets from its address cannot be decrypted. `status` then tells the
//! operator to compare the keys, and does not advise to forget par1.

use core::fmt;
use core::net::SocketAddr;

use super::phrases::{first_few, optional};
use crate::agent::logging::throttle::{Kind, LogThrottle};
use crate::collections::sorted_set;
use crate::control::target_text;
use crate::membership::{JoinEntry, Membership, State};
use crate::time::Instant;
use crate::wire;

/// Running servers with a different key, label or cluster name.
pub enum Mismatch<'a> {
    /// The cluster names differ. The text is the log's message.
    Cluster(&'a str),
    /// Messages from one of these missing servers cannot be decrypted.
    Key(Vec<SocketAddr>),
    /// Messages from one of these missing servers have another label.
    Label(Vec<SocketAddr>),
    /// The server refuses this node for an unknown reason.
    Refused(JoinEntry<'a>),
}

impl fmt::Display for Mismatch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missing, what, key) = match self {
            Self::Cluster(text) => return write!(f, "{text}: \"cluster\" must be the same on all servers"),
            Self::Refused(entry) => {
                write!(f, "{} cannot be joined", target_text(entry.target))?;
                optional(f, ": ", entry.error.map(|error| &*error.text))?;
                return f.write_str(": compare \"label\", \"keys\", \"cluster\" and \"allow\" on both");
            }
            Self::Key(missing) => (missing, "gossip key", "\"keys\" or \"keys_file\""),
            Self::Label(missing) => (missing, "label", "\"label\""),
        };
        let names = first_few(missing.iter().map(SocketAddr::to_string).collect(), " or ");
        write!(f, "this server and {names} do not have the same {what}: compare {key} on both")
    }
}

/// Looks for signs that running servers have another key, label or cluster name. The signs are the recent errors that
/// `throttle`, which limits how often they are logged, remembers.
pub fn mismatch<'a>(
    now: Instant,
    membership: &'a Membership,
    throttle: &'a LogThrottle,
) -> Option<Mismatch<'a>> {
    if let Some(text) = throttle.recent(now, Kind::ForeignCluster) {
        return Some(Mismatch::Cluster(text));
    }
    // The addresses of the servers that seem to be missing: unreached `join` entries, and failed or suspected members.
    let mut missing: Vec<SocketAddr> = unreached(membership).flat_map(|entry| entry.addrs).copied().collect();
    let unanswering =
        membership.members().filter(|member| matches!(member.state, State::Dead | State::Suspect));
    missing.extend(unanswering.map(|member| member.addr));
    let missing = sorted_set(missing);

    // Whether the last bad message with this error has come from one of them.
    let came_from_missing = |error: wire::Error| {
        let source = throttle.recent_peer(now, Kind::Bad(error.kind()));
        source.is_some_and(|from| {
            missing.iter().any(|addr| addr.ip().to_canonical() == from.ip().to_canonical())
        })
    };
    if missing.is_empty() {
        None
    } else if came_from_missing(wire::Error::NotAuthentic) {
        Some(Mismatch::Key(missing))
    } else if came_from_missing(wire::Error::WrongLabel) {
        Some(Mismatch::Label(missing))
    } else {
        unreached(membership).find(refuses).map(Mismatch::Refused)
    }
}

/// The `join` entries that lead to no running member.
pub fn unreached(membership: &Membership) -> impl Iterator<Item = JoinEntry<'_>> {
    let runs = |name: &str| membership.member(name).is_some_and(|member| member.state.is_running());
    membership.join_entries().filter(move |entry| !entry.member.is_some_and(runs))
}

/// Whether the server at this `join` entry has answered, but refused this node.
pub fn refuses(entry: &JoinEntry<'_>) -> bool {
    entry.error.is_some_and(|error| error.is_refusal)
}
