//! One server of a site, and its two verdicts: one for DNS, and one for reports.
//!
//! The rules use these words for a server:
//!
//! - *up*: its node runs, it announces `up`, and it is not in maintenance.
//! - *good*: it is up, and other nodes have found no [`Fault`]. It may still fail some requests.
//! - *sound*: its verdict has the best rank, and its last check has neither failed nor been slow.
//! - *under strain*: it announces that it fails repeatedly or answers late, but still passes some checks.
//!
//! *Evidence* is what this node adds to the server's own tags, such as the results of probes. A server is *untried* if its
//! node runs but supplies no check results. Like a failed one, it is then judged by a probe of its public address.

use core::net::IpAddr;
use std::rc::Rc;

use super::position::{Position, Stage};
use super::tags::{KeptPlace, Latest, SelfReport};
use super::verdict::{Rank, Verdict};
use crate::check::{AppState, Strain};
use crate::membership::{Absences, Knowledge, Member, State};
use crate::safety::addresses::{Address, contains};
use crate::safety::verify::LastProbe;
use crate::tags::Name;
use crate::time::Instant;
use crate::view;

/// An app on one node, as its tags, its member state and this node's evidence show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub node: Rc<str>,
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
    /// How the server keeps its place in DNS during its turn, if it does.
    pub(in crate::safety) place: Option<KeptPlace>,
    /// When the member entered its state.
    pub since: Instant,
    /// When the member was last away, and how often it has flapped.
    pub absences: Absences,
    /// Orders the servers by their last failure. The lowest number has gone longest without one.
    pub last_failure: Option<u32>,
    /// The sorted addresses from `p.APP`, or else from `p`, or else the gossip address.
    pub addrs: Vec<IpAddr>,
    /// The address that a failed server with several addresses seems to have left; see [`view::new_address`]. It is rare,
    /// so it is boxed.
    pub old_address: Option<Box<IpAddr>>,
    /// What the server says about the app beyond its state.
    pub(in crate::safety) report: SelfReport,
    /// What the server can do now as a primary or read-only standby. It is `Ready` in apps without these roles.
    pub stage: Stage,
    /// When a standby's last complete copy began, in Unix time, or 0.
    pub copied_at: u32,

    // The rest is this node's evidence, from `facts.rs`.
    pub fault: Option<Fault>,
    /// The server is the primary, and the standbys are read-only.
    pub is_only_writer: bool,
    /// Another server has a newer copy of the site.
    pub(in crate::safety) is_behind: bool,
    /// Some handler may have published the server.
    pub(in crate::safety) is_published: bool,
    /// The server's node failed less than `node_down_after` ago.
    pub(in crate::safety) has_just_vanished: bool,
    /// The result of the verify rule's probe. It matters while the server's own node does not check the app.
    pub(in crate::safety) probe: Probe,
    /// The verify rule's probe has found an open port, but no sign that the app works.
    pub(in crate::safety) is_only_open: bool,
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

/// The result of probing a node's public endpoint. Of several results for one node, the first in this order counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    Answered,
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

impl Instance {
    /// The verdict for DNS. It is damped: a server that was under strain keeps that verdict for minutes.
    pub fn verdict(&self) -> Verdict {
        if self.member == State::Left {
            return Verdict::Left;
        }
        if self.in_maintenance() {
            return Verdict::Maintenance;
        }

        match self.fault {
            Some(Fault::Silent) => Verdict::Dead,
            Some(Fault::Unreachable) => Verdict::Unreachable,
            None if self.member == State::Dead || self.untried.is_some() => self.by_its_probe(),
            None => self.by_its_checks(),
        }
    }

    /// The verdict by the server's latest checks, without damping. Reports get it through `ServerStatus`.
    pub fn reported_verdict(&self) -> Verdict {
        let verdict = match (self.verdict(), self.report.latest) {
            (verdict, _) if !verdict.fails_some_requests() => verdict,
            (_, Some(Latest::Well)) => Verdict::Well,
            (_, Some(Latest::Recovered)) => Verdict::Recovered,
            (_, Some(Latest::OldCopy)) => Verdict::OldCopy,
            (_, Some(Latest::Failing)) => Verdict::Failing,
            (verdict, _) => verdict,
        };
        if self.report.lacks_text && verdict.rank() == Rank::Well { Verdict::Mismatch } else { verdict }
    }

    fn by_its_checks(&self) -> Verdict {
        match self.app {
            AppState::Up if self.forced => Verdict::Well,
            AppState::Down if self.forced => Verdict::ForcedDown,
            AppState::Up => self.report.finding.unwrap_or(Verdict::Well),
            AppState::Down => self.report.finding.unwrap_or(Verdict::Down),
            AppState::Unknown | AppState::Maint => Verdict::Pending,
        }
    }

    /// The verdict on a server that sends no check results. A probe counts only if the server is published, and has not
    /// said that it is down.
    fn by_its_probe(&self) -> Verdict {
        let failed = if self.member.is_running() { Verdict::Down } else { Verdict::Dead };
        if !self.is_published || !self.may_still_serve() {
            return failed;
        }

        match self.probe {
            Probe::Answered if self.is_only_open => Verdict::Down,
            Probe::Answered => Verdict::Unchecked,
            Probe::Pending => Verdict::Pending,
            Probe::Failed if self.has_just_vanished => Verdict::Pending,
            Probe::Failed => failed,
        }
    }

    pub fn addresses(&self) -> impl Iterator<Item = Address> {
        self.addrs.iter().map(|&addr| Address { addr, node: self.node.clone() })
    }

    /// Whether the set has any of its addresses.
    pub fn is_in(&self, set: &[Address]) -> bool {
        self.addrs.iter().any(|&addr| contains(set, addr))
    }

    /// The strain that the server announces. It is `None` if its node is not running.
    pub fn strain(&self) -> Option<Strain> {
        self.report.strain
    }

    /// Whether it is meant to be published although it fails some requests.
    pub fn is_overloaded(&self) -> bool {
        self.is_good() && self.verdict().fails_some_requests()
    }

    /// Whether it is well, and its last check has passed in about the usual time.
    pub fn is_sound(&self) -> bool {
        self.verdict().rank() == Rank::Well && !self.is_wavering()
    }

    /// Whether it counts as up, but its last check has failed or was slow.
    pub(super) fn is_wavering(&self) -> bool {
        self.is_good()
            && matches!(self.report.latest, Some(Latest::JustFailed | Latest::Failing | Latest::Busy))
    }

    /// Whether the server's node is suspected, or its last check has failed although it does not count as down yet.
    pub(in crate::safety) fn may_have_failed(&self) -> bool {
        self.member == State::Suspect || self.report.latest == Some(Latest::JustFailed)
    }

    /// Whether the server keeps its place during its turn, in the given way. It does not if another node has put it into
    /// maintenance.
    pub(in crate::safety) fn keeps_place(&self, place: KeptPlace) -> bool {
        self.place == Some(place) && self.withdrawn_by.is_none()
    }

    /// Whether it has no verdict yet, as during `grace`, and its last check has failed.
    pub fn fails_to_start(&self) -> bool {
        self.awaits_check() && !self.in_maintenance() && self.report.latest == Some(Latest::JustFailed)
    }

    /// Whether it counts as down, but its checks pass again.
    pub(in crate::safety) fn is_recovering(&self) -> bool {
        match self.verdict() {
            Verdict::Recovered | Verdict::Flapping => true,
            Verdict::Mismatch | Verdict::Failing | Verdict::Down => {
                self.report.latest == Some(Latest::Passing)
            }
            _ => false,
        }
    }

    /// Whether the operator has taken it out, and nothing says that it has stopped serving.
    pub(super) fn may_serve_though_excluded(&self) -> bool {
        self.verdict().rank() == Rank::Excluded && self.report.latest != Some(Latest::Failing)
    }

    /// Whether it gives no reply, although its port is open as far as this node knows.
    pub(super) fn may_only_hang(&self) -> bool {
        let is_open = match self.app {
            AppState::Down => self.report.latest != Some(Latest::Closed),
            _ => self.is_kept_by_probe(),
        };
        self.verdict() == Verdict::Down && is_open
    }

    /// Whether the verify rule keeps it in DNS.
    pub(super) fn is_kept_by_probe(&self) -> bool {
        self.is_published && self.may_still_serve() && self.fault.is_none() && self.probe == Probe::Answered
    }

    /// Case `open-port`: a port that is merely open keeps a server in DNS. It neither counts for `min_up`, nor brings the
    /// server back.
    pub(super) fn serves_unchecked(&self) -> bool {
        self.may_still_serve() && self.probe == Probe::Answered && !self.is_only_open
    }

    /// Whether its node is alive or suspected, and the app is up and not in maintenance.
    pub fn is_up(&self) -> bool {
        self.member.is_running() && self.effective() == AppState::Up
    }

    /// Whether the app is neither down nor in maintenance, as far as its node has said.
    pub fn may_be_up(&self) -> bool {
        matches!(self.effective(), AppState::Up | AppState::Unknown)
    }

    /// Whether it is up, and other nodes have found no fault.
    pub fn is_good(&self) -> bool {
        self.is_up() && self.fault.is_none()
    }

    /// Whether the visitors of `other` can use this instance. Many have no IPv6.
    pub fn can_replace(&self, other: &Self) -> bool {
        self.addrs.iter().any(IpAddr::is_ipv4) || !other.addrs.iter().any(IpAddr::is_ipv4)
    }

    /// Whether the verify rule has taken its old address out of `addrs`.
    pub fn has_moved(&self) -> bool {
        self.old_address.as_ref().is_some_and(|old| !self.addrs.contains(old))
    }

    /// Whether the server has announced that it has lost its address. Someone else may have that address by now.
    pub(super) fn has_lost_address(&self) -> bool {
        self.report.finding == Some(Verdict::Unreachable)
    }

    /// Whether the server's stage as a primary or standby forbids it to get visitors. See [`Stage::bar`].
    pub fn is_barred(&self) -> bool {
        self.stage.bar().is_some()
    }

    pub fn is_silent(&self) -> bool {
        self.fault == Some(Fault::Silent)
    }

    /// Whether an operator set maintenance, on its own node or on another one.
    pub fn in_maintenance(&self) -> bool {
        self.app == AppState::Maint || self.withdrawn_by.is_some()
    }

    /// Whether the server has not left and is not in maintenance. It may still be down.
    pub fn is_in_service(&self) -> bool {
        self.member != State::Left && !self.in_maintenance()
    }

    /// Whether the server's configuration no longer has the app.
    pub fn has_dropped(&self) -> bool {
        self.untried == Some(Untried::Dropped)
    }

    /// Whether the server's node is running, but has no check result yet.
    pub fn awaits_check(&self) -> bool {
        self.member.is_running() && self.app == AppState::Unknown && self.untried.is_none()
    }

    /// Returns the state, with maintenance taking precedence over the node's own tag.
    pub fn effective(&self) -> AppState {
        if self.in_maintenance() { AppState::Maint } else { self.app }
    }

    /// Whether only a probe can tell if it serves: its node failed or cannot start a check, while the app was neither
    /// down nor in maintenance.
    pub fn may_still_serve(&self) -> bool {
        (self.member == State::Dead || (self.member.is_running() && self.untried.is_some()))
            && self.may_be_up()
    }
}

/// Servers as they announce themselves, without any evidence.
impl Instance {
    /// The instances of `app` among `members`, sorted by node. Members without an `a.APP` tag have none.
    pub fn all<'a>(app: &str, members: impl Iterator<Item = &'a Member>) -> Vec<Self> {
        Self::all_with(app, members, &|_| None)
    }

    /// Like [`Instance::all`], but `untagged` may supply one for a member without the tag.
    pub(super) fn all_with<'a>(
        app: &str,
        members: impl Iterator<Item = &'a Member>,
        untagged: &dyn Fn(&Member) -> Option<Self>,
    ) -> Vec<Self> {
        let mut found = Vec::with_capacity(members.size_hint().0);
        let mut withdrawn = Vec::new();
        for member in members {
            if let Some(instance) = Self::announced(app, member).or_else(|| untagged(member)) {
                found.push(instance);
            }
            if member.state.is_running() {
                withdrawn.extend(view::withdrawn_by(app, member));
            }
        }
        found.sort_by(|a, b| a.node.cmp(&b.node));
        // The sort is stable, so the first member that withdraws a node is the one reported.
        withdrawn.sort_by_key(|(node, _)| *node);

        let with_maintenance = |instance: Self| {
            let at = withdrawn.partition_point(|(node, _)| **node < *instance.node);
            let by = withdrawn.get(at).filter(|(node, _)| **node == *instance.node);
            Self { withdrawn_by: by.map(|(_, by)| (*by).into()), ..instance }
        };
        found.into_iter().map(with_maintenance).collect()
    }

    /// `member`'s instance of `app`, if its tags show one or have not arrived.
    pub fn announced(app: &str, member: &Member) -> Option<Self> {
        let tags = member.tags();
        let word = match tags.get(Name::App(app)) {
            Some(word) => word,
            None if member.knowledge() == Knowledge::Partial => AppState::Unknown.as_str(),
            None => return None,
        };
        // A state from a later version counts as unknown, so it neither adds nor removes an address.
        let (state, forced) = view::parse_state(word).unwrap_or((AppState::Unknown, word.ends_with('!')));
        // Case `stale-tags`: a running member that is known only from the state file has no result yet.
        let is_stale = member.state.is_running() && !member.heard;

        let addrs = view::app_addresses(member, app);
        let gossip = member.addr.ip().to_canonical();
        // A failed server with several addresses now sends from a new one, so it may have lost its gossip address. That one
        // is probed by itself, because an answer at the others says nothing about it.
        let has_moved = member.state == State::Dead
            && addrs.len() > 1
            && view::new_address(member).is_some()
            && addrs.contains(&gossip);

        let position = Position::read(member, app);
        // Version 0.8 announces no position, only the tag `w.w.APP`.
        let is_unproven = position == Position::default() && tags.has(Name::Writable(app));

        Some(Self {
            stage: if is_unproven { Stage::Unproven } else { position.stage },
            copied_at: position.copied_at.try_into().unwrap_or(u32::MAX),
            forced,
            has_turn: tags.has(Name::Until),
            place: KeptPlace::read(member, app),
            untried: if word == view::UNTRIED && member.heard { Some(Untried::NoResources) } else { None },
            last_failure: tags.get(Name::LastFailure(app)).and_then(|number| number.parse().ok()),
            old_address: if has_moved { Some(Box::new(gossip)) } else { None },
            report: SelfReport::read(member, app),
            ..Self::plain(member, if is_stale { AppState::Unknown } else { state }, addrs)
        })
    }

    /// The instance of a member that has no tags for the app, but is still published at `addrs`.
    pub(super) fn dropped_by(member: &Member, addrs: Vec<IpAddr>) -> Self {
        Self { untried: Some(Untried::Dropped), ..Self::plain(member, AppState::Unknown, addrs) }
    }

    /// An instance with this state and these addresses, and with neither further tags nor evidence.
    pub(crate) fn plain(member: &Member, app: AppState, addrs: Vec<IpAddr>) -> Self {
        Self {
            node: member.name.clone(),
            member: member.state,
            app,
            forced: false,
            untried: None,
            withdrawn_by: None,
            has_turn: false,
            place: None,
            is_only_writer: false,
            since: member.since,
            absences: member.absences,
            last_failure: None,
            addrs,
            old_address: None,
            report: SelfReport::default(),
            stage: Stage::Ready,
            copied_at: 0,
            fault: None,
            is_behind: false,
            is_published: false,
            has_just_vanished: false,
            probe: Probe::Failed,
            is_only_open: false,
        }
    }
}

impl Probe {
    pub fn of(last: Option<LastProbe>) -> Self {
        last.map_or(Self::Pending, |last| if last.answered { Self::Answered } else { Self::Failed })
    }
}
