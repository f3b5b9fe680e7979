//! The commands that override this node's apps, `app` and `maint`, and the turns of a rolling maintenance, which are made of
//! such overrides. This file adds the overrides, applies them, and ends them when they expire.

pub mod maintenance;
pub mod turns;

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::logging::{Outbox, event_text};
use super::overrides::turn::Claim;
use super::overrides::{Override, Overrides};
use super::{CommandResult, Facts, OwnApp};
use crate::check::AppState;
use crate::control::ForceTo;
use crate::limits::OVERRIDES_MAX;
use crate::text::{duration, typed};
use crate::time::Instant;

/// The overrides at work: their state and the apps that they force, with what they may read.
pub struct Overriding<'a> {
    pub overrides: &'a mut Overrides,
    pub out_since: &'a mut OutSince,
    pub apps: &'a mut [OwnApp],
    pub facts: &'a Facts,
    pub outbox: &'a mut Outbox,
    pub effects: OverrideEffects,
}

/// What the agent has to do after a change of the overrides.
#[derive(Default)]
pub struct OverrideEffects {
    pub needs_pass: bool,
    pub needs_saving: bool,
    /// The next server to tell about this node's claim to the turn.
    pub inform: Option<SocketAddr>,
}

/// Since when each server has been out without a break, sorted by name.
pub type OutSince = Vec<(Rc<str>, Instant)>;

impl Overriding<'_> {
    /// Builds an override for all apps of this node, which lasts for `time` and names the operator `by`. The caller
    /// sets a narrower scope.
    pub fn new_override(&self, now: Instant, state: AppState, time: Option<Duration>, by: &str) -> Override {
        let until = time.map(|time| (now + time, time));
        let at = self.facts.wall.unix_secs(now);
        let (by, reason) = (by.into(), "".into());
        Override { node: None, app: None, state, until, at, by, reason, turn: None }
    }

    /// Adds the overrides, and replaces the claim. If the list has no room for all of them, it fails and changes nothing.
    pub fn set_overrides(&mut self, entries: &[Override], claim: Option<Claim>) -> CommandResult<()> {
        let mut overrides = self.overrides.clone();
        overrides.claim = claim;
        for entry in entries {
            let has_room = overrides.insert(entry.clone());
            if !has_room {
                return Err(format!(
                    "{OVERRIDES_MAX} overrides (`maint`, `app`) are already set; end one first"
                ));
            }
        }
        *self.overrides = overrides;
        Ok(())
    }

    /// Applies the overrides to this node's apps. The next pass updates the tags.
    pub fn apply_overrides(&mut self, now: Instant) {
        for own in self.apps.iter_mut() {
            let found = self.overrides.of_own(own.name());
            let until = found.and_then(|entry| entry.until).map(|(at, _)| at);
            own.force(now, found.map(|entry| entry.state), until);
        }
        self.effects.needs_pass = true;
    }

    /// Ends the overrides whose time is up. Three things that belong to a turn expire here too: the claim to it, the
    /// reservation of this server's place in DNS, and the lease that its `maint run` keeps renewing.
    pub fn expire_overrides(&mut self, now: Instant) {
        let overrides = &mut *self.overrides;
        if overrides.claim.as_ref().is_some_and(|claim| claim.until <= now) {
            overrides.claim = None;
            self.effects.needs_pass = true;
        }
        if overrides.reservation.as_ref().is_some_and(|reservation| reservation.until <= now) {
            overrides.reservation = None;
            self.effects.needs_pass = true;
        }
        self.expire_lease(now);
        let over = self.overrides.expire(now);
        if over.is_empty() {
            return;
        }
        for entry in &over {
            self.outbox.emit(event_text::override_expired(now, entry, &self.facts.identity.node));
        }
        self.apply_overrides(now);
    }

    /// Drops the overrides of apps that this node no longer serves, because they would linger without a purpose.
    pub fn drop_orphaned_overrides(&mut self, now: Instant) {
        let serves = |name: &str| self.apps.iter().any(|own| own.name() == name && own.checks.has_instance());
        // An orphan applies to this node, and names an app that the node does not serve.
        let is_orphan = |entry: &Override| entry.node.is_none() && !entry.app.as_deref().is_none_or(serves);
        for entry in self.overrides.remove(&is_orphan) {
            self.outbox.emit(event_text::override_dropped(now, &entry, &self.facts.identity.node));
        }
    }

    /// Checks that this node serves the app `name`.
    pub fn check_own_instance(&self, name: &str) -> CommandResult<()> {
        let Some(own) = self.apps.iter().find(|own| own.name() == name) else {
            let known: Vec<&str> = self.apps.iter().map(|own| own.name()).collect();
            let known = if known.is_empty() { "none".into() } else { known.join(", ") };
            return Err(format!("no app {} here; configured apps: {known}", typed(name)));
        };
        match own.checks.has_instance() {
            true => Ok(()),
            false => Err(format!(
                "this node does not serve {name} (it has no checks); run the command on a node that does"
            )),
        }
    }

    /// Forces the state of the local instance of the app `name`, or lets its checks decide again. `time` says for how
    /// long, and `by` names the operator. Returns the reply.
    pub fn force(
        &mut self,
        now: Instant,
        name: &str,
        to: ForceTo,
        time: Option<Duration>,
        by: &str,
    ) -> CommandResult<String> {
        let time = if to == ForceTo::Auto { None } else { time };
        if to != ForceTo::Auto {
            self.check_own_instance(name)?;
            let state = if to == ForceTo::Up { AppState::Up } else { AppState::Down };
            let entry = self.new_override(now, state, time, by);
            // `None` also withdraws this node's claim to a turn, if it has one.
            self.set_overrides(&[Override { app: Some(name.into()), ..entry }], None)?;
        } else {
            let was_forced = self.overrides.unforce(name);
            // If nothing was forced, the name may be wrong.
            if !was_forced {
                self.check_own_instance(name)?;
            }
        }
        self.outbox.emit(event_text::forced(now, name, to.as_str(), time, by));
        self.apply_overrides(now);

        let mut message = match (to, time) {
            (ForceTo::Auto, _) => format!("{name} follows its checks again"),
            (_, Some(time)) => format!("{name} is forced {} for {}", to.as_str(), duration(time)),
            (_, None) => format!("{name} is forced {} until `picored app {name} auto`", to.as_str()),
        };
        // A maintenance takes precedence over a forced state.
        let in_effect = self.overrides.of_own(name);
        if in_effect.is_some_and(|entry| entry.state == AppState::Maint) {
            message.push_str(" as soon as its maintenance is over (`picored maint off`)");
        }
        Ok(message)
    }
}
