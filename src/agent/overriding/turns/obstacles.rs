//! The reasons for which this server must wait for its turn in a rolling maintenance.
//!
//! The main rule is that only one server may be *out* at a time: failed, down or in maintenance. For example, if par1 has
//! not come back from its reboot, fra1 waits. It stops waiting after a day, or if the operator adds `--skip par1`.
//!
//! The others must also be able to serve without it. With `min_up: 2` and three servers of which one is overloaded, neither
//! healthy one gets a turn without `--force`.

use super::out::Out;
use super::{OUT_MAX, TurnRequest, claims, turn_ends};
use crate::agent::OwnApp;
use crate::agent::overrides::Override;
use crate::agent::overrides::turn::{StateBefore, TurnStage};
use crate::agent::overriding::Overriding;
use crate::check::AppState;
use crate::delivery::AppDecision;
use crate::delivery::inputs::turn_tag::{Stage, TurnTag};
use crate::membership::{Member, State};
use crate::safety::ranking::Instance;
use crate::safety::ranking::site::{can_do_without, relieves};
use crate::safety::ranking::tags::has_reported_strain;
use crate::safety::{MinUp, Reason, versions};
use crate::time::Instant;

impl Overriding<'_> {
    /// Why this node must not take the turn now, as a text for the operator.
    pub fn obstacle(&self, now: Instant, asked: &TurnRequest) -> Option<String> {
        if let Some(text) = self.other_command(asked.run) {
            return Some(text.into());
        }

        // Wait for another server that is out. One whose app merely has no check result yet does not count.
        let mut out = self.servers_out();
        out.retain(|(_, why)| *why != Out::Unknown);
        // If this server is out already, its turn costs no capacity, and its reboot may be the repair.
        let is_out = out.iter().any(|(member, _)| member.name == self.facts.identity.node);
        let mut others = out.iter().filter(|(member, _)| member.name != self.facts.identity.node);
        if let Some((member, why)) =
            others.find(|(member, why)| self.must_wait_for(now, asked, member, *why, is_out))
        {
            return Some(out_text(member, *why));
        }

        // Wait while this node may make no changes, or while another node that asks for the turn comes first.
        if let Err(reason) = &self.facts.rules.may_act {
            return Some(reason.to_string());
        }
        if let Some(rival) = self.earlier_claimant() {
            return Some(format!("{} asks at the same time, and comes first", rival.name));
        }
        // Wait until a server that has just returned is in DNS again.
        if !is_out && let Some(reason) = self.hold_after_return(asked) {
            return Some(reason.to_string());
        }

        // Wait while the other servers could not serve an app without this one.
        if asked.force {
            return None;
        }
        let needed = self.why_needed(asked.maint.scope.app)?;
        Some(if asked.run.is_some() {
            needed + "; --force runs the command while visitors come"
        } else {
            needed
        })
    }

    /// Whether to wait for another `member`, which is out for the reason `why`. `is_out` says whether this server is out too.
    fn must_wait_for(
        &self,
        now: Instant,
        asked: &TurnRequest,
        member: &Member,
        why: Out<'_>,
        is_out: bool,
    ) -> bool {
        let has_turn = self.has_turn(now, member);
        let is_working = has_turn && member.state.is_running() && !has_failed_turn(member);
        if asked.skips(&member.name) && !is_working {
            return false; // `--skip` does not apply to a server whose turn is still going on.
        }
        if matches!(why, Out::Down(app) if may_await_repair(member, app)) {
            return false; // It may be waiting for a later turn of the same release.
        }

        // Always wait for a server that has the turn. Wait for any other for a day, unless this server is out too.
        let is_recent = self.out_since(member).is_none_or(|since| now.since(since) < OUT_MAX);
        has_turn || (!is_out && is_recent)
    }

    /// A running server that claims the turn too, and whose name sorts before this node's.
    fn earlier_claimant(&self) -> Option<&Member> {
        self.other_servers().find(|member| {
            member.name < self.facts.identity.node && member.state.is_running() && claims(member)
        })
    }

    /// Why a server that has just returned is still held out of DNS, unless the request skips that server.
    fn hold_after_return(&self, asked: &TurnRequest) -> Option<&Reason> {
        for (address, reason) in self.facts.decisions.iter().flat_map(|app| &app.overall.held) {
            let has_returned = matches!(reason, Reason::JustBack { .. } | Reason::Flaps { .. });
            if has_returned && !asked.skips(&address.node) {
                return Some(reason);
            }
        }
        None
    }

    /// The reason to wait if another command has this server's turn. Two commands never share a turn. `run` identifies
    /// the `maint run` that asks, and is `None` for `maint on --wait`.
    fn other_command(&self, run: Option<u64>) -> Option<&'static str> {
        let overrides = &self.overrides;
        let is_in_use = |entry: &Override| entry.turn.is_some_and(|turn| turn.stage == TurnStage::Working);
        // A turn of `maint run` has a lease, which names that run. A turn without one was taken by hand.
        match &overrides.lease {
            Some(lease) if Some(lease.run) == run => None,
            Some(_) => Some("another command has this server's turn"),
            None if run.is_some() && overrides.list().any(is_in_use) => {
                Some("this server already has a turn; `picored maint off` on it ends that")
            }
            None => None,
        }
    }
}

/// Whether the member's app is down for a reason that its own turn may fix: an old copy, or strain.
fn may_await_repair(member: &Member, app: &str) -> bool {
    versions::is_kept_out(member, app) || has_reported_strain(member, app)
}

/// Whether the member announces that the command of its turn has failed.
fn has_failed_turn(member: &Member) -> bool {
    TurnTag::of(member).is_some_and(|tag| tag.stage == Stage::Failed)
}

/// Names the server that is in the way, and what the operator can do.
fn out_text(member: &Member, why: Out<'_>) -> String {
    let (node, has_failed) = (&member.name, member.state == State::Dead);
    let what = match why {
        Out::Maintenance(app) => format!("is in maintenance for {app}"),
        Out::Turn => "has the turn".into(),
        Out::Down(app) => format!("does not serve {app}"),
        Out::Failed | Out::Unknown => "has failed".into(),
    };
    let failed = if has_failed && why != Out::Failed { ", and is not running" } else { "" };
    // The advice. Two cases have a sentence of their own: a turn that has failed, and one that is still going on.
    let way_out = match why {
        _ if has_failed => format!("start it, run `picored forget {node}` if it is gone for good"),
        _ if has_failed_turn(member) => {
            return format!("{node} has failed its turn; repeat that command, or add --skip {node}");
        }
        _ if turn_ends(member).is_some() => return format!("{node} {what}"),
        Out::Down(_) => "repair it".into(),
        _ => "end that with `picored maint off`".into(),
    };
    format!("{node} {what}{failed}; {way_out}, or add --skip {node}. After a day it is no longer waited for")
}

impl Overriding<'_> {
    /// Why `app`, or any app if that is `None`, cannot do without this server. An app whose command has failed here, or
    /// that was down before its turn, does not need it.
    pub fn why_needed(&self, app: Option<&str>) -> Option<String> {
        let published = self.published_apps();
        // This server matters only for the apps that it could serve, and that some handler publishes.
        let could_serve = |own: &OwnApp| {
            let is_unfit = self
                .turn_of(Some(own.name()))
                .is_some_and(|entry| entry.has_failed() || entry.was(StateBefore::Down));
            own.can_serve() && published.contains(&own.name()) && !is_unfit
        };
        self.served(app)
            .filter(|(own, _)| could_serve(own))
            .find_map(|(own, app)| self.too_few_others(own, app))
    }

    /// The reason to wait if the other servers could not serve the app without this one.
    fn too_few_others(&self, own: &OwnApp, app: &AppDecision) -> Option<String> {
        if own.policy.min_up == MinUp::Count(0) {
            return None;
        }
        let local = app.instance(&self.facts.identity.node)?;
        let others: Vec<Instance> =
            app.instances.iter().filter(|other| other.node != local.node).cloned().collect();

        let was_strained =
            self.turn_of(Some(&app.name)).is_some_and(|entry| entry.was(StateBefore::Strained));
        // Another server counts if it can take more visitors and is not held out of DNS. If this server is under strain,
        // another under strain will do, because the command may be the repair.
        let counts = |other: &Instance| {
            relieves(other, was_strained || own.strain().is_some())
                && app.overall.held.iter().all(|(held, _)| held.node != other.node)
        };
        if can_do_without(local, &others, &own.policy, &counts) {
            return None;
        }

        // Either too few others count, or none of them has an IPv4 address although this server has one.
        let good = others.iter().filter(|other| counts(other)).count();
        let needed = own.policy.min_up.of(&others);
        Some(if good < needed {
            format!("{} is up on {good} other servers, and min_up is {needed}", app.name)
        } else {
            format!("{} is up on no other server with an IPv4 address", app.name)
        })
    }
}

/// Whether it is worth waiting for `other` to take the visitors of this server's instance, `local`. It is if those
/// visitors can use its addresses, and it can take them now or will probably be able to soon.
pub fn may_relieve(own: &OwnApp, local: Option<&Instance>, other: &Instance) -> bool {
    // A running server that is neither down nor overloaded is at worst in maintenance, starting, or waiting to be
    // published.
    let will_be_back = other.member.is_running() && other.app != AppState::Down && !other.is_overloaded();
    local.is_some_and(|local| local.node != other.node && other.can_replace(local))
        && (will_be_back || relieves(other, own.strain().is_some()))
}
