//! Compares the home page of a server that is new to a site with those of the live servers.

use std::net::TcpStream;
use std::path::Path;

use super::report::{Report, Test};
use crate::check;
use crate::config::{Config, Server};
use crate::control::{Request, Status};
use crate::driver::disk::files;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::limits::PING_TIME_MAX;
use crate::tools::commands::client::reply_to;
use crate::tools::lookup::{self, Client};
use crate::tools::release::visit::home_page::{Grade, HomePage, Loss};
use crate::tools::release::visit::site::{OTHERS_MAX, Site};

pub fn test(report: &mut Report, config: &Config, passed: &[&check::Config]) {
    let known = known_apps(config);
    let mut client = Client::default();

    for app in &config.agent.apps {
        let name = &*app.check.name;
        if known.iter().any(|known| known == name) || passed.iter().all(|check| *check.name != *name) {
            continue;
        }
        let Some(site) = Site::of(config, app) else { continue };

        let mut live = Vec::new();
        for server in live_servers(config, name, &mut client) {
            let page = site.on(server).map(|there| HomePage::visit(&there));
            live.extend(page.filter(|page| page.grade != Grade::Error).map(|page| (server, page)));
        }

        // The first visit may have met an application that was still starting.
        let Some((server, loss)) = mismatch(&site, &live).and_then(|_| mismatch(&site, &live)) else {
            continue;
        };
        let way_out = if loss.may_be_intended { " If that is intended, add --any-page." } else { "" };
        report.begin(Test::Newcomer, name);
        report.fail(
            &loss.text,
            &format!("Visitors would not get the site of {server} here, so repair it.{way_out}"),
        );
    }
}

/// `None` if this server's page matches one of the best live ones.
fn mismatch<'a>(site: &Site<'_>, live: &[(&'a Server, HomePage)]) -> Option<(&'a str, Loss)> {
    let best = live.iter().map(|(_, page)| page.grade).max()?;
    let own = HomePage::visit(site);

    let mut found = None;
    for (server, page) in live.iter().filter(|(_, page)| page.grade == best) {
        found = Some((&*server.name, own.mismatch(page, &site.app.name)?));
    }
    found
}

/// The apps that this server has already. The installed file may have been edited in place, so the daemon comes first.
fn known_apps(config: &Config) -> Vec<String> {
    let reply = reply_to(Path::new(&*config.control), &Request::Status { verbose: true });
    if let Ok(status) = reply.and_then(|reply| reply.parse::<Status>()) {
        let served =
            status.apps.into_iter().filter(|app| app.instances.iter().any(|one| one.node == status.node));
        return served.map(|app| app.name).collect();
    }

    let apps = files::load(CONFIG_DEFAULT.as_ref()).map(|installed| installed.agent.apps).unwrap_or_default();
    apps.iter().filter(|app| app.check.is_served()).map(|app| app.check.name.to_string()).collect()
}

/// The other servers that DNS has. If it shows none, as behind a proxy, those whose picored answers count. There are none if
/// this server is in DNS itself.
fn live_servers<'a>(config: &'a Config, app: &str, client: &mut Client) -> Vec<&'a Server> {
    let managed = lookup::managed(config).into_iter().find(|managed| managed.handler.has_app(app));
    let answer = managed.and_then(|managed| client.look_up(&managed)).unwrap_or_default();
    let is_in_dns = |server: &&Server| {
        server.addresses(app).iter().any(|addr| answer.addresses.contains(&addr.to_string()))
    };
    let is_other = |server: &&Server| *server.name != *config.agent.membership.node;

    let published = Vec::from_iter(config.servers.iter().filter(is_in_dns));
    if !published.iter().all(is_other) {
        return Vec::new();
    }
    if !published.is_empty() {
        return published.into_iter().take(OTHERS_MAX).collect();
    }
    config.servers.iter().filter(is_other).take(OTHERS_MAX).filter(|server| runs_picored(server)).collect()
}

fn runs_picored(server: &Server) -> bool {
    server.gossip.is_some_and(|addr| TcpStream::connect_timeout(&addr, PING_TIME_MAX).is_ok())
}
