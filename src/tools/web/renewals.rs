//! Finds out whether this server can renew its certificates, whichever server the CA asks for the token.
//!
//! `install` and deploy write the relay (etc/docs/certificates.md), and give each server a token for this test.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::check::attempt::{Body, HttpTarget, Outcome, Target, Tls};
use crate::config::{Config, Server};
use crate::driver::blocking;
use crate::driver::disk::files;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tools::host::page::Page;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::answer_of;
use crate::tools::web::names::names_of_app;
use crate::tools::web::render::relay::{FOLDER, PEERS_MAX, TOKEN_CONTENT};
use crate::tools::web::request::is_from;
use crate::tools::web::servers::{Line, WebServers};

pub const RENEWALS: &str = "__renewals";

/// Each dead server delays the relay by 2 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// With many names, those delays add up.
const TEST_TIME_MAX: Duration = Duration::from_secs(60);

/// The output of `__renewals`, from which deploy makes this server's relay.
#[derive(Serialize)]
pub struct Survey<'a> {
    pub is_needed: bool,
    renewals: &'a [Renewal],
    names: BTreeSet<String>,
    peers: Vec<IpAddr>,
    token: String,
    pub faults: Vec<Fault>,
    pub includes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Fault {
    /// The server on which to mend it.
    pub server: String,
    pub text: String,
    /// The likely cause is that its web server does not include the relay.
    pub lacks_include: bool,
    /// It does not rest on a missing answer.
    #[serde(skip)]
    is_certain: bool,
}

/// A name that this server shares with others.
struct SharedName<'a> {
    name: String,
    app: &'a str,
}

/// Only root can read the files of some clients.
pub fn find() -> Vec<Renewal> {
    let done =
        Command::new("/bin/sh").args(["-c", include_str!("acme-clients.sh")]).current_dir("/").output();
    let printed = done.map(|done| done.stdout).unwrap_or_default();

    let parse = |line: &str| {
        let (client, rest) = line.split_once(' ')?;
        rest.split_once(' ').map(|(name, source)| Renewal::new(client, name, source))
    };
    String::from_utf8_lossy(&printed)
        .lines()
        .filter_map(parse)
        .chain(WebServers::find(None).renewals())
        .collect()
}

/// The servers that are known to make a renewal fail, for the daemon. One that does not answer proves nothing.
pub fn failing_servers(path: &Path) -> Vec<String> {
    let renewals = find();
    let Some(Ok((config, _))) = (!renewals.is_empty()).then(|| files::load_parts(path)) else {
        return Vec::new();
    };

    let is_renewed =
        |survey: &Survey<'_>| renewals.iter().any(|renewal| survey.names.contains(&renewal.name));
    let faults = survey(&config, &renewals).filter(is_renewed).into_iter().flat_map(|survey| survey.faults);
    faults.filter(|fault| fault.is_certain).map(|fault| fault.server).collect()
}

/// `picored __renewals FILE`. It prints `null` if this server shares no name.
pub fn list(path: &Path) -> Result<String, String> {
    let (config, _) = files::load_staged(path).map_err(|error| error.text(""))?;
    Ok(json::text(&survey(&config, &find())) + "\n")
}

pub fn survey<'a>(config: &Config, renewals: &'a [Renewal]) -> Option<Survey<'a>> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;
    let mut shared = shared_names(config, own, renewals);
    let names = shared.iter().map(|shared| shared.name.clone()).collect();
    let others = config.servers.iter().filter(|server| server.name != own.name);
    let peers: Vec<_> = others.filter_map(|server| relay_address(own, server, &shared)).collect();
    if shared.is_empty() {
        return None;
    }

    // A server with the relay and no known client may be about to get its first certificate.
    let is_renewed = |shared: &SharedName<'_>| renewals.iter().any(|renewal| renewal.name == shared.name);
    if shared.iter().any(is_renewed) || !Path::new(FOLDER).exists() {
        shared.retain(is_renewed);
    }

    let is_needed = !shared.is_empty() && !config.agent.safety.without.contains(&Waiver::Relay);
    let faults = if !is_needed {
        Vec::new()
    } else if peers.len() > PEERS_MAX {
        let text =
            format!("the relay reaches only the first {} servers of a site; use DNS-01", PEERS_MAX + 1);
        vec![Fault { server: own.name.to_string(), text, lacks_include: false, is_certain: true }]
    } else {
        faults(config, own, &shared, renewals)
    };
    let advice = |line: Line| format!("{} (for the relay alone: {})", line.advice, line.relay_alone);
    let includes = WebServers::find(None).lines().into_iter().map(advice).collect();
    Some(Survey { is_needed, renewals, names, peers, token: answer_of(&own.name), faults, includes })
}

fn shared_names<'a>(config: &Config, own: &'a Server, renewals: &[Renewal]) -> Vec<SharedName<'a>> {
    let mut shared = Vec::new();
    for (app, _) in &own.apps {
        // The last server's relay must still lose the retired ones.
        let serving = config.servers.iter().filter(|server| !server.addresses(app).is_empty());
        if serving.count() < 2 && !Path::new(FOLDER).exists() {
            continue;
        }

        let mut names = names_of_app(config, app);
        // www may be a CNAME, which no handler has.
        for renewal in renewals {
            if renewal.name.strip_prefix("www.").is_some_and(|bare| names.contains(bare)) {
                names.insert(renewal.name.clone());
            }
        }
        shared.extend(names.into_iter().map(|name| SharedName { name, app }));
    }
    shared
}

/// Prefers IPv4, because a web server more often lacks a listener for IPv6.
fn relay_address(own: &Server, other: &Server, shared: &[SharedName<'_>]) -> Option<IpAddr> {
    shared.iter().flat_map(|shared| reachable(own, other, shared.app)).min_by_key(IpAddr::is_ipv6)
}

/// The other server's addresses in the families that this one has, or else all.
fn reachable(own: &Server, other: &Server, app: &str) -> Vec<IpAddr> {
    let has_family = |addr: &IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let mut addresses = other.addresses(app).to_vec();
    if addresses.iter().any(has_family) {
        addresses.retain(has_family);
    }
    addresses
}

fn faults(config: &Config, own: &Server, shared: &[SharedName<'_>], renewals: &[Renewal]) -> Vec<Fault> {
    let local = |text, lacks_include| {
        vec![Fault { server: own.name.to_string(), text, lacks_include, is_certain: true }]
    };

    let is_shared = |renewal: &&Renewal| shared.iter().any(|shared| shared.name == renewal.name);
    if let Some(Renewal { client, name, .. }) =
        renewals.iter().filter(is_shared).find(|it| it.source == Renewal::OTHER)
    {
        return local(
            format!(
                "{client} renews {name} in a way that cannot be relayed; use HTTP-01 with a webroot, or DNS-01"
            ),
            false,
        );
    }

    let Ok(snippet) = fs::read_to_string(format!("{FOLDER}/nginx.conf")) else {
        let text = format!(
            "the CA may ask another server for the token; let `picored install` or deploy write {FOLDER} first"
        );
        return local(text, true);
    };
    for Renewal { client, source, .. } in renewals.iter().filter(is_shared) {
        if source.starts_with('/') && !snippet.contains(&format!(" {source}/")) {
            return local(
                format!(
                    "the relay lacks {client}'s folder {source}; run `picored install` or scripts/deploy"
                ),
                false,
            );
        }
    }

    // If this server does not serve its token, the others cannot fetch it.
    let deadline = Instant::now() + TEST_TIME_MAX;
    if let Some(fault) = first_fault(own, own, shared, deadline) {
        return vec![fault];
    }
    let others = config.servers.iter().filter(|server| server.name != own.name);
    others.filter_map(|server| first_fault(own, server, shared, deadline)).collect()
}

/// Asks a server for this server's token, as the CA would.
fn first_fault(own: &Server, asked: &Server, shared: &[SharedName<'_>], deadline: Instant) -> Option<Fault> {
    let fault = |text, lacks_include| {
        Some(Fault { server: asked.name.to_string(), text, lacks_include, is_certain: lacks_include })
    };
    let path = format!("/.well-known/acme-challenge/{}", answer_of(&own.name));

    for SharedName { name, app } in shared {
        for addr in reachable(own, asked, app) {
            if Instant::now() > deadline {
                return fault(format!("there was no time left to test {name}"), false);
            }

            let mut request = HttpTarget::new((addr, 80).into(), name, &path);
            request.body = Body::Equals(TOKEN_CONTENT.into());
            request.status = vec![200];
            request.is_published = asked.name == own.name;
            let outcome = fetch(request.clone());
            if !outcome.passed() && !has_answer_in_header(&request, &outcome, own) {
                let text =
                    format!("port 80 of {addr} does not relay challenges for {name}: {}", outcome.text());
                return fault(text, outcome.is_wrong_answer());
            }
        }
    }
    None
}

fn has_answer_in_header(request: &HttpTarget, outcome: &Outcome, own: &Server) -> bool {
    matches!(outcome, Outcome::Mismatch(..) | Outcome::Wrong(_))
        && Page::fetch(request, REQUEST_TIMEOUT).is_ok_and(|page| is_from(&page, &own.name))
}

/// A relay may work only behind the redirect to HTTPS. Like the CA, this accepts any certificate there.
fn fetch(mut request: HttpTarget) -> Outcome {
    let send = |request: HttpTarget| blocking::attempt(&Target::Http(request.into()), REQUEST_TIMEOUT);
    let redirect = HttpTarget { status: vec![301, 302, 307, 308], body: Body::Any, ..request.clone() };

    let outcome = send(request.clone());
    if !matches!(outcome, Outcome::Wrong(_) | Outcome::Mismatch(..))
        || !WebServers::find(None).relays_behind_redirect()
        || !send(redirect).passed()
    {
        return outcome;
    }
    request.addr.set_port(443);
    request.tls = Some(Tls { any_certificate: true, ..Tls::default() }.into());
    Some(send(request)).filter(Outcome::passed).unwrap_or(outcome)
}
