//! Finds what this server's files are made from.
//!
//! The result is a *survey*, from which `install` and deploy render the files that the web server includes. Its main part
//! is the *plan*: the sites that this server shares with other servers, their host names, and their *peers*, which are the
//! servers that visitors can be handed over to. The rest is read from the web server's own configuration.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::collections::BTreeSet;
use std::fs;
use std::net::UdpSocket;
use std::path::Path;

use crate::check::redirect;
use crate::config::{Config, Server};
use crate::driver::disk::files;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::net::advertise;
use crate::encoding::json;
use crate::safety::{AppPolicy, Waiver};
use crate::tools::lookup;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{Container, Copied, HandOverPlan, Peer, SharedSite, answer_of};
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::facts::trust::Trust;
use crate::tools::web::marks::{MARKS, MARKS_IN_MEMORY};
use crate::tools::web::names::{https_checks, names_of_app};
use crate::tools::web::servers::WebServers;
use crate::view::is_private;

/// The most peers that one site can have. Each takes one of nginx's ten internal redirects.
const PEERS_MAX: usize = 4;

/// The survey as a line of JSON. It is empty if this server has never shared a site.
pub fn text(path: &Path) -> Result<String, String> {
    let (config, _) = files::load_staged(path).map_err(|error| error.text(""))?;
    Ok(WebSurvey::of(&config, &|_| None).map(|survey| json::text(&survey) + "\n").unwrap_or_default())
}

impl WebSurvey {
    /// Surveys this server. Returns `None` if it has never shared a site.
    ///
    /// `choose` is called with the web server's caveat if the operator must choose the hand-over, and no choice is stored.
    pub fn of(config: &Config, choose: &dyn Fn(&str) -> Option<bool>) -> Option<Self> {
        survey(config, choose)
    }
}

fn survey(config: &Config, choose: &dyn Fn(&str) -> Option<bool>) -> Option<WebSurvey> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;
    let mut plan = plan(config, own);
    if plan.sites.is_empty() && !Path::new(FOLDER).exists() {
        return None;
    }

    let web_servers = WebServers::find(plan.addr());
    let caveat = if plan.sites.is_empty() { None } else { web_servers.caveat() };
    describe_web_server(&mut plan, &web_servers);

    let ca_files = Vec::from_iter(plan.sites.iter().map(|site| ca_file(config, site)));
    let own_ipv4 = all_addresses(own).find(|addr| addr.is_ipv4() && advertise::is_own(*addr));
    // The address at which the web server can send a request to itself. A container does not have the host's address.
    let local = match own_ipv4 {
        Some(addr) if plan.container.is_none() => addr,
        _ => Ipv4Addr::LOCALHOST.into(),
    };
    let mut survey = WebSurvey {
        answer: answer_of(&own.name),
        servers: config.servers.iter().flat_map(all_addresses).collect(),
        sources: plan.peers.iter().filter_map(|peer| source_towards(peer.addr)).collect(),
        local,
        challenges: plan
            .container
            .as_ref()
            .map_or_else(|| web_servers.challenges(), |own| own.challenges.clone()),
        pools_file: web_servers.pools_file(),
        trust: Trust::new(&ca_files, plan.container.is_some()),
        lines: Vec::new(),
        wants_hand_over: stored_choice().or_else(|| choose(caveat?)),
        preparations: Vec::new(),
        warnings: Vec::new(),
        plan,
    };
    survey.lines = web_servers.line_advice(&survey);
    let needs_relay = !config.agent.safety.without.contains(&Waiver::Relay);
    if !survey.plan.sites.is_empty() && (needs_relay || !survey.plan.is_waived) {
        survey.preparations = web_servers.preparations(&survey);
    }
    if !survey.plan.sites.is_empty() && needs_relay {
        survey.warnings = web_servers.warnings(&survey);
    }
    Some(survey)
}

fn stored_choice() -> Option<bool> {
    Some(fs::read_to_string(format!("{FOLDER}/{CHOICE_FILE}")).ok()?.trim().eq_ignore_ascii_case("yes"))
}

/// Adds the facts about the web server to the plan: its container, its settings, and the names that it must not hand over.
fn describe_web_server(plan: &mut HandOverPlan, web_servers: &WebServers) {
    let stored = HandOverPlan::read_in(FOLDER).unwrap_or_default();
    let is_first_install = !Path::new(CONFIG_DEFAULT).exists();
    plan.has_other_proxy = web_servers.has_other_proxy()
        && (is_first_install || stored.as_ref().is_some_and(|stored| stored.has_other_proxy));

    // A container that is down shows nothing, so the last survey of it still holds.
    if let Some(stored) = stored.filter(|stored| stored.container.is_some() && web_servers.is_silent()) {
        plan.container = stored.container;
        plan.copied = stored.copied;
        plan.forbidden = stored.forbidden;
        return;
    }

    // A container that has yet to start is assumed to listen at the usual port.
    let challenges = Challenges { is_unread: true, ..Challenges::default() };
    let awaited = web_servers.is_absent().then_some(Container { port: 443, challenges });
    plan.container = web_servers.container().or(awaited);
    plan.copied = web_servers.copied();

    let is_safe = |name: &&String| {
        web_servers.flaws(plan, name, true).iter().all(|flaw| !flaw.forbids() && *flaw != Flaw::Unreadable)
    };
    plan.forbidden =
        plan.sites.iter().flat_map(SharedSite::all_names).filter(|name| !is_safe(name)).cloned().collect();
}

/// The part of the plan that follows from picored's configuration.
fn plan(config: &Config, own: &Server) -> HandOverPlan {
    let mut plan = HandOverPlan {
        node: own.name.to_string(),
        marks: MARKS.into(),
        marks_in_memory: Some(MARKS_IN_MEMORY.into()),
        has_real_tests: true,
        forbidden: Vec::new(),
        is_waived: config.agent.safety.without.contains(&Waiver::HandOver),
        has_other_proxy: false,
        peers: Vec::new(),
        sites: Vec::new(),
        container: None,
        copied: Copied::default(),
    };

    // A name belongs to one app: the one whose handler updates its DNS records, or else the first that checks it.
    let managed = lookup::managed(config);
    let mut apps = Vec::from_iter(&own.apps);
    // `false` sorts first, so the apps with such a handler get their names first.
    apps.sort_by_key(|(app, _)| !managed.iter().any(|name| name.handler.has_app(app)));
    let mut taken = BTreeSet::new();

    for (app, addresses) in apps {
        let mut names = Vec::from_iter(names_of_app(config, app));
        names.retain(|name| is_tested(config, app, name) && !taken.contains(name));
        taken.extend(names.iter().cloned());
        let peers = peers_for(config, own, app);
        let Some(&addr) = addresses.iter().min_by_key(|addr| addr.is_ipv6()) else { continue };

        if !names.is_empty() && !peers.is_empty() {
            let peers = peers.into_iter().map(|peer| position_in(&mut plan.peers, peer)).collect();
            let policy = policy_of(config, app);
            plan.sites.push(SharedSite {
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
    plan
}

/// Whether the hand-over covers this name. It must not be among the app's untested names, and must be safe as a folder's
/// name.
fn is_tested(config: &Config, app: &str, name: &str) -> bool {
    let mut apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    name.starts_with(char::is_alphanumeric)
        && !name.contains('/')
        && !apps.any(|app| app.check.names.untested.contains(&name.into()))
}

/// The app's peers, in order: the servers in `prefer`, and then those that follow this one in the configuration, as in a
/// ring.
fn peers_for(config: &Config, own: &Server, app: &str) -> Vec<Peer> {
    let ring = config.servers.iter().cycle().skip_while(|server| server.name != own.name);
    let others = ring.skip(1).take(config.servers.len() - 1);
    let mut peers = Vec::from_iter(others.filter_map(|other| as_peer(own, other, app)));

    if let Some(backup) = policy_of(config, app).and_then(|policy| policy.backup.as_ref()) {
        peers.sort_by_key(|peer| {
            backup.prefer.iter().position(|name| **name == *peer.node).unwrap_or(usize::MAX)
        });
    }
    peers.truncate(PEERS_MAX);
    peers
}

/// The other server as a peer, if it has an address for the app in a family that this server has too. IPv4 is preferred.
fn as_peer(own: &Server, other: &Server, app: &str) -> Option<Peer> {
    let has_family = |addr: &&IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let addr = *other.addresses(app).iter().filter(has_family).min_by_key(|addr| addr.is_ipv6())?;
    Some(Peer { node: other.name.to_string(), addr })
}

fn policy_of<'a>(config: &'a Config, app: &str) -> Option<&'a AppPolicy> {
    config.agent.apps.iter().find(|other| *other.check.name == *app).map(|settings| &settings.policy)
}

/// Returns the peer's position in the list, and appends the peer if it is new.
fn position_in(peers: &mut Vec<Peer>, peer: Peer) -> usize {
    peers.iter().position(|known| *known == peer).unwrap_or_else(|| {
        peers.push(peer);
        peers.len() - 1
    })
}

fn all_addresses(server: &Server) -> impl Iterator<Item = IpAddr> {
    server.apps.iter().flat_map(|(_, addresses)| addresses).chain(&server.addrs).copied()
}

/// The public address that this server's connections to the peer come from. A private one is left out, because it may be a
/// stranger's at the peer's provider. Connecting a UDP socket sends nothing.
fn source_towards(peer: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((peer, 443)).ok()?;
    Some(socket.local_addr().ok()?.ip()).filter(|source| !is_private(*source))
}

fn ca_file<'a>(config: &'a Config, site: &SharedSite) -> Option<&'a str> {
    https_checks(config, &site.app).into_iter().find_map(|request| request.tls.as_ref()?.ca_file.as_deref())
}
