//! Finds what this server's files are made from.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::challenges::Challenges;
use super::marks::{MARKS, MARKS_IN_MEMORY};
use super::plan::{Peer, Plan, Site, answer_of};
use super::trust::Trust;
use super::web_servers::{self, FOLDER, WebServers};
use crate::check::attempt::{HttpTarget, Target};
use crate::check::redirect;
use crate::config::{Config, Server};
use crate::driver::disk::files;
use crate::driver::net::advertise;
use crate::encoding::json;
use crate::safety::AppPolicy;
use crate::tools::lookup;
use crate::view::is_private;

/// For one site. Each takes one of nginx's ten internal redirects.
const PEERS_MAX: usize = 4;

#[derive(Serialize, Deserialize)]
pub struct Survey {
    pub plan: Plan,
    pub answer: String,
    /// All addresses in the file.
    pub servers: Vec<IpAddr>,
    /// The public addresses that this server's connections come from.
    pub sources: Vec<IpAddr>,
    /// Where the web server reaches itself over IPv4.
    pub local: IpAddr,
    pub trust: Trust,
    pub lines: Vec<String>,
    pub caddy_version: Vec<u32>,
    #[serde(default)]
    pub challenges: Challenges,
    /// The file that would make nginx keep its connections to the peers.
    pub pools_file: Option<PathBuf>,
}

/// It is empty if this server has never shared a site.
pub fn text(path: &Path) -> Result<String, String> {
    let (config, _) = files::load_staged(path).map_err(|error| error.text(""))?;
    Ok(survey(&config).map(|survey| json::text(&survey) + "\n").unwrap_or_default())
}

pub fn survey(config: &Config) -> Option<Survey> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;

    let web_servers = WebServers::read();
    let plan = plan(config, own, &web_servers);
    if plan.sites.is_empty() && !Path::new(FOLDER).exists() {
        return None;
    }

    let ca_files = Vec::from_iter(plan.sites.iter().map(|site| ca_file(config, site)));
    Some(Survey {
        answer: answer_of(&own.name),
        servers: config.servers.iter().flat_map(all_addresses).collect(),
        sources: plan.peers.iter().filter_map(|peer| source_towards(peer.addr)).collect(),
        local: all_addresses(own)
            .find(|addr| addr.is_ipv4() && advertise::is_own(*addr))
            .unwrap_or(Ipv4Addr::LOCALHOST.into()),
        caddy_version: web_servers::version("caddy", "version"),
        challenges: web_servers.challenges(),
        pools_file: web_servers.pools_file(),
        trust: Trust::new(&ca_files),
        lines: web_servers::lines().iter().map(|line| line.advice.into()).collect(),
        plan,
    })
}

/// An operator's own handler need not have `DNS_NAME`, so the names of HTTPS checks count too.
pub fn names_of_app(config: &Config, app: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for managed in lookup::managed(config) {
        if managed.handler.has_app(app) && !managed.name.starts_with('*') {
            names.insert(managed.name);
        }
    }
    for request in https_checks(config, app) {
        names.extend(request.host.split(':').next().map(str::to_ascii_lowercase));
    }
    names
}

fn plan(config: &Config, own: &Server, web_servers: &WebServers) -> Plan {
    let mut plan = Plan {
        node: own.name.to_string(),
        marks: MARKS.into(),
        marks_in_memory: Some(MARKS_IN_MEMORY.into()),
        has_real_tests: true,
        forbidden: Vec::new(),
        peers: Vec::new(),
        sites: Vec::new(),
        nginx: web_servers.nginx_settings(),
        apache_header: web_servers::apache_header(),
    };

    // A name follows one app: that of its DNS records, or else the first that checks it.
    let managed = lookup::managed(config);
    let mut apps = Vec::from_iter(&own.apps);
    apps.sort_by_key(|(app, _)| !managed.iter().any(|name| name.handler.has_app(app)));
    let mut taken = BTreeSet::new();

    for (app, addresses) in apps {
        let mut names = Vec::from_iter(names_of_app(config, app));
        names.retain(|name| is_tested(config, app, name) && taken.insert(name.clone()));
        let peers = peers_for(config, own, app);
        let Some(&addr) = addresses.iter().min_by_key(|addr| addr.is_ipv6()) else { continue };

        if !names.is_empty() && !peers.is_empty() {
            let peers = peers.into_iter().map(|peer| position_in(&mut plan.peers, peer)).collect();
            let policy = policy_of(config, app);
            plan.sites.push(Site {
                app: app.to_string(),
                addr,
                names,
                aliases: Vec::new(),
                peers,
                has_primary: policy.is_some_and(AppPolicy::has_primary),
                only_writer: policy
                    .filter(|policy| policy.has_read_only_standby())
                    .and_then(AppPolicy::named_primary)
                    .map(Into::into),
            });
        }
    }

    for site in &mut plan.sites {
        site.aliases = site.names.iter().map(|name| redirect::other_name(name)).collect();
        site.aliases.retain(|alias| taken.insert(alias.clone()));
    }

    taken.retain(|name| web_servers.flaws(&plan, name).iter().any(|flaw| flaw.forbids()));
    plan.forbidden.extend(taken);
    plan
}

/// A name also becomes that of a folder.
fn is_tested(config: &Config, app: &str, name: &str) -> bool {
    let mut apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    name.starts_with(char::is_alphanumeric)
        && !name.contains('/')
        && !apps.any(|app| app.check.names.untested.contains(&name.into()))
}

/// The servers in `prefer`, and then those that follow this one in the file, as in a ring. IPv4 is preferred.
fn peers_for(config: &Config, own: &Server, app: &str) -> Vec<Peer> {
    let has_family = |addr: &&IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let peer = |server: &Server| {
        let addr = *server.addresses(app).iter().filter(has_family).min_by_key(|addr| addr.is_ipv6())?;
        Some(Peer { node: server.name.to_string(), addr })
    };

    let ring = config.servers.iter().cycle().skip_while(|server| server.name != own.name);
    let mut peers = Vec::from_iter(ring.skip(1).take(config.servers.len() - 1).filter_map(peer));

    if let Some(backup) = policy_of(config, app).and_then(|policy| policy.backup.as_ref()) {
        peers.sort_by_key(|peer| {
            backup.prefer.iter().position(|name| **name == *peer.node).unwrap_or(usize::MAX)
        });
    }
    peers.truncate(PEERS_MAX);
    peers
}

fn policy_of<'a>(config: &'a Config, app: &str) -> Option<&'a AppPolicy> {
    config.agent.apps.iter().find(|other| *other.check.name == *app).map(|settings| &settings.policy)
}

fn position_in(peers: &mut Vec<Peer>, peer: Peer) -> usize {
    peers.iter().position(|known| *known == peer).unwrap_or_else(|| {
        peers.push(peer);
        peers.len() - 1
    })
}

fn all_addresses(server: &Server) -> impl Iterator<Item = IpAddr> {
    server.apps.iter().flat_map(|(_, addresses)| addresses).chain(&server.addrs).copied()
}

/// Connecting a UDP socket sends nothing. A private address may be a stranger's at the peer's provider.
fn source_towards(peer: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((peer, 443)).ok()?;
    Some(socket.local_addr().ok()?.ip()).filter(|source| !is_private(*source))
}

fn ca_file<'a>(config: &'a Config, site: &Site) -> Option<&'a str> {
    https_checks(config, &site.app).into_iter().find_map(|request| request.tls.as_ref()?.ca_file.as_deref())
}

fn https_checks<'a>(config: &'a Config, app: &str) -> Vec<&'a HttpTarget> {
    let apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    let requests = apps.flat_map(|app| &app.check.checks).filter_map(|check| match &check.target {
        Target::Http(request) if request.tls.is_some() => Some(&**request),
        _ => None,
    });
    requests.collect()
}
