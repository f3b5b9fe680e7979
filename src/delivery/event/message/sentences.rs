//! The sentences about servers, such as `web: par1 is down (HTTP 502) and was removed; 2 of 3 servers serve`.
//!
//! This file puts a sentence together from the app's name, the server's state (`states.rs`), and what has become of its
//! addresses (`dns_outcome.rs`). Sentences with the same *key* are merged into one that names all their apps. A server
//! *still serves* if only its picored has failed. DNS *lags* if it does not match the server's state yet, and the
//! *obstacle* is the reason.

use super::dns_outcome::dns_outcome;
use super::phrases::duration_phrase;
use super::{AlertMessage, Detail, SiteNaming};
use crate::collections::sorted_set;
use crate::delivery::event::batch::Item;
use crate::delivery::event::publication::PublishedServer;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::text::{alike, shortened, visible};
use crate::view;

/// The room, in bytes, that a subject line always grants to the names of its sites. A longer list may be abbreviated to
/// the first name and a count, such as `example.com +63`.
const NAMES_WIDTH: usize = 16;

impl AlertMessage<'_> {
    /// The sentences about `items`. Sentences that differ only in the app become one, such as `api, web: par1 is down`.
    pub(super) fn sentences(&self, items: &[&Item], detail: Detail) -> Vec<String> {
        let mut groups = Vec::new();
        for item in items.iter().filter(|item| !item.event.kind.is_about_site_outage()) {
            self.add_sentences(&mut groups, item, detail);
        }
        // Replace each app's name by what this message calls its site, which may be a domain.
        for app in groups.iter_mut().flat_map(|group| &mut group.names) {
            *app = self.title(app);
        }
        groups.into_iter().map(|group| visible(&with_apps(group, self.naming)).into()).collect()
    }

    /// Adds the event's sentences to `groups`: one for each published app that the event concerns, or else a single
    /// one. `alike::add` takes a key, an app's name and a sentence, and puts sentences with equal keys into one group.
    fn add_sentences(&self, groups: &mut Vec<alike::Group>, item: &Item, detail: Detail) {
        let event = &item.event;

        // `was_cut` means that the other server was running all the time, and this node was only cut off from it. The
        // sentence names no app.
        if event.outage.as_ref().is_some_and(|outage| outage.was_cut) {
            let after = duration_phrase("after", self.outage_secs(event));
            let text = format!("{} can reach {} again{after}", self.world.node, event.node);
            alike::add(groups, &text, "", &text);
            return;
        }

        let servers = self.publication.servers(self.config, event);
        // The sentence says nothing about DNS if a later event has replaced this one, or if the event concerns no
        // published app.
        if item.is_over || servers.is_empty() {
            let is_past = item.is_over && event.is_alarm();
            let text = if is_past { self.past_state(event, detail) } else { self.state(event, detail) };
            alike::add(groups, &text, event.app_name(), &text);
            return;
        }

        for server in &servers {
            let text = self.state_and_dns(event, server, detail);
            // With many apps, sentences are also merged if their causes differ only in names, so that the message stays
            // short.
            let groups_loosely = self.world.has_many_apps() && !server.still_serves();
            let key = if groups_loosely { &self.loose_key(event, server, detail) } else { &text };
            alike::add(groups, key, &server.app.name, &text);
        }
    }

    /// The sentence about a server of a published site, without the name of the app.
    fn state_and_dns(&self, event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
        if server.still_serves() && !event.is_planned() {
            let new_address = self.world.member(&event.node).and_then(view::new_address);
            // The node's packets come from a new address, and its old address is no longer among those to publish.
            if let Some(new) = new_address
                && server.instance.has_moved()
            {
                return format!("an address of {} seems to have changed to {new}", event.node);
            }

            let stays =
                if detail == Detail::All && !server.is_removed() { " and stays published" } else { "" };
            return format!("picored on {} does not answer, but its site is still up{stays}", event.node);
        }
        self.state(event, detail) + &dns_outcome(event, server, detail)
    }

    /// A key that is equal for sentences that differ only in the name of the site or its handler. Causes and obstacles
    /// often contain such names. So the key has the sentence without them (`Detail::Fact`), plus their `pattern`, which
    /// is their wording without names and numbers.
    fn loose_key(&self, event: &Occurrence, server: &PublishedServer<'_>, detail: Detail) -> String {
        let app = &server.app.name;
        let state = self.state(event, Detail::Fact) + &self.pattern(app, event.why());

        if server.lags() {
            state + &dns_outcome(event, server, Detail::Fact) + &self.pattern(app, &server.obstacle())
        } else {
            state + &dns_outcome(event, server, detail)
        }
    }
}

/// Puts the names of the group's apps before its sentence, as in `api, web: par1 is down`.
fn with_apps(group: alike::Group, naming: SiteNaming) -> String {
    let mut apps = sorted_set(group.names);
    apps.retain(|app| !app.is_empty());
    let names = alike::few(&apps);

    if apps.is_empty() {
        return group.text;
    }
    let may_abbreviate = matches!(naming, SiteNaming::FirstDomain | SiteNaming::ShortDomain);
    let is_long_list = apps.len() > 1 && names.len() > NAMES_WIDTH;
    if !may_abbreviate || !is_long_list {
        return format!("{names}: {}", group.text);
    }

    let width = if naming == SiteNaming::ShortDomain { NAMES_WIDTH } else { usize::MAX };
    format!("{} +{}: {}", shortened(&apps[0], width), apps.len() - 1, group.text)
}
