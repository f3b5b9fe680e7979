//! The commands `maint` and `app`. Each change is stored before the client gets its reply.

use core::time::Duration;

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::claim::Claim;
use crate::agent::operator::overrides::{Override, Scope};
use crate::check::AppState;
use crate::control::{self, ForceTo};
use crate::limits::{NAME_MAX, OVERRIDES_MAX};
use crate::membership::{Member, Membership};
use crate::tags::Name;
use crate::text::{duration, typed, visible};
use crate::time::Instant;
use crate::view;

pub struct MaintRequest<'a> {
    pub scope: Scope<'a>,
    pub time: Duration,
    pub reason: &'a str,
    pub by: &'a str,
}

impl Agent {
    /// Applies the overrides to this node's apps. The next pass updates the tags.
    pub(crate) fn apply_overrides(&mut self, now: Instant) {
        for own in &mut self.apps {
            let found = self.operator.overrides.of_own(own.name());
            let until = found.and_then(|entry| entry.until).map(|(at, _)| at);
            own.app.force(now, found.map(|entry| entry.state), until);
        }
        self.dirty = true;
        self.drain_checks();
    }

    pub(crate) fn expire_overrides(&mut self, now: Instant) {
        let overrides = &mut self.operator.overrides;
        if overrides.claim.as_ref().is_some_and(|claim| claim.until <= now) {
            overrides.claim = None;
            self.dirty = true;
        }
        if overrides.reservation.as_ref().is_some_and(|reservation| reservation.until <= now) {
            overrides.reservation = None;
            self.dirty = true;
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
        let has = |name: &str| self.apps.iter().any(|own| own.name() == name && own.app.has_instance());
        let is_orphan = |entry: &Override| entry.node.is_none() && !entry.app.as_deref().is_none_or(has);
        for entry in self.operator.overrides.remove(&is_orphan) {
            self.emit(event_text::override_dropped(now, &entry, &self.identity.node));
        }
    }

    // Forced states.

    /// Forces the state of the local instance, or returns it to its checks.
    pub(super) fn force(
        &mut self,
        now: Instant,
        name: &str,
        to: ForceTo,
        time: Option<Duration>,
        by: &str,
    ) -> Result<String> {
        let time = if to == ForceTo::Auto { None } else { time };
        if to != ForceTo::Auto {
            self.check_own_instance(name)?;
            let state = if to == ForceTo::Up { AppState::Up } else { AppState::Down };
            let entry = self.new_override(now, state, time, by);
            self.set_overrides(&[Override { app: Some(name.into()), ..entry }], None)?;
            if to == ForceTo::Up {
                self.membership.reclaim_address();
            }
        } else {
            let was_forced = self.operator.overrides.unforce(name);
            if !was_forced {
                self.check_own_instance(name)?;
            }
        }
        self.emit(event_text::forced(now, name, to.as_str(), time, by));
        self.apply_overrides(now);
        let mut message = match (to, time) {
            (ForceTo::Auto, _) => format!("{name} follows its checks again"),
            (_, Some(time)) => format!("{name} is forced {} for {}", to.as_str(), duration(time)),
            (_, None) => format!("{name} is forced {} until `picored app {name} auto`", to.as_str()),
        };
        let own = self.operator.overrides.of_own(name);
        if own.is_some_and(|entry| entry.state == AppState::Maint) {
            message.push_str(" as soon as its maintenance is over (`picored maint off`)");
        }
        Ok(message)
    }

    // Maintenance.

    pub(super) fn begin_maint(&mut self, now: Instant, asked: &MaintRequest) -> Result<String> {
        let MaintRequest { scope, time, .. } = *asked;
        self.check_scope(scope)?;
        let entry = self.new_maint(now, asked);
        let entry = Override { node: scope.node.map(Into::into), app: scope.app.map(Into::into), ..entry };
        self.set_overrides(core::slice::from_ref(&entry), None)?;
        self.emit(event_text::maint_on(now, &entry, &self.identity.node));
        self.apply_overrides(now);
        let what = subject(scope);
        let options = options(scope);
        let mut message =
            format!("{what} in maintenance for {}, or until `picored maint off{options}`", duration(time));
        if scope.node.is_some() {
            message.push_str(". It applies only while this node is running and the others can reach it");
        }
        if let (Some(node), Some(app)) = (scope.node, scope.app)
            && let Some(member) = self.membership.member(node)
            && !member.tags().has(Name::App(app))
        {
            message.push_str(&format!(". But {node} has no app {app}: check the name"));
        }
        Ok(message)
    }

    /// Ends the maintenance in the request's scope. With `exact`, it ends only the override with exactly that scope,
    /// not all of the node's.
    pub(super) fn end_maint(&mut self, now: Instant, asked: &MaintRequest, exact: bool) -> Result<String> {
        let scope = asked.scope;
        let ended = self.operator.overrides.end_maint(scope, exact);
        if ended == 0 {
            let none = || format!("{} not in any maintenance that was set here", subject(scope));
            return Err(self.still_in_maint(scope).unwrap_or_else(none));
        }
        self.emit(event_text::maint_off(now, scope.node.unwrap_or(&self.identity.node), scope.app, asked.by));
        self.apply_overrides(now);
        Ok(match self.still_in_maint(scope) {
            Some(text) => format!("this maintenance has ended, but {text}"),
            None => format!("{} no longer in maintenance", subject(scope)),
        })
    }

    /// Describes another maintenance that still covers `scope`.
    fn still_in_maint(&self, scope: Scope<'_>) -> Option<String> {
        let node = scope.node.unwrap_or(&self.identity.node);
        let what = subject(scope);
        let mut overrides = self.operator.overrides.list().filter(|entry| entry.state == AppState::Maint);
        if scope.app.is_some()
            && overrides.any(|entry| entry.node.as_deref() == scope.node && entry.app.is_none())
        {
            let options = options(Scope { app: None, ..scope });
            return Some(format!(
                "{what} in maintenance with the whole node: `picored maint off{options}` ends that"
            ));
        }
        let announces_maint = |member: &&Member| {
            let is_maint = |value| matches!(view::parse_state(value), Some((AppState::Maint, _)));
            let mut apps = member.tags().each(Name::App);
            apps.any(|(app, value)| scope.app.is_none_or(|own| own == app) && is_maint(value))
        };
        if let Some(member) = scope.node.and_then(|node| self.membership.member(node)).filter(announces_maint)
        {
            return Some(format!("{what} in maintenance, set on that node: end it at {}", member.name));
        }
        // Skip this node's tags, which may not be updated yet.
        let is_match = |held: &&control::MaintElsewhere| {
            let is_its = |app: &str| view::lists_app(&held.apps, app);
            *held.held_by != *self.identity.node && scope.app.is_none_or(is_its)
        };
        let elsewhere = maint_elsewhere(&self.membership, node);
        let held = elsewhere.iter().find(is_match)?;
        let what = match &*held.apps {
            apps if scope.app.is_none() && apps != "*" => format!("{} at {node} is", visible(apps)),
            _ => what,
        };
        Some(format!("{what} in maintenance, set on {}: end it there", visible(&held.held_by)))
    }

    /// Checks that there is something to put into maintenance.
    pub(super) fn check_scope(&self, scope: Scope<'_>) -> Result<()> {
        match (scope.node, scope.app) {
            (None, Some(app)) => self.check_own_instance(app),
            (None, None) if !self.apps.iter().any(|own| own.app.has_instance()) => {
                Err("this node serves no app, so there is nothing to put into maintenance".into())
            }
            (Some(node), app) => self.check_other_node(node, app),
            (None, None) => Ok(()),
        }
    }

    /// Checks that `node` is a member and that the app name is valid in a tag.
    fn check_other_node(&self, node: &str, app: Option<&str>) -> Result<()> {
        if self.membership.member(node).is_none() {
            return Err(self.no_such_member(node));
        }
        let plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        match app {
            Some(app) if app.is_empty() || app.len() > NAME_MAX || !app.bytes().all(plain) => {
                Err(format!("{}: an app name may contain only letters, digits, - and _", typed(app)))
            }
            _ => Ok(()),
        }
    }

    /// Checks that this node serves the app `name`.
    fn check_own_instance(&self, name: &str) -> Result<()> {
        let Some(own) = self.apps.iter().find(|own| own.name() == name) else {
            let known: Vec<&str> = self.apps.iter().map(|own| own.name()).collect();
            let known = if known.is_empty() { "none".into() } else { known.join(", ") };
            return Err(format!("no app {} here; configured apps: {known}", typed(name)));
        };
        match own.app.has_instance() {
            true => Ok(()),
            false => Err(format!(
                "this node does not serve {name} (it has no checks); run the command on a node that does"
            )),
        }
    }

    pub(super) fn new_maint(&self, now: Instant, asked: &MaintRequest) -> Override {
        let entry = self.new_override(now, AppState::Maint, Some(asked.time), asked.by);
        Override { reason: asked.reason.into(), ..entry }
    }

    fn new_override(&self, now: Instant, state: AppState, time: Option<Duration>, by: &str) -> Override {
        let until = time.map(|time| (now + time, time));
        let at = self.wall.unix_secs(now);
        let (by, reason) = (by.into(), "".into());
        Override { node: None, app: None, state, until, at, by, reason, turn: None }
    }

    /// Adds the overrides and replaces the claim, if the list has room for them.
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
}

/// Lists the running members whose `m.NODE` tags put `node` into maintenance.
pub fn maint_elsewhere(membership: &Membership, node: &str) -> Vec<control::MaintElsewhere> {
    let holders = membership.members().filter(|member| member.state.is_running());
    let found = holders.filter_map(|member| {
        let apps = member.tags().get(Name::Maint(node))?;
        Some(control::MaintElsewhere { held_by: member.name.to_string(), apps: apps.into() })
    });
    found.collect()
}

fn subject(Scope { node, app }: Scope<'_>) -> String {
    event_text::apps_of(&visible(node.unwrap_or("this node")), app.map(visible).as_deref())
}

/// Formats the scope as command-line options.
fn options(scope: Scope<'_>) -> String {
    let of = |name, value: Option<&str>| {
        value.map_or(String::new(), |value| format!(" {name} {}", quoted(&visible(value))))
    };
    of("--node", scope.node) + &of("--app", scope.app)
}

/// Quotes an argument for the shell.
fn quoted(argument: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@".contains(c);
    match !argument.is_empty() && argument.chars().all(is_plain) {
        true => argument.into(),
        false => format!("'{}'", argument.replace('\'', r"'\''")),
    }
}
