//! The wording of the replies to `maint on` and `maint off`.
//!
//! Several maintenances can cover one app, and each must be ended where it was set. So after `maint off`, the reply says
//! if the app is still in maintenance, and how to end that.
//!
//! A *scope* is what a command applies to. Without a `node` it means this node, and without an `app` all apps.

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::agent::operator::overrides::Scope;
use crate::check::AppState;
use crate::membership::Membership;
use crate::tags::Name;
use crate::text::visible;
use crate::{control, view};

impl Agent {
    /// Describes another maintenance that still covers `scope`.
    pub(super) fn still_in_maint(&self, scope: Scope<'_>) -> Option<String> {
        self.maint_of_whole_node(scope)
            .or_else(|| self.maint_set_on_that_node(scope))
            .or_else(|| self.maint_set_on_third_node(scope))
    }

    /// The text for the case that `scope` is one app, and this node has put all apps of that server into maintenance.
    fn maint_of_whole_node(&self, scope: Scope<'_>) -> Option<String> {
        let mut overrides = self.operator.overrides.list().filter(|entry| entry.state == AppState::Maint);
        let covers_node = overrides.any(|entry| entry.node.as_deref() == scope.node && entry.app.is_none());
        if scope.app.is_none() || !covers_node {
            return None;
        }
        let (what, options) = (subject(scope), options(Scope { app: None, ..scope }));
        Some(format!("{what} in maintenance with the whole node: `picored maint off{options}` ends that"))
    }

    /// The text for the case that `scope` names another node, which announces a maintenance of its own.
    fn maint_set_on_that_node(&self, scope: Scope<'_>) -> Option<String> {
        let member = self.membership.member(scope.node?)?;
        let mut apps =
            member.tags().each(Name::App).filter(|(app, _)| scope.app.is_none_or(|name| name == *app));
        if !apps.any(|(_, value)| matches!(view::parse_state(value), Some((AppState::Maint, _)))) {
            return None;
        }
        Some(format!("{} in maintenance, set on that node: end it at {}", subject(scope), member.name))
    }

    /// The text for the case that a node other than this one has set a maintenance for the server in `scope`.
    fn maint_set_on_third_node(&self, scope: Scope<'_>) -> Option<String> {
        let node = scope.node.unwrap_or(&self.identity.node);
        let announced = maint_elsewhere(&self.membership, node);
        // Skip this node's tags, which may not be updated yet.
        let mut by_others = announced.iter().filter(|maint| *maint.held_by != *self.identity.node);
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
pub(super) fn subject(Scope { node, app }: Scope<'_>) -> String {
    event_text::apps_of(&visible(node.unwrap_or("this node")), app.map(visible).as_deref())
}

/// Formats the scope as command-line options.
pub(super) fn options(scope: Scope<'_>) -> String {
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
