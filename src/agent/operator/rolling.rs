//! `maint on --wait`: rolling maintenance, in which the servers take turns.
//!
//! The command line repeats its request until the answer is yes. When nothing is in the way, the node *claims* the turn
//! in its tags, and then makes a push/pull with each other server. Of two nodes that claim at once, at least one therefore
//! sees the other. The later one by name gives way, and the earlier one waits until it has (Lamport's one-bit algorithm).

use core::net::SocketAddr;
use core::time::Duration;

use crate::agent::operator::maintenance::MaintRequest;
use crate::agent::overrides::{CLAIM_TAG, Override, Scope, Turn, UNTIL_TAG};
use crate::agent::{Agent, ClientId, OwnApp, event_text};
use crate::check::AppState;
use crate::control::text::duration;
use crate::control::{MAINT_SECS, NotYet, reply_line};
use crate::delivery::AppDecision;
use crate::membership::{State, Target, Tried, TryId};
use crate::safety::Reason;
use crate::time::Instant;
use crate::view::Instance;
use crate::wire::serf;

/// A claim ends if the command line has not repeated its request for this long, for example after Control-C.
const CLAIM_TIME: Duration = Duration::from_secs(5);
const ASKING: &str = "asking the other servers";

#[derive(Clone, Debug, Default)]
pub struct Claim {
    pub until: Instant,
    /// The servers that know of the claim.
    informed: Vec<SocketAddr>,
    /// The push/pull that is under way.
    asking: Option<(TryId, SocketAddr)>,
    /// Why the last one failed.
    error: Option<String>,
}

impl Claim {
    pub fn handle_result(&mut self, id: TryId, result: &Tried) {
        let (Tried::Join { error }, Some((_, addr))) = (result, self.asking.take_if(|it| it.0 == id)) else {
            return;
        };
        self.informed.extend(error.is_none().then_some(addr));
        self.error = error.as_ref().map(|error| format!("cannot ask {addr}: {error}"));
    }
}

impl Agent {
    pub(super) fn answer_turn(
        &mut self,
        now: Instant,
        client: ClientId,
        asked: &MaintRequest<'_>,
    ) -> Result<(), String> {
        self.check_scope(Scope { node: None, app: asked.app })?;
        // One of two servers has no quorum while the other reboots.
        let has_turn = |it: &Instance| self.turn_ends(it) > Some(self.wall.unix_secs(now));
        let is_taken = self.served(asked.app).any(|(_, app)| self.others(app).any(has_turn));
        if let Some(reason) = self.rules.may_act.as_ref().err().filter(|it| it.is_no_quorum() && !is_taken) {
            return Err(reason.to_string());
        }
        match self.claim_turn(now, asked.app)? {
            Some(waiting) => self.reply(client, reply_line(&NotYet { waiting })),
            None => {
                let message = self.begin_turn(now, asked)?;
                self.reply_when_stored(now, client, message);
            }
        }
        Ok(())
    }

    /// Takes the next step. Returns what the node is waiting for, or `None` if it has the turn.
    fn claim_turn(&mut self, now: Instant, app: Option<&str>) -> Result<Option<String>, String> {
        let obstacle = self.served(app).find_map(|(own, app)| self.obstacle(now, own, app));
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
        let others =
            || self.served(app).flat_map(|(_, app)| self.others(app)).filter(|it| it.member.is_running());
        let has_rival = others().any(|it| self.tag(it, CLAIM_TAG).is_some());
        let addr = |it: &Instance| Some(self.membership.member(&it.node)?.addr);
        let uninformed = others().filter_map(addr).find(|addr| !claim.informed.contains(addr));
        if let Some(addr) = uninformed.filter(|_| claim.asking.is_none()) {
            claim.asking = self.membership.join_once(now, &Target::Addr(addr)).map(|id| (id, addr));
        }
        let waiting =
            (has_rival || uninformed.is_some()).then(|| claim.error.clone().unwrap_or(ASKING.into()));
        self.operator.overrides.claim = Some(Claim { until: now + CLAIM_TIME, ..claim });
        Ok(waiting)
    }

    /// Why this node must not take `app` out now.
    fn obstacle(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Option<String> {
        // A server that does not come back from its reboot cannot announce that its time is over.
        let is_over = |it: &Instance| {
            it.member == State::Dead && self.turn_ends(it).is_some_and(|at| at < self.wall.unix_secs(now))
        };
        if let Some(it) = self.others(app).find(|it| it.in_maintenance() && !is_over(it)) {
            let failed = if it.member == State::Dead { ", and is not running" } else { "" };
            return Some(format!("{} is in maintenance for {}{failed}", it.node, app.name));
        }
        if let Err(reason) = &self.rules.may_act {
            return Some(reason.to_string());
        }
        let is_earlier = |it: &&Instance| it.node < self.identity.node && it.member.is_running();
        if let Some(it) = self.others(app).filter(is_earlier).find(|it| self.tag(it, CLAIM_TAG).is_some()) {
            return Some(format!("{} asks at the same time, and comes first", it.node));
        }
        let held = &app.overall.held;
        if let Some((_, reason)) = held.iter().find(|(_, reason)| matches!(reason, Reason::JustBack { .. })) {
            return Some(reason.to_string());
        }
        let others: Vec<Instance> = self.others(app).cloned().collect();
        let stays = |it: &&Instance| {
            it.is_good() && it.member == State::Alive && held.iter().all(|(held, _)| held.node != it.node)
        };
        let (good, needed) = (others.iter().filter(stays).count(), own.policy.min_up.of(&others));
        (good < needed).then(|| format!("{} is up on {good} other servers, and min_up is {needed}", app.name))
    }

    /// Each app gets its own override, so that one that stays down does not keep the others out.
    fn begin_turn(&mut self, now: Instant, asked: &MaintRequest<'_>) -> Result<String, String> {
        let time = asked.time.unwrap_or(Duration::from_secs(MAINT_SECS));
        let entry = self.new_override(now, AppState::Maint, Some(time), (asked.by, asked.reason));
        let of_app = |name: Box<str>| Override { app: Some(name), turn: Some(Turn::Taken), ..entry.clone() };
        let entries: Vec<Override> =
            self.served(asked.app).map(|(_, app)| of_app(app.name.clone())).collect();
        self.set_overrides(&entries, None)?;
        for entry in &entries {
            self.emit(event_text::maint_on(now, entry, &self.identity.node));
        }
        self.apply_overrides(now);
        let time = duration(time);
        Ok(format!(
            "it is this server's turn for {time}, or until it is up after a reboot, or until `picored maint off`"
        ))
    }

    /// Ends the turn of each app whose checks pass after the reboot.
    pub(crate) fn end_turns(&mut self, now: Instant) {
        let is_up =
            |name: &str| self.apps.iter().any(|own| *own.app.config().name == *name && own.app.is_healthy());
        let is_back = |it: &Override| it.turn == Some(Turn::Rebooted) && it.app.as_deref().is_some_and(is_up);
        for entry in self.operator.overrides.remove(is_back) {
            self.emit(event_text::turn_over(now, &entry, &self.identity.node, "it is up after the reboot"));
            self.apply_overrides(now);
        }
    }

    pub(super) fn cancel_turn(&mut self, now: Instant, client: ClientId, app: Option<&str>) {
        let is_meant =
            |it: &Override| it.turn.is_some() && app.is_none_or(|app| it.app.as_deref() == Some(app));
        for entry in self.operator.overrides.remove(is_meant) {
            self.emit(event_text::turn_over(now, &entry, &self.identity.node, "it was cancelled"));
        }
        self.apply_overrides(now);
        self.reply_when_stored(now, client, "cancelled".into());
    }

    /// The apps that this node serves, or only the named one.
    fn served(&self, name: Option<&str>) -> impl Iterator<Item = (&OwnApp, &AppDecision)> {
        let all = self.apps.iter().zip(&self.decisions);
        all.filter(move |(own, app)| own.app.has_instance() && name.is_none_or(|name| *app.name == *name))
    }

    fn others<'a>(&self, app: &'a AppDecision) -> impl Iterator<Item = &'a Instance> {
        app.instances.iter().filter(|it| it.node != self.identity.node && it.member != State::Left)
    }

    /// If the instance's node has the turn: until when, in seconds since 1970.
    pub(super) fn turn_ends(&self, instance: &Instance) -> Option<u64> {
        self.tag(instance, UNTIL_TAG)?.parse().ok()
    }

    fn tag(&self, instance: &Instance, key: &str) -> Option<&str> {
        serf::tag(&self.membership.member(&instance.node)?.meta, key)
    }
}
