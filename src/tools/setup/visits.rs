//! Fetches the home pages by which a new server is judged: its own, and those of the live servers.
//!
//! A *live* server is one that visitors get now. The set-up later compares the pages, so that it does not publish a server
//! that shows an error or the web server's default page in place of the site.

use core::net::IpAddr;
use std::net::TcpStream;

use super::facts::{CONFIG, is_unlisted};
use super::plan::admission::Visit;
use crate::config::{Config, Server};
use crate::encoding::json::objects;
use crate::limits::PING_TIME_MAX;
use crate::tools::lookup::{self, DnsClient, NameAnswer};
use crate::tools::roster;
use crate::tools::standby::awaits_first_copy;
use crate::tools::visit::{Grade, HomePage, OTHERS_MAX, Website};

objects! {
    /// The apps that this set-up adds to a server.
    pub struct Apps {
        /// The apps that are new on any server.
        pub all: Vec<String>,
        /// The apps that are new on this server.
        pub own: Vec<String>,
    }
}

/// Visits the home pages of the `apps`, as the staged configuration describes them.
pub fn make(apps: &Apps) -> Result<Vec<Visit>, String> {
    let (config, _) =
        roster::load_staged(format!("{CONFIG}.new").as_ref()).map_err(|error| error.text(""))?;
    let mut client = DnsClient::default();

    let mut visits = Vec::new();
    for app in config.agent.apps.iter().filter(|app| apps.all.iter().any(|name| **name == *app.check.name)) {
        let Some(site) = Website::of(&config, app) else { continue };
        let mut visit =
            Visit { app: app.check.name.to_string(), own: HomePage::visit(&site), ..Visit::default() };

        visit.awaits_copy = awaits_first_copy(&config, &visit.app);

        // Only a server that is new to the app needs the live servers' pages. `live` is `None` if it is in DNS already.
        if apps.own.contains(&visit.app) {
            let live = live_servers(&config, &visit.app, &mut client);
            visit.is_published = live.is_none();
            for server in live.unwrap_or_default() {
                if let Some(there) = site.on(&server) {
                    visit.live.push((server.name.to_string(), HomePage::visit(&there)));
                }
            }
        }
        // `Grade::Page` is a proper page. Anything else is tried again, because the application may still have been
        // starting.
        if visit.own.grade != Grade::Page {
            visit.own = HomePage::visit(&site);
        }
        visits.push(visit);
    }
    Ok(visits)
}

/// The other servers that DNS has for the app, at most [`OTHERS_MAX`]. Returns `None` if DNS has this server itself. If
/// DNS shows none of the servers, as behind a proxy, it returns those whose picored answers.
fn live_servers(config: &Config, app: &str, client: &mut DnsClient) -> Option<Vec<Server>> {
    let managed = lookup::managed(config).into_iter().find(|managed| managed.handler.has_app(app));
    let answer = managed.and_then(|managed| client.look_up(&managed)).unwrap_or_default();
    let is_in_dns = |server: &&Server| server.addresses(app).iter().any(|&addr| answer.has(addr));
    let is_other = |server: &&Server| *server.name != *config.agent.membership.node;

    let mut published = Vec::from_iter(config.servers.iter().filter(is_in_dns).cloned());
    if !published.iter().all(|server| is_other(&server)) {
        return None;
    }
    if is_unlisted(config) && !answer.is_proxied {
        published.extend(unknown_members(config, app, &answer));
    }
    if !published.is_empty() {
        return Some(published.into_iter().take(OTHERS_MAX).collect());
    }

    let others = config.servers.iter().filter(is_other).take(OTHERS_MAX);
    Some(others.filter(|server| runs_picored(server)).cloned().collect())
}

/// The published servers of a pool that this server does not know before it has joined. Each is named by its address.
fn unknown_members(config: &Config, app: &str, answer: &NameAnswer) -> Vec<Server> {
    let known = lookup::server_addresses(config);
    let addrs = answer.addresses.iter().filter_map(|addr| addr.parse::<IpAddr>().ok());

    let mut members = Vec::new();
    for addr in addrs.filter(|addr| !known.contains(addr)) {
        let (name, apps) = (addr.to_string().into(), vec![(app.into(), vec![addr])]);
        members.push(Server {
            name,
            gossip: None,
            apps,
            addrs: vec![addr],
            host: None,
            is_listed: false,
            is_absent: false,
        });
    }
    members
}

fn runs_picored(server: &Server) -> bool {
    server.gossip.is_some_and(|addr| TcpStream::connect_timeout(&addr, PING_TIME_MAX).is_ok())
}
