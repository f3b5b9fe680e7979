//! Finds the facts from which picored's files for this server's web server are made.
//!
//! The result is a *survey*, from which `install` and deploy render the files that the web server includes. Its main part
//! is the *plan*: the sites that this server shares with other servers, their host names, and their *peers*, which are the
//! servers that visitors can be handed over to. The rest is read from the web server's own configuration.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::fs;
use std::net::UdpSocket;
use std::path::Path;

use super::sites;
use crate::config::{Config, Server};
use crate::driver::disk::files;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::net::advertise;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{Container, HandOverPlan, SharedSite, answer_of};
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::facts::trust::Trust;
use crate::tools::web::names::https_checks;
use crate::tools::web::servers::WebServers;
use crate::view::is_private;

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
    let mut plan = sites::plan(config, own);
    if plan.sites.is_empty() && !Path::new(FOLDER).exists() {
        return None;
    }

    let web_servers = WebServers::find(plan.addr());
    let caveat = if plan.sites.is_empty() { None } else { web_servers.caveat() };
    describe_web_server(&mut plan, &web_servers);

    let ca_files = Vec::from_iter(plan.sites.iter().map(|site| ca_file(config, site)));
    let local = local_address(own, &plan);
    let mut survey = WebSurvey {
        answer: answer_of(&own.name),
        servers: config.servers.iter().flat_map(all_addresses).collect(),
        sources: plan.peers.iter().filter_map(|peer| source_towards(peer.addr)).collect(),
        local,
        challenges: match &plan.container {
            Some(container) => container.challenges.clone(),
            None => web_servers.challenges(),
        },
        pools_file: web_servers.pools_file(),
        trust: Trust::new(&ca_files, plan.container.is_some()),
        lines: Vec::new(),
        wants_hand_over: stored_choice().or_else(|| choose(caveat?)),
        preparations: Vec::new(),
        warnings: Vec::new(),
        plan,
    };
    add_advice(&mut survey, config, &web_servers);
    Some(survey)
}

/// Adds what the operator should change in the web server. `safety.without` can turn the relay and the hand-over off.
fn add_advice(survey: &mut WebSurvey, config: &Config, web_servers: &WebServers) {
    survey.lines = web_servers.line_advice(survey);
    if survey.plan.sites.is_empty() {
        return;
    }

    let needs_relay = !config.agent.safety.without.contains(&Waiver::Relay);
    let needs_hand_over = !survey.plan.is_waived;
    if needs_relay || needs_hand_over {
        survey.preparations = web_servers.preparations(survey);
    }
    if needs_relay {
        survey.warnings = web_servers.warnings(survey);
    }
}

/// The address at which the web server can send a request to itself. A container does not have the host's address.
fn local_address(own: &Server, plan: &HandOverPlan) -> IpAddr {
    match all_addresses(own).find(|addr| addr.is_ipv4() && advertise::is_own(*addr)) {
        Some(addr) if plan.container.is_none() => addr,
        _ => Ipv4Addr::LOCALHOST.into(),
    }
}

/// Whether the operator has chosen the hand-over in an earlier set-up.
fn stored_choice() -> Option<bool> {
    Some(fs::read_to_string(format!("{FOLDER}/{CHOICE_FILE}")).ok()?.trim().eq_ignore_ascii_case("yes"))
}

/// Adds the facts about the web server to the plan: its container, its settings, and the names that it must not hand over.
fn describe_web_server(plan: &mut HandOverPlan, web_servers: &WebServers) {
    let stored = HandOverPlan::read_in(FOLDER).unwrap_or_default();
    let is_first_install = !Path::new(CONFIG_DEFAULT).exists();
    plan.has_other_proxy = web_servers.has_other_proxy()
        && (is_first_install || stored.as_ref().is_some_and(|stored| stored.has_other_proxy));

    // A container that is down shows nothing, so the last survey of it still applies.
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

    let names = plan.sites.iter().flat_map(SharedSite::all_names);
    plan.forbidden = names.filter(|name| !is_safe_to_hand_over(plan, web_servers, name)).cloned().collect();
}

/// Whether the web server's configuration can be read, and has nothing that forbids handing this name over.
fn is_safe_to_hand_over(plan: &HandOverPlan, web_servers: &WebServers, name: &str) -> bool {
    web_servers.flaws(plan, name, true).iter().all(|flaw| !flaw.forbids() && *flaw != Flaw::Unreadable)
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
