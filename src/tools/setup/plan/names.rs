//! Lists the DNS names and addresses of a configuration, and describes which sites and names a new one adds or removes.

use std::collections::BTreeSet;

use crate::config::Config;
use crate::delivery::Mode;
use crate::text::alike;
use crate::tools::lookup;
use crate::tools::setup::facts::{ManagedName, listed};

/// The DNS names that the shared `sync` handlers write, each once. Two entries are the same if their `to_string` is.
/// For a handler with `DNS_NAME`, that text is just the DNS name, so renaming the app does not make it a new name.
pub fn managed(config: &Config) -> Vec<ManagedName> {
    let mut all: Vec<ManagedName> = Vec::new();
    for handler in config.agent.handlers.iter().filter(|one| one.mode == Mode::Sync && one.place.is_one()) {
        let mut dns_names = Vec::from_iter(lookup::variable(handler, "DNS_NAME").split_ascii_whitespace());
        if dns_names.is_empty() {
            // A handler without `DNS_NAME` still gets one entry for each app, with an empty name.
            dns_names.push("");
        }

        for app in apps(config).into_iter().filter(|app| handler.has_app(app)) {
            for dns in &dns_names {
                let dns = dns.trim_end_matches('.').to_ascii_lowercase();
                let name = ManagedName { app: app.into(), handler: handler.name.to_string(), dns };
                if find(&all, &name.to_string()).is_none() {
                    all.push(name);
                }
            }
        }
    }
    all
}

/// Finds the name whose `to_string` is `text`.
pub fn find<'a>(names: &'a [ManagedName], text: &str) -> Option<&'a ManagedName> {
    names.iter().find(|name| name.to_string() == text)
}

/// The addresses of the servers in `config`: all of them, or those that serve one `app`.
pub fn addresses(config: &Config, app: Option<&str>) -> BTreeSet<String> {
    let served = config.servers.iter().flat_map(|server| &server.apps);
    let of_app = served.filter(|(name, _)| app.is_none_or(|app| **name == *app)).flat_map(|(_, addrs)| addrs);
    let mut all = BTreeSet::from_iter(of_app.map(ToString::to_string));
    if app.is_none() {
        all.extend(config.servers.iter().flat_map(|server| &server.addrs).map(ToString::to_string));
    }
    all
}

/// The plan's lines about added and removed sites, and about new or moved DNS names. `old` has each server's installed
/// configuration.
pub fn changes(old: &[&Config], new: &Config) -> Vec<String> {
    let (before, after) = (BTreeSet::from_iter(old.iter().flat_map(|config| apps(config))), apps(new));
    let added = after.iter().filter(|app| !before.contains(*app)).map(|app| format!("add the site {app}"));
    let removed =
        before.iter().filter(|app| !after.contains(app)).map(|app| format!("remove the site {app}"));
    let mut lines = Vec::from_iter(added.chain(removed));

    let earlier = Vec::from_iter(old.iter().flat_map(|config| managed(config)));
    // The new names, grouped by the servers that they will point to, so that each group takes one line.
    let mut coming = Vec::new();
    for name in managed(new) {
        let text = name.to_string();
        match find(&earlier, &text) {
            Some(old) if old.app == name.app => {}
            Some(old) => lines.push(format!(
                "{text} keeps its failover, and moves from the site {} to {}",
                old.app, name.app
            )),
            // The description of the servers is the group's `key`. The last argument is a text that is not needed here.
            None => alike::add(&mut coming, &servers_of(new, &name.app), &text, ""),
        }
    }
    lines
        .extend(coming.iter().map(|group| format!("{} will point to {}", group.names.join(", "), group.key)));
    lines
}

fn apps(config: &Config) -> Vec<&str> {
    config.agent.apps.iter().map(|app| &*app.check.name).collect()
}

/// Describes the servers that the app's names will point to.
fn servers_of(config: &Config, app: &str) -> String {
    let found = config.agent.apps.iter().find(|one| *one.check.name == *app);
    let mut text = match found.and_then(|app| app.policy.publish_limit.as_ref()) {
        Some(limit) => format!("at most {} of the healthy servers", limit.publish_max),
        None => "the healthy servers".into(),
    };

    let addresses = addresses(config, Some(app));
    if config.agent.safety.is_pool {
        text += " of the pool";
    } else if !addresses.is_empty() {
        text += &format!(" among {}", listed(&addresses));
    }
    text
}
