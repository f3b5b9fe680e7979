//! One server of a site, as one pass sees it, and its verdict. It is read from the server's tags, and `facts.rs` adds this
//! node's evidence, such as the results of probes.
//!
//! A server is *up* if its node runs, it announces `up`, and it is not in maintenance. It is *good* if other nodes have also
//! found no [`Fault`]. It is *untried* if its node runs but supplies no check results. Like a failed one, it is then judged
//! by a probe of its public address.
//!
//! The *verify rule* makes those probes. `a.APP`, `p.APP`, `p` and `m.NODE` are names of tags.

use core::net::IpAddr;
use std::rc::Rc;

use super::position::{Position, Stage};
use super::tags::{KeptPlace, Latest, SelfReport};
use super::verdict::{Rank, Verdict};
use crate::check::attempt::Unexpected;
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
    /// The server's node came back less than `hold_up` ago. After a freeze, its state may be from before that.
    pub(in crate::safety) has_just_returned: bool,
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
    /// The outside rule: its observers cannot reach its public endpoint.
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
    /// down nor in maintenance. The same holds for a server that is in doubt, and is suspected, has just returned, or has no
    /// check result yet.
    pub fn may_still_serve(&self) -> bool {
        let is_unconfirmed = self.awaits_check() || self.member == State::Suspect || self.has_just_returned;
        let is_unchecked = self.untried.is_some() || (self.is_in_doubt && is_unconfirmed);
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

/// Gives one server its two verdicts, one for DNS and one for reports, and answers the questions that depend on them.
///
/// A running server's verdict is the one that it announces itself. If its picored has failed or cannot run its checks,
/// this node's probe decides instead. The two verdicts differ after an overload: when a slow server passes its checks
/// again, reports give it the verdict `Well` at once. For DNS it keeps the verdict `Slow` until its failures are
/// forgotten.
///
/// A server's `report` has what it says about itself: `finding` is its own verdict, and `latest` is what its most recent
/// checks show.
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
            // `untried`: its node runs, but supplies no check results.
            None if self.member == State::Dead || self.untried.is_some() => self.by_its_probe(),
            None => self.by_its_checks(),
        }
    }

    /// The verdict by the server's latest checks, without damping. Reports get it through `ServerStatus`.
    pub fn reported_verdict(&self) -> Verdict {
        // Only the verdicts `Strained`, `Slow` and `Flaky` are damped, so only they give way to the latest checks.
        let verdict = match (self.verdict(), self.report.latest) {
            (verdict, _) if !verdict.fails_some_requests() => verdict,
            (_, Some(Latest::Well)) => Verdict::Well,
            (_, Some(Latest::Recovered)) => Verdict::Recovered,
            (_, Some(Latest::OldCopy)) => Verdict::OldCopy,
            (_, Some(Latest::Failing)) => Verdict::Failing,
            (verdict, _) => verdict,
        };
        // A server can count as well although its answer is unexpected, if no server has a better one. Reports still
        // show it.
        if self.report.unexpected.is_some() && verdict.rank() == Rank::Well {
            Verdict::Mismatch
        } else {
            verdict
        }
    }

    /// The verdict that the server announces itself. `forced` means that the operator has set the state.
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
            // The port is open, but nothing shows that the app behind it works.
            Probe::Answered if self.is_only_open => Verdict::Down,
            Probe::Answered => Verdict::Unchecked,
            Probe::Pending => Verdict::Pending,
            // Its node failed less than `node_down_after` ago, and may be back before it is removed.
            Probe::Failed if self.has_just_vanished => Verdict::Pending,
            Probe::Failed => failed,
        }
    }

    /// Whether the server answers, though not as the checks expect.
    pub fn answers_unexpectedly(&self) -> bool {
        let verdict = self.reported_verdict();
        verdict == Verdict::Mismatch
            || (verdict == Verdict::Failing && self.report.latest == Some(Latest::Unexpected))
    }

    /// Whether it is good, or answers this node's probes although its picored does not check it.
    pub fn serves(&self) -> bool {
        self.is_good() || self.verdict() == Verdict::Unchecked
    }

    /// Whether it is meant to be published although it fails some requests.
    pub fn is_overloaded(&self) -> bool {
        self.is_good() && self.verdict().fails_some_requests()
    }

    /// Whether the server is *sound*: it has the best rank, has passed its last check, and is not busy.
    pub fn is_sound(&self) -> bool {
        self.verdict().rank() == Rank::Well && !self.is_wavering()
    }

    /// Whether it counts as up, but is busy or has failed its last check.
    pub(super) fn is_wavering(&self) -> bool {
        self.is_good()
            && matches!(self.report.latest, Some(Latest::JustFailed | Latest::Failing | Latest::Busy))
    }

    /// Whether the server's node is suspected, or its last check has failed although it does not count as down yet.
    pub(in crate::safety) fn may_have_failed(&self) -> bool {
        self.member == State::Suspect || self.report.latest == Some(Latest::JustFailed)
    }

    /// Whether it has no verdict yet, as in the first seconds after a start, and its last check has failed.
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
        // A server that announces `down` also says whether its port is closed. For any other, this node's probe must
        // show it.
        let is_open = match self.app {
            AppState::Down => self.report.latest != Some(Latest::Closed),
            _ => self.is_kept_by_probe(),
        };
        self.verdict() == Verdict::Down && is_open
    }

    /// Whether the server's `publish` has a host name.
    pub fn has_changing_address(&self) -> bool {
        self.addressing != Addressing::Fixed
    }

    /// Whether the server has announced that it has lost its address, or has yet to prove it. Someone else may have it.
    pub(super) fn has_lost_address(&self) -> bool {
        self.report.finding == Some(Verdict::Unreachable) || self.addressing == Addressing::Unproven
    }
}

/// Builds an app's instances from what the members announce in their tags. The result has nothing yet that this node has
/// found out by itself, such as the results of probes. `facts.rs` adds that.
impl Instance {
    /// The instances of `app` among `members`, sorted by node. Members without an `a.APP` tag have none.
    pub fn all<'a>(app: &str, members: impl Iterator<Item = &'a Member>) -> Vec<Self> {
        Self::all_with(app, members, &|_| None)
    }

    /// Like [`Instance::all`], but `untagged` may supply an instance for a member without the tag.
    pub(super) fn all_with<'a>(
        app: &str,
        members: impl Iterator<Item = &'a Member>,
        untagged: &dyn Fn(&Member) -> Option<Self>,
    ) -> Vec<Self> {
        let mut found = Vec::with_capacity(members.size_hint().0);
        // A running member can put another node into maintenance with a tag, which is called *withdrawing* it. This
        // list has the pairs of the withdrawn node and the member that withdraws it.
        let mut withdrawn = Vec::new();
        for member in members {
            if let Some(instance) = Self::announced(app, member).or_else(|| untagged(member)) {
                found.push(instance);
            }
            if member.state.is_running() {
                withdrawn.extend(view::withdrawn_by(app, member));
            }
        }
        // The member table is sorted already.
        if !found.is_sorted_by(|a, b| a.node <= b.node) {
            found.sort_by(|a, b| a.node.cmp(&b.node));
        }
        // The sort is stable, so the first member that withdraws a node is the one reported.
        withdrawn.sort_by_key(|(node, _)| *node);

        let with_maintenance = |instance: Self| {
            let at = withdrawn.partition_point(|(node, _)| **node < *instance.node);
            let by = withdrawn.get(at).filter(|(node, _)| **node == *instance.node);
            Self { withdrawn_by: by.map(|(_, by)| (*by).into()), ..instance }
        };
        found.into_iter().map(with_maintenance).collect()
    }

    /// The instance of `app` on `member`, if the member has the app's tag. A member whose tags have arrived only in
    /// part may have that tag too, so it gets an instance with an unknown state.
    pub fn announced(app: &str, member: &Member) -> Option<Self> {
        let tags = member.tags();
        let word = match tags.get(Name::App(app)) {
            Some(word) => word,
            None if member.knowledge() == Knowledge::Partial => AppState::Unknown.as_str(),
            None => return None,
        };
        // A state from a later version counts as unknown, so it neither adds nor removes an address. A final `!` says
        // that the operator has forced the state.
        let (state, forced) = view::parse_state(word).unwrap_or((AppState::Unknown, word.ends_with('!')));
        // Case `stale-tags`: a running member that is known only from the state file counts as having no check result
        // yet.
        let is_stale = member.state.is_running() && !member.heard;

        let addrs = view::app_addresses(member, app);
        // The *position* says which data a primary or standby has, and its `stage` what it may do now.
        let position = Position::read(member, app);

        Some(Self {
            stage: position.stage,
            copied_at: position.copied_at.try_into().unwrap_or(u32::MAX),
            forced,
            // This tag says until when the member has the turn.
            has_turn: tags.has(Name::Until),
            place: KeptPlace::read(member, app),
            // The word `untried` says that the node lacks the resources to start a check.
            untried: if word == view::UNTRIED && member.heard { Some(Untried::NoResources) } else { None },
            last_failure: tags.get(Name::LastFailure(app)).and_then(|number| number.parse().ok()),
            old_address: old_address(member, &addrs).map(Box::new),
            report: SelfReport::read(member, app),
            ..Self::plain(member, if is_stale { AppState::Unknown } else { state }, addrs)
        })
    }

    /// The instance of a member that has no tags for the app, but is still published at `addrs`.
    pub(super) fn dropped_by(member: &Member, addrs: Vec<IpAddr>) -> Self {
        Self { untried: Some(Untried::Dropped), ..Self::plain(member, AppState::Unknown, addrs) }
    }

    /// An instance with this state and these addresses, and in which all other fields have their defaults.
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
            addrs: addrs.into(),
            old_address: None,
            addressing: addressing(member),
            report: SelfReport::default(),
            stage: Stage::Ready,
            copied_at: 0,
            fault: None,
            is_behind: false,
            is_published: false,
            is_in_doubt: false,
            has_just_vanished: false,
            has_just_returned: false,
            probe: Probe::Failed,
            is_only_open: false,
        }
    }
}

/// The address that a failed server seems to have lost: its gossip address, if it now sends from a new one.
///
/// This matters only if the gossip address is one of several at which the app is published. It is then probed by
/// itself, because an answer at the other addresses says nothing about it.
fn old_address(member: &Member, addrs: &[IpAddr]) -> Option<IpAddr> {
    let gossip = member.addr.ip().to_canonical();
    let has_moved = member.state == State::Dead
        && addrs.len() > 1
        && view::new_address(member).is_some()
        && addrs.contains(&gossip);
    if has_moved { Some(gossip) } else { None }
}

fn addressing(member: &Member) -> Addressing {
    match (member.tags().has(Name::Host), member.tags().has(Name::Newcomer)) {
        (false, _) => Addressing::Fixed,
        (true, false) => Addressing::Proven,
        (true, true) => Addressing::Unproven,
    }
}
