//! The commands `maint on` and `maint off`, which take apps out of DNS for a time. They can name another node, whose
//! maintenance this node then announces in its tags. Each change is stored before the client gets its reply.
//!
//! Several maintenances can cover one app, and each must be ended where it was set. So after `maint off`, the reply says if the app
//! is still in maintenance, and how to end that.

use core::time::Duration;

use super::Overriding;
use crate::agent::CommandResult;
use crate::agent::logging::event_text;
use crate::agent::overrides::{Override, Scope};
use crate::check::AppState;
use crate::limits::NAME_MAX;
use crate::membership::Membership;
use crate::tags::Name;
use crate::text::{duration, typed, visible};
use crate::time::Instant;
use crate::{control, view};

/// The arguments of `maint on` or `maint off`.
pub struct MaintRequest<'a> {
    /// The node and the app. `None` means this node, or all apps.
    pub scope: Scope<'a>,
    /// How long the maintenance lasts.
    pub time: Duration,
    pub reason: &'a str,
    /// The operator who asks.
    pub by: &'a str,
}

impl Overriding<'_> {
    /// Handles `maint on`, and returns the reply.
    pub fn begin_maint(&mut self, now: Instant, asked: &MaintRequest) -> CommandResult<String> {
        let MaintRequest { scope, time, .. } = *asked;
        self.check_scope(scope)?;
        let entry = self.new_maint(now, asked);
        let entry = Override { node: scope.node.map(Into::into), app: scope.app.map(Into::into), ..entry };
        // `None` also withdraws this node's claim to a turn, if it has one.
        self.set_overrides(core::slice::from_ref(&entry), None)?;
        self.outbox.emit(event_text::maint_on(now, &entry, &self.facts.identity.node));
        self.apply_overrides(now);
        let what = subject(scope);
        let options = options(scope);
        let mut message =
            format!("{what} in maintenance for {}, or until `picored maint off{options}`", duration(time));
        if scope.node.is_some() {
            message.push_str(". It applies only while this node is running and the others can reach it");
        }
        if let (Some(node), Some(app)) = (scope.node, scope.app)
            && let Some(member) = self.facts.membership.member(node)
            && !member.tags().has(Name::App(app))
        {
            message.push_str(&format!(". But {node} has no app {app}: check the name"));
        }
        Ok(message)
    }

    /// Handles `maint off`, and returns the reply. A request that names no app also ends the maintenances of the node's
    /// single apps, unless `exact` is set.
    pub fn end_maint(&mut self, now: Instant, asked: &MaintRequest, exact: bool) -> CommandResult<String> {
        let scope = asked.scope;
        let ended = self.overrides.end_maint(scope, exact);
        if ended == 0 {
            let none = || format!("{} not in any maintenance that was set here", subject(scope));
            return Err(self.still_in_maint(scope).unwrap_or_else(none));
        }
        self.outbox.emit(event_text::maint_off(
            now,
            scope.node.unwrap_or(&self.facts.identity.node),
            scope.app,
            asked.by,
        ));
        self.apply_overrides(now);
        Ok(match self.still_in_maint(scope) {
            Some(text) => format!("this maintenance has ended, but {text}"),
            None => format!("{} no longer in maintenance", subject(scope)),
        })
    }

    /// Checks that there is something to put into maintenance.
    pub fn check_scope(&self, scope: Scope<'_>) -> CommandResult<()> {
        match (scope.node, scope.app) {
            (None, Some(app)) => self.check_own_instance(app),
            (None, None) if !self.apps.iter().any(|own| own.checks.has_instance()) => {
                Err("this node serves no app, so there is nothing to put into maintenance".into())
            }
            (Some(node), app) => self.check_other_node(node, app),
            (None, None) => Ok(()),
        }
    }

    /// Checks that `node` is a member and that the app name is valid in a tag.
    fn check_other_node(&self, node: &str, app: Option<&str>) -> CommandResult<()> {
        if self.facts.membership.member(node).is_none() {
            return Err(self.facts.no_such_member(node));
        }
        let plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        match app {
            Some(app) if app.is_empty() || app.len() > NAME_MAX || !app.bytes().all(plain) => {
                Err(format!("{}: an app name may contain only letters, digits, - and _", typed(app)))
            }
            _ => Ok(()),
        }
    }

    /// Builds the override for the request, but for all apps of this node. The caller sets its scope.
    pub fn new_maint(&self, now: Instant, asked: &MaintRequest) -> Override {
        let entry = self.new_override(now, AppState::Maint, Some(asked.time), asked.by);
        Override { reason: asked.reason.into(), ..entry }
    }

    /// Describes another maintenance that still covers `scope`.
    pub fn still_in_maint(&self, scope: Scope<'_>) -> Option<String> {
        self.maint_of_whole_node(scope)
            .or_else(|| self.maint_set_on_that_node(scope))
            .or_else(|| self.maint_set_on_third_node(scope))
    }

    /// The text for the case that `scope` is one app, and this node has put all apps of that server into maintenance.
    fn maint_of_whole_node(&self, scope: Scope<'_>) -> Option<String> {
        let mut overrides = self.overrides.list().filter(|entry| entry.state == AppState::Maint);
        let covers_node = overrides.any(|entry| entry.node.as_deref() == scope.node && entry.app.is_none());
        if scope.app.is_none() || !covers_node {
            return None;
        }
        let (what, options) = (subject(scope), options(Scope { app: None, ..scope }));
        Some(format!("{what} in maintenance with the whole node: `picored maint off{options}` ends that"))
    }

    /// The text for the case that `scope` names another node, which announces a maintenance of its own.
    fn maint_set_on_that_node(&self, scope: Scope<'_>) -> Option<String> {
        let member = self.facts.membership.member(scope.node?)?;
        let mut apps =
            member.tags().each(Name::App).filter(|(app, _)| scope.app.is_none_or(|name| name == *app));
        if !apps.any(|(_, value)| matches!(view::parse_state(value), Some((AppState::Maint, _)))) {
            return None;
        }
        Some(format!("{} in maintenance, set on that node: end it at {}", subject(scope), member.name))
    }

    /// The text for the case that a node other than this one has set a maintenance for the server in `scope`.
    fn maint_set_on_third_node(&self, scope: Scope<'_>) -> Option<String> {
        let node = scope.node.unwrap_or(&self.facts.identity.node);
        let announced = maint_elsewhere(&self.facts.membership, node);
        // Skip this node's tags, which may not be updated yet.
        let mut by_others = announced.iter().filter(|maint| *maint.held_by != *self.facts.identity.node);
        let maint = by_others.find(|maint| scope.app.is_none_or(|app| view::lists_app(&maint.apps, app)))?;

        // `maint.apps` is a list of apps, or `*` for all. If the operator has asked about all and it covers only some,
        // name those.
        let what = match &*maint.apps {
            apps if scope.app.is_none() && apps != "*" => format!("{} at {node} is", visible(apps)),
            _ => subject(scope),
        };
        Some(format!("{what} in maintenance, set on {}: end it there", visible(&maint.held_by)))
    }
}

/// Lists the running members whose `m.NODE` tags put `node` into maintenance.
pub fn maint_elsewhere(membership: &Membership, node: &str) -> Vec<control::MaintElsewhere> {
    let running = membership.members().filter(|member| member.state.is_running());
    let found = running.filter_map(|member| {
        let apps = member.tags().get(Name::Maint(node))?;
        Some(control::MaintElsewhere { held_by: member.name.to_string(), apps: apps.into() })
    });
    found.collect()
}

/// The beginning of a sentence, such as `web at par1 is`.
pub fn subject(Scope { node, app }: Scope<'_>) -> String {
    event_text::apps_of(&visible(node.unwrap_or("this node")), app.map(visible).as_deref())
}

/// Formats the scope as command-line options.
pub fn options(scope: Scope<'_>) -> String {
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
