//! Finds the facts from which picored's files for this server's web server are made.
//!
//! The result is a *survey*, from which `install` and deploy render the files that the web server includes. Its main part
//! is the *plan*: the sites that this server shares with other servers, their host names, and their *peers*, which are the
//! servers that visitors can be handed over to. The rest is read from the web server's own configuration.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::fs;
use std::net::UdpSocket;
use std::path::Path;

use super::{selinux, sites};
use crate::config::{Config, Server};
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::net::advertise;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tools::roster::{self, all_addresses};
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{Container, HandOverPlan, SharedSite, Sight, answer_of};
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::facts::trust::Trust;
use crate::tools::web::names::https_checks;
use crate::tools::web::renewals;
use crate::tools::web::servers::WebServers;
use crate::view::is_private;

/// The survey as a line of JSON, for the configuration file at `path`. It is empty if this server has never shared a
/// site.
pub fn text(path: &Path) -> Result<String, String> {
    let (config, _) = roster::load_staged(path).map_err(|error| error.text(""))?;
    // Nobody can be asked here, so the closure makes no choice.
    Ok(WebSurvey::of(&config, &|_| None).map(|survey| json::text(&survey) + "\n").unwrap_or_default())
}

impl WebSurvey {
    /// Surveys this server. Returns `None` if it has never shared a site.
    ///
    /// With Traefik, the operator must choose the hand-over after reading a warning, the *caveat*. If no choice is
    /// stored, `choose` is called with that warning. It returns the operator's answer, or `None` if he cannot be asked.
    pub fn of(config: &Config, choose: &dyn Fn(&str) -> Option<bool>) -> Option<Self> {
        survey(config, choose)
    }
}

/// See [`WebSurvey::of`].
fn survey(config: &Config, choose: &dyn Fn(&str) -> Option<bool>) -> Option<WebSurvey> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;
    let stored = HandOverPlan::read_in(FOLDER).unwrap_or_default();
    let mut plan = sites::plan(config, own);
    // The relay reads the marks too, so a server that needs only the relay also has a plan.
    if plan.sites.is_empty()
        && !Path::new(FOLDER).exists()
        && renewals::relay_addresses(config, own).is_none()
    {
        return None;
    }

    let web_servers = WebServers::find(plan.addr());
    let caveat = if plan.sites.is_empty() { None } else { web_servers.caveat() };
    describe_web_server(&mut plan, stored, &web_servers);
    plan.sight = sight(&plan, &web_servers);

    let ca_files = Vec::from_iter(plan.sites.iter().map(|site| ca_file(config, site)));
    let local = local_address(own, &plan);
    let fixed = config.servers.iter().filter(|server| server.is_fixed() && server.name != own.name);
    let mut survey = WebSurvey {
        answer: answer_of(&own.name),
        servers: config.servers.iter().filter(|server| !server.is_absent).flat_map(all_addresses).collect(),
        fixed_senders: fixed.flat_map(all_addresses).collect(),
        is_open: !roster::is_fixed(config),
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

/// The address at which the web server can send a request to itself. It is one of this server's IPv4 addresses that a
/// network interface really has, or else 127.0.0.1. A container always gets 127.0.0.1, because it does not have the
/// host's addresses. So does a server whose address changes.
fn local_address(own: &Server, plan: &HandOverPlan) -> IpAddr {
    match all_addresses(own).find(|addr| addr.is_ipv4() && advertise::is_own(*addr)) {
        Some(addr) if plan.container.is_none() && own.host.is_none() => addr,
        _ => Ipv4Addr::LOCALHOST.into(),
    }
}

fn sight(plan: &HandOverPlan, web_servers: &WebServers) -> Sight {
    if plan.container.is_some() || selinux::is_enforcing(selinux::FILE_SYSTEM.as_ref()) {
        Sight::Disk
    } else if web_servers.sees_no_other_processes() {
        Sight::Files
    } else {
        Sight::All
    }
}

/// Whether the operator has chosen the hand-over in an earlier set-up.
fn stored_choice() -> Option<bool> {
    Some(fs::read_to_string(format!("{FOLDER}/{CHOICE_FILE}")).ok()?.trim().eq_ignore_ascii_case("yes"))
}

/// Adds the facts about the web server to the plan: its container, its settings, and the names that it must not hand over.
fn describe_web_server(plan: &mut HandOverPlan, stored: Option<HandOverPlan>, web_servers: &WebServers) {
    let is_first_install = !Path::new(CONFIG_DEFAULT).exists();
    // A proxy that cannot hand over is recorded only by the first install, and then kept. So an upgrade does not make
    // an existing installation begin to warn.
    plan.has_other_proxy = web_servers.has_other_proxy()
        && (is_first_install || stored.as_ref().is_some_and(|stored| stored.has_other_proxy));

    // If the web server was in a container and nothing listens now (`is_silent`), the container is down. Its
    // configuration cannot be read then, so the stored facts still apply.
    if let Some(stored) = stored.filter(|stored| stored.container.is_some() && web_servers.is_silent()) {
        plan.container = stored.container;
        plan.copied = stored.copied;
        plan.forbidden = stored.forbidden;
        return;
    }

    // `is_absent` means that the web server may be a container that has yet to start. It is assumed to listen at the
    // usual port.
    let challenges = Challenges { is_unread: true, ..Challenges::default() };
    let awaited = web_servers.is_absent().then_some(Container { port: 443, challenges });
    plan.container = web_servers.container().or(awaited);
    plan.copied = web_servers.copied();

    let names = plan.sites.iter().flat_map(SharedSite::all_names);
    plan.forbidden = names.filter(|name| !is_safe_to_hand_over(plan, web_servers, name)).cloned().collect();
}

/// Whether the web server's configuration can be read, and has nothing that forbids handing this name over.
fn is_safe_to_hand_over(plan: &HandOverPlan, web_servers: &WebServers, name: &str) -> bool {
    // `true` asks for the flaws on the assumption that picored's line is in effect for the name.
    web_servers.flaws(plan, name, true).iter().all(|flaw| !flaw.forbids() && *flaw != Flaw::Unreadable)
}

/// The address that this server's connections to the peer come from, if it is public. The peer will trust requests from
/// it. A private address is left out, because in the peer's network it may belong to a stranger.
fn source_towards(peer: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Connecting a UDP socket makes the kernel choose the source address, and sends nothing.
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((peer, 443)).ok()?;
    Some(socket.local_addr().ok()?.ip()).filter(|source| !is_private(*source))
}

/// The first `ca_file` of the site's HTTPS checks.
fn ca_file<'a>(config: &'a Config, site: &SharedSite) -> Option<&'a str> {
    https_checks(config, &site.app).into_iter().find_map(|request| request.tls.as_ref()?.ca_file.as_deref())
}
