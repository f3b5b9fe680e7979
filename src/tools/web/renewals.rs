//! Finds out whether this server can renew its certificates, whichever server the CA asks for the token.
//!
//! `install` and deploy write the relay (etc/docs/certificates.md), and give each server a token for this test.
//!
//! A *token* is the file that the CA requests to see who controls a name. A renewal's *source* is where the ACME client
//! puts it, usually a folder. The test plays the CA: it asks each server at port 80 for this server's test token. Another
//! server can only answer if its relay fetches the token from here.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Instant;

use serde::Serialize;

use crate::check::attempt::{Body, HttpTarget, Outcome, Target, Tls};
use crate::config::{Config, Server};
use crate::driver::blocking;
use crate::driver::disk::files;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tools::host::page::Page;
use crate::tools::host::program;
use crate::tools::web::facts::learned::{Renewal, Renewals};
use crate::tools::web::facts::plan::answer_of;
use crate::tools::web::names::names_of_app;
use crate::tools::web::render::relay::{FOLDER, PEERS_MAX, TOKEN_CONTENT};
use crate::tools::web::report::warning;
use crate::tools::web::request::is_from;
use crate::tools::web::servers::{LineAdvice, WebServers};

pub const RENEWALS: &str = "__renewals";

/// The time limit for one request. It is long because each dead server delays the relay by 2 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for the whole test, in which the delays of many names add up.
const TEST_TIME_MAX: Duration = Duration::from_secs(60);

/// The output of `__renewals`, from which deploy makes this server's relay.
#[derive(Serialize)]
pub struct RenewalSurvey<'a> {
    /// Whether this server needs the other servers to relay its challenges.
    pub is_needed: bool,
    renewals: &'a [Renewal],
    names: BTreeSet<String>,
    peers: Vec<IpAddr>,
    token: String,
    pub faults: Vec<RenewalFault>,
    /// For each web server, the advice on how to include the relay.
    pub includes: Vec<String>,
}

/// A reason why this server's certificates might not renew.
#[derive(Serialize)]
pub struct RenewalFault {
    /// The server on which to fix the fault.
    pub server: String,
    pub text: String,
    /// Set if the likely cause is that this server's web server does not include the relay.
    pub lacks_include: bool,
    /// Set unless the only evidence is a missing answer.
    #[serde(skip)]
    is_certain: bool,
}

impl RenewalFault {
    /// A fault that is known to make renewals fail.
    fn certain(server: &Server, text: String) -> Self {
        Self { server: server.name.to_string(), text, lacks_include: false, is_certain: true }
    }

    /// A fault that may only be a delay or a missing answer.
    fn possible(server: &Server, text: String) -> Self {
        Self { is_certain: false, ..Self::certain(server, text) }
    }
}

/// A name that this server shares with others.
struct SharedName<'a> {
    name: String,
    app: &'a str,
}

/// Finds the names whose certificates this server renews over HTTP. Only root can read the files of some ACME clients.
pub fn find() -> Vec<Renewal> {
    program::script_output(include_str!("acme-clients.sh"))
        .lines()
        .filter_map(parse_renewal)
        .chain(WebServers::find(None).renewals())
        .collect()
}

/// Reads one line that `acme-clients.sh` has printed.
fn parse_renewal(line: &str) -> Option<Renewal> {
    let (client, rest) = line.split_once(' ')?;
    let (name, source) = rest.split_once(' ')?;
    Some(Renewal::new(client, name, source))
}

/// The servers that are known to make a renewal fail, for the daemon. A server that does not answer is left out.
pub fn failing_servers(path: &Path) -> Vec<String> {
    let renewals = find();
    if renewals.is_empty() {
        return Vec::new();
    }
    let Ok((config, _)) = files::load_parts(path) else { return Vec::new() };
    let Some(survey) = survey(&config, &renewals) else { return Vec::new() };

    if !renewals.iter().any(|renewal| survey.names.contains(&renewal.name)) {
        return Vec::new();
    }
    survey.faults.into_iter().filter(|fault| fault.is_certain).map(|fault| fault.server).collect()
}

/// `picored __renewals FILE`. It prints `null` if this server shares no name.
pub fn list(path: &Path) -> Result<String, String> {
    let (config, _) = files::load_staged(path).map_err(|error| error.text(""))?;
    Ok(json::text(&survey(&config, &find())) + "\n")
}

impl Renewals {
    /// Surveys this server with the configuration at `path`, as `__renewals` does for deploy.
    pub fn of(path: &Path) -> Result<Self, String> {
        Ok(json::read(&list(path)?).unwrap_or_default())
    }

    /// Tests the relay, and returns the result for the operator. It is `None` if this server shares no name.
    pub fn test_relay(path: &Path) -> Option<String> {
        let (config, _) = files::load_staged(path).ok()?;
        let faults = survey(&config, &find())?.faults;
        let faults = Vec::from_iter(faults.iter().map(|fault| format!("{}: {}", fault.server, fault.text)));

        let heading =
            "certificates may fail to renew. See certificates.md for what each server needs at port 80.";
        let success = "Certificates can renew: every server passes the CA's request on to this one.";
        Some(warning(heading, &faults).unwrap_or_else(|| success.into()))
    }
}

/// Collects what this server's relay is made from, and tests the relay. Returns `None` if this server shares no name.
pub fn survey<'a>(config: &Config, renewals: &'a [Renewal]) -> Option<RenewalSurvey<'a>> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;
    let mut shared = shared_names(config, own, renewals);
    let names = shared.iter().map(|shared| shared.name.clone()).collect();
    let others = config.servers.iter().filter(|server| server.name != own.name);
    let peers: Vec<_> = others.filter_map(|server| relay_address(own, server, &shared)).collect();
    if shared.is_empty() {
        return None;
    }

    // Only the names that this server renews need the relay. There is one exception: if it renews none but has the relay's
    // folder, it may be about to get its first certificate, so all names stay.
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
        vec![RenewalFault::certain(own, text)]
    } else {
        faults(config, own, &shared, renewals)
    };
    let advice = |line: LineAdvice| format!("{} (for the relay alone: {})", line.advice, line.relay_alone);
    let includes = WebServers::find(None).lines().into_iter().map(advice).collect();
    Some(RenewalSurvey { is_needed, renewals, names, peers, token: answer_of(&own.name), faults, includes })
}

fn shared_names<'a>(config: &Config, own: &'a Server, renewals: &[Renewal]) -> Vec<SharedName<'a>> {
    let mut shared = Vec::new();
    for (app, _) in &own.apps {
        // A server that is now alone still counts if it has a relay, because the retired servers must be removed from that.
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

/// The address at which the relay asks the other server. IPv4 is preferred, because a web server more often lacks a
/// listener for IPv6.
fn relay_address(own: &Server, other: &Server, shared: &[SharedName<'_>]) -> Option<IpAddr> {
    shared.iter().flat_map(|shared| reachable(own, other, shared.app)).min_by_key(IpAddr::is_ipv6)
}

/// The other server's addresses in the families that this server has. If there are none, all its addresses.
fn reachable(own: &Server, other: &Server, app: &str) -> Vec<IpAddr> {
    let has_family = |addr: &IpAddr| own.addresses(app).iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let mut addresses = other.addresses(app).to_vec();
    if addresses.iter().any(has_family) {
        addresses.retain(has_family);
    }
    addresses
}

/// Tests this server's files, then its own answer, and then each other server. It stops at a fault of this server.
fn faults(
    config: &Config,
    own: &Server,
    shared: &[SharedName<'_>],
    renewals: &[Renewal],
) -> Vec<RenewalFault> {
    if let Some(fault) = fault_in_files(own, shared, renewals) {
        return vec![fault];
    }

    // If this server does not serve its token, the others cannot fetch it.
    let deadline = Instant::now() + TEST_TIME_MAX;
    if let Some(fault) = first_fault(own, own, shared, deadline) {
        return vec![fault];
    }
    let others = config.servers.iter().filter(|server| server.name != own.name);
    others.filter_map(|server| first_fault(own, server, shared, deadline)).collect()
}

/// A fault of this server that shows without sending a request.
fn fault_in_files(own: &Server, shared: &[SharedName<'_>], renewals: &[Renewal]) -> Option<RenewalFault> {
    let mut of_shared_names =
        renewals.iter().filter(|renewal| shared.iter().any(|shared| shared.name == renewal.name));

    if let Some(Renewal { client, name, .. }) =
        of_shared_names.clone().find(|renewal| renewal.source == Renewal::OTHER)
    {
        let text = format!(
            "{client} renews {name} in a way that cannot be relayed; use HTTP-01 with a webroot, or DNS-01"
        );
        return Some(RenewalFault::certain(own, text));
    }

    // The relay is written for all web servers, so nginx's file shows its folders whichever one is in use.
    let Ok(snippet) = fs::read_to_string(format!("{FOLDER}/nginx.conf")) else {
        let text = format!(
            "the CA may ask another server for the token; let `picored install` or deploy write {FOLDER} first"
        );
        return Some(RenewalFault { lacks_include: true, ..RenewalFault::certain(own, text) });
    };

    let Renewal { client, source, .. } = of_shared_names.find(|Renewal { source, .. }| {
        source.starts_with('/') && !snippet.contains(&format!(" {source}/"))
    })?;
    let text = format!("the relay lacks {client}'s folder {source}; run `picored install` or scripts/deploy");
    Some(RenewalFault::certain(own, text))
}

/// Asks a server for this server's token, as the CA would.
fn first_fault(
    own: &Server,
    asked: &Server,
    shared: &[SharedName<'_>],
    deadline: Instant,
) -> Option<RenewalFault> {
    let path = format!("/.well-known/acme-challenge/{}", answer_of(&own.name));

    for SharedName { name, app } in shared {
        for addr in reachable(own, asked, app) {
            if Instant::now() > deadline {
                return Some(RenewalFault::possible(asked, format!("there was no time left to test {name}")));
            }

            let mut request = HttpTarget::new((addr, 80).into(), name, &path);
            request.body = Body::Equals(TOKEN_CONTENT.into());
            request.status = vec![200];
            request.is_published = asked.name == own.name;
            let outcome = fetch(request.clone());
            if !outcome.passed() && !has_answer_in_header(&request, &outcome, own) {
                let text =
                    format!("port 80 of {addr} does not relay challenges for {name}: {}", outcome.text());
                if outcome.is_wrong_answer() {
                    return Some(RenewalFault { lacks_include: true, ..RenewalFault::certain(asked, text) });
                }
                return Some(RenewalFault::possible(asked, text));
            }
        }
    }
    None
}

/// Whether a request that has failed its check still has this server's answer. A web server that cannot send the token's
/// text answers with a header.
fn has_answer_in_header(request: &HttpTarget, outcome: &Outcome, own: &Server) -> bool {
    matches!(outcome, Outcome::Mismatch(..) | Outcome::Wrong(_))
        && Page::fetch(request, REQUEST_TIMEOUT).is_ok_and(|page| is_from(&page, &own.name))
}

/// Requests the token. If the relay works only behind the redirect to HTTPS, this follows the redirect and, like the CA,
/// accepts any certificate.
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
    let over_https = send(request);
    if over_https.passed() { over_https } else { outcome }
}
