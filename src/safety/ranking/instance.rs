//! One server of a site, as one pass sees it, and the simple questions about it. `announced.rs` reads it from the server's
//! tags, and `facts.rs` adds this node's *evidence*, such as the results of probes. `judgement.rs` gives it a verdict.
//!
//! A server is *up* if its node runs, it announces `up`, and it is not in maintenance. It is *good* if other nodes have
//! also found no [`Fault`]. It is *untried* if its node runs but supplies no check results. Like a failed one, it is then
//! judged by a probe of its public address.
//!
//! The *verify rule* makes those probes. `a.APP`, `p.APP`, `p` and `m.NODE` are names of tags.

use core::net::IpAddr;
use std::rc::Rc;

use super::position::Stage;
use super::tags::{KeptPlace, SelfReport};
use crate::check::attempt::Unexpected;
use crate::check::{AppState, Strain};
use crate::membership::{Absences, State};
use crate::safety::addresses::{Address, contains};
use crate::safety::verify::LastProbe;
use crate::time::Instant;

/// An app on one node, as its tags, its member state and this node's evidence show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub node: Rc<str>,
    /// The node's state in the member list.
    pub member: State,
    /// The state in the node's last `a.APP` tag.
    pub app: AppState,
    /// The operator has set the app's state, so its checks do not count.
    pub forced: bool,
    /// Why the app's state stays unknown, so that only a probe can tell whether it serves.
    pub untried: Option<Untried>,
    /// The running node whose `m.NODE` tag puts this instance into maintenance.
    pub withdrawn_by: Option<Box<str>>,
    /// The server has the turn for a release or a reboot.
    pub has_turn: bool,
    /// Set during the server's turn if it was the only published server when the turn began. It says how it keeps that
    /// place.
    pub(in crate::safety) place: Option<KeptPlace>,
    /// When the member entered its state.
    pub since: Instant,
    /// When the member was last away, and how often it has flapped.
    pub absences: Absences,
    /// Orders the servers by their last failure. The lowest number has gone longest without one.
    pub last_failure: Option<u32>,
    /// The sorted addresses to publish. They come from the app's tag `p.APP`, or else from the node's tag `p`. Without
    /// either, this is the gossip address.
    pub addrs: Box<[IpAddr]>,
    /// The address that a failed server with several addresses seems to have left; see [`crate::view::new_address`]. It
    /// is rare, so it is boxed.
    pub old_address: Option<Box<IpAddr>>,
    /// Whether the server's first address changes, and whether it is proven.
    pub(in crate::safety) addressing: Addressing,
    /// What the server says about the app beyond its state.
    pub(in crate::safety) report: SelfReport,
    /// What the server can do now as a primary or read-only standby. It is `Ready` in apps without these roles.
    pub stage: Stage,
    /// When a standby's last complete copy began, in Unix time, or 0.
    pub copied_at: u32,

    // The rest is this node's evidence, from `facts.rs`.
    /// What other nodes have found wrong with the server, although it announces no failure.
    pub fault: Option<Fault>,
    /// The server is the primary, and the standbys are read-only.
    pub is_only_writer: bool,
    /// Another server has a newer release of the site.
    pub(in crate::safety) is_behind: bool,
    /// Some handler may have published the server.
    pub(in crate::safety) is_published: bool,
    /// A run may have added or removed the server, and its outcome is unknown. The next run cannot leave it as it is.
    pub(in crate::safety) is_in_doubt: bool,
    /// The server's node failed less than `node_down_after` ago.
    pub(in crate::safety) has_just_vanished: bool,
    /// The result of the verify rule's probe. It matters while the server's own node does not check the app.
    pub(in crate::safety) probe: Probe,
    /// The verify rule's probe has found an open port, but no sign that the app works.
    pub(in crate::safety) is_only_open: bool,
}

/// Whether a server's `publish` has a host name, whose address changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addressing {
    Fixed,
    /// The server has been reached at its current address.
    Proven,
    /// The current address has only come from DNS, so a stranger may have it.
    Unproven,
}

/// Why a running node announces no check result for an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Untried {
    /// The node cannot start a check.
    NoResources,
    /// The node's configuration no longer has the app.
    Dropped,
    /// The node's tags are too long for gossip, and fetching them has failed so far.
    TagsMissing,
}

/// The result of probing a node's public endpoint. The variants are ordered from best to worst. Of several results for
/// one node, the best counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    Answered,
    /// There is no result yet.
    Pending,
    /// No address answered, or the app has nothing to probe.
    Failed,
}

/// What other nodes have found wrong with an instance that announces itself as up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The deadtime rule: neither its node nor its public endpoint answers.
    Silent,
    /// The outside rule: two observers cannot reach its public endpoint.
    Unreachable,
}

/// The server's state.
impl Instance {
    /// Returns the state, with maintenance taking precedence over the node's own tag.
    pub fn effective(&self) -> AppState {
        if self.in_maintenance() { AppState::Maint } else { self.app }
    }

    /// Whether its node is alive or suspected, and the app is up and not in maintenance.
    pub fn is_up(&self) -> bool {
        self.member.is_running() && self.effective() == AppState::Up
    }

    /// Whether it is up, and other nodes have found no fault.
    pub fn is_good(&self) -> bool {
        self.is_up() && self.fault.is_none()
    }

    /// Whether the app is neither down nor in maintenance, as far as its node has said.
    pub fn may_be_up(&self) -> bool {
        matches!(self.effective(), AppState::Up | AppState::Unknown)
    }

    /// Whether an operator set maintenance, on its own node or on another one.
    pub fn in_maintenance(&self) -> bool {
        self.app == AppState::Maint || self.withdrawn_by.is_some()
    }

    /// Whether the server has not left and is not in maintenance. It may still be down.
    pub fn is_in_service(&self) -> bool {
        self.member != State::Left && !self.in_maintenance()
    }

    /// Whether the server's node is running, but has no check result yet.
    pub fn awaits_check(&self) -> bool {
        self.member.is_running() && self.app == AppState::Unknown && self.untried.is_none()
    }

    /// Whether the server's configuration no longer has the app.
    pub fn has_dropped(&self) -> bool {
        self.untried == Some(Untried::Dropped)
    }

    pub fn is_silent(&self) -> bool {
        self.fault == Some(Fault::Silent)
    }

    /// The strain that the server announces. It is `None` if its node is not running.
    pub fn strain(&self) -> Option<Strain> {
        self.report.strain
    }

    /// How the server's usual answer differs from the one that the checks expect.
    pub fn unexpected(&self) -> Option<Unexpected> {
        self.report.unexpected
    }

    /// Whether the server's stage as a primary or standby forbids it to get visitors. See [`Stage::bar`].
    pub fn is_barred(&self) -> bool {
        self.stage.bar().is_some()
    }

    /// Whether the server keeps its place during its turn, in the given way. It does not if another node has put it into
    /// maintenance.
    pub(in crate::safety) fn keeps_place(&self, place: KeptPlace) -> bool {
        self.place == Some(place) && self.withdrawn_by.is_none()
    }
}

/// Servers that only a probe can judge.
impl Instance {
    /// Whether only a probe can tell if it serves: its node failed or cannot start a check, while the app was neither
    /// down nor in maintenance. The same holds for a server that is in doubt and has no check result yet.
    pub fn may_still_serve(&self) -> bool {
        let is_unchecked = self.untried.is_some() || (self.is_in_doubt && self.awaits_check());
        (self.member == State::Dead || (self.member.is_running() && is_unchecked)) && self.may_be_up()
    }

    /// Whether the verify rule keeps it in DNS: it is published, supplies no check results, and answers the probe.
    pub(super) fn is_kept_by_probe(&self) -> bool {
        self.is_published && self.may_still_serve() && self.fault.is_none() && self.probe == Probe::Answered
    }

    /// Whether it supplies no check results, but the probe shows that the app works.
    ///
    /// Case `open-port`: a port that is merely open does not show that. It keeps a server in DNS, but neither counts
    /// for `min_up`, nor brings the server back.
    pub(super) fn serves_unchecked(&self) -> bool {
        self.may_still_serve() && self.probe == Probe::Answered && !self.is_only_open
    }
}

/// The server's addresses.
impl Instance {
    pub fn addresses(&self) -> impl Iterator<Item = Address> {
        self.addrs.iter().map(|&addr| Address { addr, node: self.node.clone() })
    }

    /// Whether the set has any of its addresses.
    pub fn is_in(&self, set: &[Address]) -> bool {
        self.addrs.iter().any(|&addr| contains(set, addr))
    }

    /// Whether the visitors of `other` can use this instance. Many visitors have no IPv6, so it needs an IPv4 address
    /// if `other` has one.
    pub fn can_replace(&self, other: &Self) -> bool {
        self.addrs.iter().any(IpAddr::is_ipv4) || !other.addrs.iter().any(IpAddr::is_ipv4)
    }

    /// Whether the server is known to have left its `old_address`, which has therefore been taken out of `addrs`.
    pub fn has_moved(&self) -> bool {
        self.old_address.as_ref().is_some_and(|old| !self.addrs.contains(old))
    }
}

impl Probe {
    pub fn of(last: Option<LastProbe>) -> Self {
        last.map_or(Self::Pending, |last| if last.answered { Self::Answered } else { Self::Failed })
    }
}
