//! Builds an app's instances from what the members announce in their tags. The result has nothing yet that this node has
//! found out by itself, such as the results of probes. `facts.rs` adds that.

use core::net::IpAddr;

use super::instance::{Addressing, Instance, Probe, Untried};
use super::position::{Position, Stage};
use super::tags::{KeptPlace, SelfReport};
use crate::check::AppState;
use crate::membership::{Knowledge, Member, State};
use crate::tags::Name;
use crate::view;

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
