//! The list of the servers that are in DNS, for `PICORED_PUBLISHED` and for the `published:` line of a message.
//!
//! It is taken from what the handlers have really published, and so also says where DNS has not followed yet.

use super::AlertMessage;
use crate::collections::sorted_set;
use crate::delivery::inputs::world::AppDecision;
use crate::text::alike;

impl AlertMessage<'_> {
    /// The published servers of each app, such as `mail: fra1; web: fra1 par1`.
    pub(super) fn published_by_app(&self) -> String {
        let mut parts = Vec::new();
        for app in self.publication.apps(self.config) {
            parts.push(format!("{}: {}", app.name, self.published(app)));
        }
        parts.join("; ")
    }

    /// Like `published_by_app`, but apps with the same servers share one entry, such as `blog, shop and 62 more: fra1
    /// par1`.
    pub(super) fn published_by_set(&self) -> String {
        let mut groups = Vec::new();
        for app in self.publication.apps(self.config) {
            let servers = self.published(app);
            // The text about the servers is both the key by which apps are grouped, and the group's text.
            alike::add(&mut groups, &servers, &app.name, &servers);
        }

        let parts = groups.iter().map(|group| format!("{}: {}", alike::few(&group.names), group.text));
        parts.collect::<Vec<_>>().join("; ")
    }

    /// The published servers of one app, such as `fra1 par1 (down, to be removed), not yet nyc1`.
    fn published(&self, app: &AppDecision) -> String {
        // `sets_of` has the published set of each of the app's handlers, as far as it is known.
        let nodes =
            sorted_set(self.publication.sets_of(app).flatten().map(|address| &*address.node).collect());

        let mut text = if self.publication.sets_of(app).next().is_none() {
            "unknown".into()
        } else if nodes.is_empty() {
            "none".into()
        } else {
            nodes.iter().map(|node| self.published_server(app, node)).collect::<Vec<_>>().join(" ")
        };

        // Add the healthy servers that are in the desired set, but that no handler has published yet.
        let healthy =
            app.instances.iter().filter(|server| app.status(server).is_fit).map(|server| &*server.node);
        let coming: Vec<&str> =
            healthy.filter(|node| !nodes.contains(node) && app.overall.desires(node)).collect();
        if !coming.is_empty() {
            text += &format!(", not yet {}", coming.join(" "));
        }
        text
    }

    /// A published server's name, with what is wrong with it in brackets. Addresses without a node are the configured
    /// fallback addresses.
    fn published_server(&self, app: &AppDecision, node: &str) -> String {
        if node.is_empty() {
            return "the fallback addresses".into();
        }
        match self.publication.server(app, node).and_then(|server| server.problem()) {
            Some(problem) => format!("{node} ({problem})"),
            None => node.into(),
        }
    }
}
