//! The tags that the safety rules need, such as each app's state and addresses. They must reach every member.
//!
//! [`longest`] builds the same tags with their longest values, so that a configuration whose tags could not fit is refused.

use core::net::IpAddr;

use super::{TagSource, turn};
use crate::agent::{AppConfig, Identity, OwnApp, VERSION};
use crate::check::AppState;
use crate::delivery::{self, Delivery};
use crate::safety::outside;
use crate::tags::{Entry, Name, node_in_maint};
use crate::view;

impl TagSource<'_> {
    /// Collects the tags. If they do not all fit, the last ones are dropped.
    pub(super) fn needed_tags(&self) -> Vec<Entry> {
        let Self { identity, apps, delivery, overrides, retired, is_leaving } = *self;
        let node = identity.in_tags();
        let mut tags = node.general_tags();
        // An estimate: two tags for each app, and a few for the node.
        tags.reserve_exact(2 * apps.len() + 4);

        for own in apps.iter().filter(|own| own.checks.has_instance()) {
            // If the machine has lost one of the app's addresses, announce only the remaining ones. If it has lost all,
            // the configured ones are announced, and the app as down.
            let remaining =
                if identity.lost_by(own).is_some() { identity.remaining_for(own) } else { Vec::new() };
            let publish = if remaining.is_empty() { &own.publish } else { &remaining };
            node.add_app(&mut tags, own.name(), &app_value(identity, own, is_leaving), publish);
        }
        for own in apps {
            // What this node has found as an observer of the app's other servers.
            if let Some(value) = own.observer.tag() {
                tags.push(Name::Observer(own.name()).with(&value));
            }
        }

        // The handlers' runs, this server's turn, and the maintenance that it has set for other nodes.
        tags.extend(delivery.tags());
        tags.extend(turn::entry(apps, overrides));
        tags.extend(overrides.tags());
        // A retired member is announced as in maintenance for all its apps (`*`). That replaces any maintenance that an
        // operator has set for it.
        tags.retain(|(name, _)| node_in_maint(name).is_none_or(|node| !retired.contains(&node)));
        tags.extend(retired.iter().map(|node| Name::Maint(node).with("*")));
        tags.extend(node.operator_tags());
        tags
    }
}

/// The value of the tag `a.APP`: the app's state, followed by `!` if an operator has forced it.
fn app_value(identity: &Identity, own: &OwnApp, is_leaving: bool) -> String {
    let state = if is_leaving { AppState::Maint } else { own.state() };
    let word = if state != AppState::Maint && identity.has_lost_all(own) {
        AppState::Down.as_str()
    } else if state == AppState::Unknown && own.checks.has_untried_check() {
        // This node cannot start the app's checks, which makes the other nodes probe the app.
        view::UNTRIED
    } else {
        state.as_str()
    };
    let suffix = if own.is_forced() && !is_leaving { "!" } else { "" };
    format!("{word}{suffix}")
}

/// Returns the tags that must always fit, with the longest values that apps and handlers can produce.
pub fn longest(node: &Node<'_>, apps: &[AppConfig], handlers: &[delivery::Config]) -> Vec<Entry> {
    let mut tags = node.general_tags();
    for app in apps.iter().filter(|app| app.check.is_served()) {
        // This is the longest value of the state.
        node.add_app(&mut tags, &app.check.name, "unknown!", &app.publish);
    }
    let observed = apps.iter().filter(|app| app.policy.outside.is_some());
    tags.extend(observed.map(|app| Name::Observer(&app.check.name).with(&outside::longest_tag())));
    tags.extend(Delivery::tags_max(handlers));
    tags.extend(node.operator_tags());
    tags
}

/// The settings of a node that go into its tags.
pub struct Node<'a> {
    pub cluster: &'a str,
    /// The gossip address, or `None` while it is not known.
    pub gossip: Option<IpAddr>,
    /// The addresses to publish for the node. If empty, the gossip address is used.
    pub publish: &'a [IpAddr],
    /// The operator's tags. The configuration has left out those that would collide with picored's own.
    pub tags: &'a [(Box<str>, Box<str>)],
}

impl Node<'_> {
    /// The cluster's name, the version, and the node's addresses unless they are just the gossip address.
    fn general_tags(&self) -> Vec<Entry> {
        let mut tags = vec![Name::Cluster.with(self.cluster), Name::Version.with(VERSION)];
        let publish = view::publish_tag(self.publish, self.gossip.as_slice());
        tags.extend(publish.map(|value| Name::Publish.with(&value)));
        tags
    }

    /// Adds the app's state, and its addresses if they differ from the node's.
    fn add_app(&self, tags: &mut Vec<Entry>, app: &str, state: &str, publish: &[IpAddr]) {
        let default = if self.publish.is_empty() { self.gossip.as_slice() } else { self.publish };
        tags.push(Name::App(app).with(state));
        tags.extend(view::publish_tag(publish, default).map(|value| Name::PublishApp(app).with(&value)));
    }

    fn operator_tags(&self) -> impl Iterator<Item = Entry> {
        self.tags.iter().map(|(name, value)| (name.to_string(), value.to_string()))
    }
}

impl Identity {
    /// This node's settings that go into its tags.
    pub fn in_tags(&self) -> Node<'_> {
        let gossip = Some(self.advertise.ip().to_canonical());
        Node { cluster: &self.cluster, gossip, publish: &self.publish, tags: &self.tags }
    }
}
