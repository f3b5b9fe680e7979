//! Adds overrides to the agent, applies them to this node's apps, and ends them when they expire. The commands `app` and
//! `maint` share these methods.

use core::time::Duration;

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::claim::Claim;
use crate::agent::operator::overrides::Override;
use crate::check::AppState;
use crate::limits::OVERRIDES_MAX;
use crate::text::typed;
use crate::time::Instant;

impl Agent {
    /// Builds an override for all apps of this node, which lasts for `time` and names the operator `by`. The caller
    /// sets a narrower scope.
    pub(super) fn new_override(
        &self,
        now: Instant,
        state: AppState,
        time: Option<Duration>,
        by: &str,
    ) -> Override {
        let until = time.map(|time| (now + time, time));
        let at = self.wall.unix_secs(now);
        let (by, reason) = (by.into(), "".into());
        Override { node: None, app: None, state, until, at, by, reason, turn: None }
    }

    /// Adds the overrides, and replaces the *claim*, by which this node announces that it wants a turn. If the list has
    /// no room for all of them, it fails and changes nothing.
    pub(super) fn set_overrides(&mut self, entries: &[Override], claim: Option<Claim>) -> Result<()> {
        let mut overrides = self.operator.overrides.clone();
        overrides.claim = claim;
        for entry in entries {
            let has_room = overrides.insert(entry.clone());
            if !has_room {
                return Err(format!(
                    "{OVERRIDES_MAX} overrides (`maint`, `app`) are already set; end one first"
                ));
            }
        }
        self.operator.overrides = overrides;
        Ok(())
    }

    /// Applies the overrides to this node's apps. The next pass updates the tags.
    pub(crate) fn apply_overrides(&mut self, now: Instant) {
        for own in &mut self.apps {
            let found = self.operator.overrides.of_own(own.name());
            let until = found.and_then(|entry| entry.until).map(|(at, _)| at);
            own.force(now, found.map(|entry| entry.state), until);
        }
        self.needs_pass = true;
        self.drain_checks(now);
    }

    /// Ends the overrides whose time is up. Three things that belong to a turn expire here too: the claim to it, the
    /// reservation of this server's place in DNS, and the lease that its `maint run` keeps renewing.
    pub(crate) fn expire_overrides(&mut self, now: Instant) {
        let overrides = &mut self.operator.overrides;
        if overrides.claim.as_ref().is_some_and(|claim| claim.until <= now) {
            overrides.claim = None;
            self.needs_pass = true;
        }
        if overrides.reservation.as_ref().is_some_and(|reservation| reservation.until <= now) {
            overrides.reservation = None;
            self.needs_pass = true;
        }
        self.expire_lease(now);
        let over = self.operator.overrides.expire(now);
        if over.is_empty() {
            return;
        }
        for entry in &over {
            self.emit(event_text::override_expired(now, entry, &self.identity.node));
        }
        self.apply_overrides(now);
    }

    /// Drops the overrides of apps that this node no longer serves, because they would linger without a purpose.
    pub(crate) fn drop_orphaned_overrides(&mut self, now: Instant) {
        let serves = |name: &str| self.apps.iter().any(|own| own.name() == name && own.checks.has_instance());
        // An orphan applies to this node, and names an app that the node does not serve.
        let is_orphan = |entry: &Override| entry.node.is_none() && !entry.app.as_deref().is_none_or(serves);
        for entry in self.operator.overrides.remove(&is_orphan) {
            self.emit(event_text::override_dropped(now, &entry, &self.identity.node));
        }
    }

    /// Checks that this node serves the app `name`.
    pub(super) fn check_own_instance(&self, name: &str) -> Result<()> {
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
}
