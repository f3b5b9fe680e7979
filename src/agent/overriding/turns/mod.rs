//! `maint on --wait`: rolling maintenance, in which the servers take turns. There is one turn for the whole cluster.
//!
//! The command line repeats its request until the answer is yes. When nothing is in the way (`obstacles.rs`), the node
//! claims the turn in its tags, and then exchanges its member list directly with each other server. So if two nodes claim
//! at once, at least one of them sees the other's claim. The node whose name sorts later then withdraws its claim, and the
//! other node waits for that (Lamport's one-bit algorithm).
//!
//! In the turn, each app gets a maintenance override. `end.rs` renews and ends it.

mod end;
mod obstacles;
mod out;

use core::time::Duration;

use super::Overriding;
use super::maintenance::MaintRequest;
use crate::agent::logging::event_text;
use crate::agent::overrides::turn::{
    Claim, RESERVATION_TIME, Reservation, StateBefore, Turn, TurnStage, Work,
};
use crate::agent::overrides::{Lease, Override};
use crate::agent::{CommandResult, OwnApp};
use crate::control::{LEASE_SECS, Lapse};
use crate::delivery::AppDecision;
use crate::membership::Member;
use crate::safety::ranking::tags::KeptPlace;
use crate::tags::Name;
use crate::text::duration;
use crate::time::Instant;

pub use obstacles::may_relieve;

/// How long a claim lasts unless the command line repeats its request, so that it ends soon after Control-C.
const CLAIM_TIME: Duration = Duration::from_secs(5);
/// The longest time for which a server that is failed, down or in maintenance keeps the others from their turns.
const OUT_MAX: Duration = Duration::from_hours(24);
/// What the operator is told while the claim is passed to the other servers.
const ASKING: &str = "asking the other servers";

/// The fields of `Request::TakeTurn`.
pub struct TurnRequest<'a> {
    /// The maintenance that the turn is to begin.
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

/// The answer to a request for the turn, with its text for the operator.
pub enum TurnAnswer {
    NotYet(String),
    Begun(String),
}

impl TurnRequest<'_> {
    fn skips(&self, node: &str) -> bool {
        self.skip.iter().any(|name| name == node)
    }
}

impl Overriding<'_> {
    /// Answers one request for the turn: begins the turn, or says what this node is still waiting for.
    pub fn take_turn(&mut self, now: Instant, asked: &TurnRequest) -> CommandResult<TurnAnswer> {
        if asked.maint.scope.app.is_some() {
            self.check_scope(asked.maint.scope)?;
        }
        // Without a quorum, refuse the request. But if another server has the turn, keep the client waiting instead. In
        // a cluster of two, it is normal to have no quorum while the other server reboots.
        let is_taken = self.other_servers().any(|member| self.has_turn(now, member));
        if let Err(reason) = &self.facts.rules.may_act
            && reason.is_no_quorum()
            && !is_taken
        {
            return Err(reason.to_string());
        }
        Ok(match self.claim_turn(now, asked)? {
            Some(waiting) => TurnAnswer::NotYet(waiting),
            None => TurnAnswer::Begun(self.begin_turn(now, asked)?),
        })
    }

    /// Takes the next step towards the turn. Returns what the node is waiting for, or `None` if it has the turn.
    fn claim_turn(&mut self, now: Instant, asked: &TurnRequest) -> CommandResult<Option<String>> {
        // While something is in the way, withdraw any claim, so that it does not block the other servers.
        let obstacle = self.obstacle(now, asked);
        if obstacle.is_some() {
            self.effects.needs_pass |= self.overrides.claim.take().is_some();
            return Ok(obstacle);
        }
        let Some(claim) = self.overrides.claim.take() else {
            // The next pass announces the claim. Only then may the exchanges begin.
            self.set_overrides(&[], Some(Claim { until: now + CLAIM_TIME, ..Claim::default() }))?;
            self.effects.needs_pass = true;
            return Ok(Some(ASKING.into()));
        };

        // Exchange member lists with the running servers, one at a time, until all know of the claim.
        let others = || self.other_servers().filter(|member| member.state.is_running());
        let has_rival = others().any(claims);
        let uninformed = others().map(|member| member.addr).find(|addr| !claim.informed.contains(addr));
        // Start the next exchange unless one is under way.
        self.effects.inform = uninformed.filter(|_| claim.asking.is_none());
        let must_wait = has_rival || uninformed.is_some();
        let waiting = if must_wait { Some(claim.error.clone().unwrap_or(ASKING.into())) } else { None };
        self.overrides.claim = Some(Claim { until: now + CLAIM_TIME, ..claim });
        Ok(waiting)
    }

    /// This node's override for the turn of `app`, or of any app.
    fn turn_of(&self, app: Option<&str>) -> Option<&Override> {
        self.overrides.list().find(|entry| entry.is_turn_of(app))
    }

    /// The apps that this node serves, or only the named one.
    fn served(&self, name: Option<&str>) -> impl Iterator<Item = (&OwnApp, &AppDecision)> {
        let all = self.apps.iter().zip(&self.facts.decisions);
        all.filter(move |(own, app)| own.checks.has_instance() && name.is_none_or(|name| *app.name == *name))
    }

    fn other_servers(&self) -> impl Iterator<Item = &Member> {
        self.facts.servers().filter(|member| member.name != self.facts.identity.node)
    }

    /// Whether `member` has the turn. A server that does not come back from its reboot cannot announce that its turn is
    /// over, so for a failed member the announced end time decides.
    fn has_turn(&self, now: Instant, member: &Member) -> bool {
        let Some(until) = turn_ends(member) else { return false };
        member.state.is_running()
            || (until > self.facts.wall.unix_secs(now) && now.since(member.since) < OUT_MAX)
    }
}

/// When the member's turn ends, in seconds since 1970. `None` if it announces no turn.
pub fn turn_ends(member: &Member) -> Option<u64> {
    member.tags().get(Name::Until)?.parse().ok()
}

/// Whether the member announces a claim to the turn.
fn claims(member: &Member) -> bool {
    member.tags().has(Name::Claim)
}

impl Overriding<'_> {
    /// Begins the turn, and returns the reply. Each app gets its own override, so that it returns to DNS whether or not
    /// the others do. The server has the turn until the last override ends.
    pub fn begin_turn(&mut self, now: Instant, asked: &TurnRequest) -> CommandResult<String> {
        // Make one override for each app that the turn covers. A server without apps gets a single one, so that it has
        // the turn too.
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

        // If an app's earlier turn has failed, that override is not replaced. It stays until the new command succeeds.
        entries.retain(|entry| !self.turn_of(entry.app.as_deref()).is_some_and(Override::has_failed));
        // `None` withdraws the claim by which this node has asked for the turn.
        self.set_overrides(&entries, None)?;
        self.overrides.lease = asked.run.map(|run| Lease {
            run,
            app: asked.maint.scope.app.map(Into::into),
            until: now + Duration::from_secs(LEASE_SECS),
            // The command has not begun. If `maint run` dies now, the turn is simply cancelled.
            lapse: Lapse::Cancel,
        });

        self.reserve_places(now, asked);

        for entry in &entries {
            self.outbox.emit(event_text::maint_on(now, entry, &self.facts.identity.node));
        }
        self.apply_overrides(now);
        let time = duration(asked.maint.time);
        Ok(format!(
            "it is this server's turn for {time}, or until it is up after a reboot, or until `picored maint off`"
        ))
    }

    /// How the app is as its turn begins. `is_forced` is set by `--force`.
    ///
    /// If an earlier turn is unfinished, the app counts as down only if it was down before that turn. So if a failed
    /// release has broken the app, the turn that repairs it does not end until the app is up.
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

    /// Reserves this server's place in the apps whose only published server it is, so that the turn does not move them
    /// to another server.
    fn reserve_places(&mut self, now: Instant, asked: &TurnRequest) {
        // An unfinished turn may have taken the server out of DNS already. Its reserved apps stay reserved.
        let earlier = self.overrides.reservation.take().map(|reserved| reserved.apps).unwrap_or_default();
        let has_place = |(own, app): &(&OwnApp, &AppDecision)| {
            let is_published = app.has_jobs && app.overall.desires(&self.facts.identity.node);
            own.policy.has_primary() && (is_published || earlier.contains(&app.name))
        };
        let apps =
            self.served(asked.maint.scope.app).filter(has_place).map(|(_, app)| app.name.clone()).collect();

        // With `--quick` the server stays in DNS. Otherwise it leaves DNS, but serves until its command begins.
        let how = if asked.quick { KeptPlace::Stays } else { KeptPlace::Serves };
        self.overrides.reservation = Some(Reservation { apps, how, until: now + RESERVATION_TIME });
    }
}
