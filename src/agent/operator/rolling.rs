//! `maint on --wait`: rolling maintenance, in which the servers take turns. There is one turn for the whole cluster.
//!
//! The command line repeats its request until the answer is yes. When nothing is in the way, the node *claims* the turn
//! in its tags, and then makes a push/pull with each other server. Of two nodes that claim at once, at least one therefore
//! sees the other. The later one by name gives way, and the earlier one waits until it has (Lamport's one-bit algorithm).
//!
//! An *obstacle* is anything that makes the node wait: another server is *out* (failed, down or in maintenance), or too few
//! others could serve an app. During the turn, each app has a maintenance override. `maint run` also holds a *lease*, which
//! it keeps renewing, so that the daemon notices if that process dies.

use core::time::Duration;

use super::turn_state::{RESERVATION_TIME, Reservation, StateBefore, Turn, TurnStage, Work};
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::claim::Claim;
use crate::agent::operator::maintenance::MaintRequest;
use crate::agent::operator::out::Out;
use crate::agent::operator::overrides::{Lease, Override};
use crate::agent::{Agent, ClientId, OwnApp};
use crate::check::AppState;
use crate::control::{LEASE_SECS, Lapse, NotYet, reply_line};
use crate::delivery::AppDecision;
use crate::delivery::inputs::turn_tag::{Stage, TurnTag};
use crate::membership::{Member, State, Target};
use crate::safety::ranking::Instance;
use crate::safety::ranking::site::{can_do_without, relieves};
use crate::safety::ranking::tags::{KeptPlace, has_reported_strain};
use crate::safety::{MinUp, Reason, copies};
use crate::tags::Name;
use crate::text::duration;
use crate::time::Instant;

/// How long a claim lasts unless the command line repeats its request, so that it ends soon after Control-C.
const CLAIM_TIME: Duration = Duration::from_secs(5);
/// The longest time for which a server that is out keeps the others from their turns.
const OUT_MAX: Duration = Duration::from_secs(24 * 3_600);
const ASKING: &str = "asking the other servers";

/// The fields of `Request::TakeTurn`.
pub struct TurnRequest<'a> {
    pub maint: MaintRequest<'a>,
    /// Identifies the `maint run` that asks. `None` for `maint on --wait`.
    pub run: Option<u64>,
    /// The servers that may be out without delaying the turn.
    pub skip: &'a [String],
    /// Set to take the turn even if too few other servers remain.
    pub force: bool,
    /// Set if the command changes the site.
    pub release: bool,
    /// Set by `--quick`: an app's only published server stays in DNS.
    pub quick: bool,
}

impl TurnRequest<'_> {
    fn skips(&self, node: &str) -> bool {
        self.skip.iter().any(|name| name == node)
    }
}

impl Agent {
    pub(super) fn answer_turn(&mut self, now: Instant, client: ClientId, asked: &TurnRequest) -> Result<()> {
        if asked.maint.scope.app.is_some() {
            self.check_scope(asked.maint.scope)?;
        }
        // One of two servers has no quorum while the other reboots.
        let is_taken = self.other_servers().any(|it| self.has_turn(now, it));
        if let Err(reason) = &self.rules.may_act
            && reason.is_no_quorum()
            && !is_taken
        {
            return Err(reason.to_string());
        }
        match self.claim_turn(now, asked)? {
            Some(waiting) => self.reply(client, reply_line(&NotYet { waiting })),
            None => {
                let message = self.begin_turn(now, asked)?;
                self.reply_when_stored(now, client, message);
            }
        }
        Ok(())
    }

    /// Takes the next step towards the turn. Returns what the node is waiting for, or `None` if it has the turn.
    fn claim_turn(&mut self, now: Instant, asked: &TurnRequest) -> Result<Option<String>> {
        let obstacle = self.obstacle(now, asked);
        if obstacle.is_some() {
            self.dirty |= self.operator.overrides.claim.take().is_some();
            return Ok(obstacle);
        }
        let Some(mut claim) = self.operator.overrides.claim.take() else {
            // The next pass announces the claim. Only then may a push/pull begin.
            self.set_overrides(&[], Some(Claim { until: now + CLAIM_TIME, ..Claim::default() }))?;
            self.dirty = true;
            return Ok(Some(ASKING.into()));
        };
        let others = || self.other_servers().filter(|it| it.state.is_running());
        let has_rival = others().any(claims);
        let uninformed = others().map(|it| it.addr).find(|addr| !claim.informed.contains(addr));
        if let (Some(addr), None) = (uninformed, claim.asking) {
            claim.asking = self.membership.join_once(now, &Target::Addr(addr)).map(|id| (id, addr));
        }
        let must_wait = has_rival || uninformed.is_some();
        let waiting = if must_wait { Some(claim.error.clone().unwrap_or(ASKING.into())) } else { None };
        self.operator.overrides.claim = Some(Claim { until: now + CLAIM_TIME, ..claim });
        Ok(waiting)
    }

    /// Why this node must not take the turn now.
    fn obstacle(&self, now: Instant, asked: &TurnRequest) -> Option<String> {
        if let Some(text) = self.other_command(asked.run) {
            return Some(text.into());
        }

        let mut out = self.servers_out();
        out.retain(|(_, why)| *why != Out::Unknown);
        // If this server is out already, its turn costs no capacity, and its reboot may be the repair.
        let is_out = out.iter().any(|(member, _)| member.name == self.identity.node);
        // `--skip` does not apply to a server whose turn is still going on.
        out.retain(|(member, _)| {
            !asked.skips(&member.name)
                || (member.state.is_running() && self.has_turn(now, member) && !has_failed_turn(member))
        });
        // An old copy or a strained server may be waiting for a later turn of the same release.
        out.retain(|(member, why)| !matches!(why, Out::Down(app) if may_await_repair(member, app)));
        let is_recent = |member| self.out_since(member).is_none_or(|since| now.since(since) < OUT_MAX);
        // A server with the turn always blocks. One that is merely out blocks for a day, and only if this one is not out
        // too.
        let blocks = |member| self.has_turn(now, member) || (!is_out && is_recent(member));
        if let Some((member, why)) = out.iter().find(|(it, _)| it.name != self.identity.node && blocks(it)) {
            return Some(out_text(member, *why));
        }
        if let Err(reason) = &self.rules.may_act {
            return Some(reason.to_string());
        }
        let is_earlier = |it: &&Member| it.name < self.identity.node && it.state.is_running();
        if let Some(it) = self.other_servers().filter(is_earlier).find(|it| claims(it)) {
            return Some(format!("{} asks at the same time, and comes first", it.name));
        }
        if !is_out && let Some(reason) = self.hold_after_return(asked) {
            return Some(reason.to_string());
        }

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

    /// Why a server that has just returned is still held out of DNS, unless the request skips that server.
    fn hold_after_return(&self, asked: &TurnRequest) -> Option<&Reason> {
        for (address, reason) in self.decisions.iter().flat_map(|app| &app.overall.held) {
            let has_returned = matches!(reason, Reason::JustBack { .. } | Reason::Flaps { .. });
            if has_returned && !asked.skips(&address.node) {
                return Some(reason);
            }
        }
        None
    }

    /// The reason to wait if another command has this server's turn. Two commands never share a turn.
    fn other_command(&self, run: Option<u64>) -> Option<&'static str> {
        let overrides = &self.operator.overrides;
        let is_in_use = |entry: &Override| entry.turn.is_some_and(|turn| turn.stage == TurnStage::Working);
        match &overrides.lease {
            Some(lease) if Some(lease.run) == run => None,
            Some(_) => Some("another command has this server's turn"),
            None if run.is_some() && overrides.list().any(is_in_use) => {
                Some("this server already has a turn; `picored maint off` on it ends that")
            }
            None => None,
        }
    }

    /// Why `app`, or any app if that is `None`, cannot do without this server. An app whose command has failed here, or
    /// that was down before its turn, does not need it.
    pub(super) fn why_needed(&self, app: Option<&str>) -> Option<String> {
        let published = self.published_apps();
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

    fn turn_of(&self, app: Option<&str>) -> Option<&Override> {
        self.operator.overrides.list().find(|entry| entry.is_turn_of(app))
    }

    /// The reason to wait if the other servers could not serve the app without this one.
    fn too_few_others(&self, own: &OwnApp, app: &AppDecision) -> Option<String> {
        if own.policy.min_up == MinUp::Count(0) {
            return None;
        }
        let local = app.instance(&self.identity.node)?;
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

        let good = others.iter().filter(|other| counts(other)).count();
        let needed = own.policy.min_up.of(&others);
        Some(if good < needed {
            format!("{} is up on {good} other servers, and min_up is {needed}", app.name)
        } else {
            format!("{} is up on no other server with an IPv4 address", app.name)
        })
    }

    /// How the app is as its turn begins. A turn that follows an unfinished one takes over whether the app was down, so
    /// that a repair must fix what the earlier turn has broken.
    fn before_turn(&self, own: &OwnApp, is_forced: bool) -> StateBefore {
        let was_down =
            self.turn_of(Some(own.name())).map_or(!own.can_serve(), |earlier| earlier.was(StateBefore::Down));
        if was_down {
            StateBefore::Down
        } else if is_forced && self.why_needed(Some(own.name())).is_some() {
            StateBefore::Needed
        } else if own.strain().is_some() {
            StateBefore::Strained
        } else {
            StateBefore::Well
        }
    }

    /// Begins the turn, and returns the reply. Each app gets its own override, so that it returns to DNS whether or not
    /// the others do. The server has the turn until the last override ends.
    fn begin_turn(&mut self, now: Instant, asked: &TurnRequest) -> Result<String> {
        let work = Work::new(asked.run.is_some(), asked.release);
        let turn = Turn { work, before: StateBefore::Well, stage: TurnStage::Working };
        let entry = Override { turn: Some(turn), ..self.new_maint(now, &asked.maint) };
        let of_app = |(own, app): (&OwnApp, &AppDecision)| Override {
            app: Some(app.name.clone()),
            turn: Some(Turn { before: self.before_turn(own, asked.force), ..turn }),
            ..entry.clone()
        };
        let mut entries: Vec<Override> = self.served(asked.maint.scope.app).map(of_app).collect();
        if entries.is_empty() {
            entries.push(entry);
        }

        // A failed turn keeps its override until the new command succeeds.
        entries.retain(|entry| !self.turn_of(entry.app.as_deref()).is_some_and(Override::has_failed));
        self.set_overrides(&entries, None)?;
        self.operator.overrides.lease = asked.run.map(|run| Lease {
            run,
            app: asked.maint.scope.app.map(Into::into),
            until: now + Duration::from_secs(LEASE_SECS),
            lapse: Lapse::Cancel,
        });

        self.reserve_places(now, asked);

        for entry in &entries {
            self.emit(event_text::maint_on(now, entry, &self.identity.node));
        }
        self.apply_overrides(now);
        let time = duration(asked.maint.time);
        Ok(format!(
            "it is this server's turn for {time}, or until it is up after a reboot, or until `picored maint off`"
        ))
    }

    /// Reserves this server's place in the apps whose only published server it is, so that the turn does not move them
    /// to another server.
    fn reserve_places(&mut self, now: Instant, asked: &TurnRequest) {
        let earlier =
            self.operator.overrides.reservation.take().map(|reserved| reserved.apps).unwrap_or_default();
        let has_place = |(own, app): &(&OwnApp, &AppDecision)| {
            let is_published = app.has_jobs && app.overall.desires(&self.identity.node);
            own.policy.has_primary() && (is_published || earlier.contains(&app.name))
        };
        let apps =
            self.served(asked.maint.scope.app).filter(has_place).map(|(_, app)| app.name.clone()).collect();

        let how = if asked.quick { KeptPlace::Stays } else { KeptPlace::Serves };
        self.operator.overrides.reservation = Some(Reservation { apps, how, until: now + RESERVATION_TIME });
    }

    /// The apps that this node serves, or only the named one.
    fn served(&self, name: Option<&str>) -> impl Iterator<Item = (&OwnApp, &AppDecision)> {
        let all = self.apps.iter().zip(&self.decisions);
        all.filter(move |(own, app)| own.app.has_instance() && name.is_none_or(|name| *app.name == *name))
    }

    fn other_servers(&self) -> impl Iterator<Item = &Member> {
        self.servers().filter(|it| it.name != self.identity.node)
    }

    /// Whether `member` has the turn. A server that does not come back from its reboot cannot announce that its turn is
    /// over, so for a failed member the announced end time decides.
    fn has_turn(&self, now: Instant, member: &Member) -> bool {
        let Some(until) = turn_ends(member) else { return false };
        member.state.is_running() || (until > self.wall.unix_secs(now) && now.since(member.since) < OUT_MAX)
    }
}

/// When the member's turn ends, in seconds since 1970. `None` if it announces no turn.
pub(super) fn turn_ends(member: &Member) -> Option<u64> {
    member.tags().get(Name::Until)?.parse().ok()
}

/// Whether the member's app is down for a reason that its own turn may fix: an old copy, or strain.
fn may_await_repair(member: &Member, app: &str) -> bool {
    copies::is_kept_out(member, app) || has_reported_strain(member, app)
}

/// Whether it is worth waiting for `other` to take the visitors of this server, `local`.
pub(super) fn may_relieve(own: &OwnApp, local: Option<&Instance>, other: &Instance) -> bool {
    let will_be_back = other.member.is_running() && other.app != AppState::Down && !other.is_overloaded();
    local.is_some_and(|local| local.node != other.node && other.can_replace(local))
        && (will_be_back || relieves(other, own.strain().is_some()))
}

fn has_failed_turn(member: &Member) -> bool {
    TurnTag::of(member).is_some_and(|tag| tag.stage == Stage::Failed)
}

fn claims(member: &Member) -> bool {
    member.tags().has(Name::Claim)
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
