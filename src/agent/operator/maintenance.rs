//! The commands `maint on` and `maint off`, which take apps out of DNS for a time. They can name another node, whose
//! maintenance this node then announces in its tags. Each change is stored before the client gets its reply.

use core::time::Duration;

use super::maint_text::{options, subject};
use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::overrides::{Override, Scope};
use crate::check::AppState;
use crate::limits::NAME_MAX;
use crate::tags::Name;
use crate::text::{duration, typed};
use crate::time::Instant;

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

impl Agent {
    /// Handles `maint on`, and returns the reply.
    pub(super) fn begin_maint(&mut self, now: Instant, asked: &MaintRequest) -> Result<String> {
        let MaintRequest { scope, time, .. } = *asked;
        self.check_scope(scope)?;
        let entry = self.new_maint(now, asked);
        let entry = Override { node: scope.node.map(Into::into), app: scope.app.map(Into::into), ..entry };
        // `None` also withdraws this node's claim to a turn, if it has one.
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

    /// Handles `maint off`, and returns the reply. A request that names no app also ends the maintenances of the node's
    /// single apps, unless `exact` is set.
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

    /// Checks that there is something to put into maintenance.
    pub(super) fn check_scope(&self, scope: Scope<'_>) -> Result<()> {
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

    /// Builds the override for the request, but for all apps of this node. The caller sets its scope.
    pub(super) fn new_maint(&self, now: Instant, asked: &MaintRequest) -> Override {
        let entry = self.new_override(now, AppState::Maint, Some(asked.time), asked.by);
        Override { reason: asked.reason.into(), ..entry }
    }
}
