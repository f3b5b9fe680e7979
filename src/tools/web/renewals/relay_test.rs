//! Tests the relay for certificates, by playing the CA.
//!
//! The set-up gives each server a test *token*, a file like the one that an ACME client writes for a challenge. The test asks
//! each server of the site, at port 80, for the token of this server, which is called `own` here. Another server can answer
//! only if its relay fetches the token from here.

use core::time::Duration;
use std::fs;
use std::time::Instant;

use serde::Serialize;

use super::shared_names::{SharedName, reachable};
use crate::check::attempt::{Body, HttpTarget, Outcome, Target, Tls};
use crate::config::{Config, Server};
use crate::driver::blocking;
use crate::tools::host::page::Page;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::answer_of;
use crate::tools::web::render::relay::{FOLDER, TOKEN_CONTENT};
use crate::tools::web::request::is_from;
use crate::tools::web::servers::WebServers;

/// The time limit for one request. It is long because each dead server delays the relay by 2 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for the whole test, in which the delays of many names add up.
const TEST_TIME_MAX: Duration = Duration::from_mins(1);

/// A reason why this server's certificates might not renew.
#[derive(Serialize)]
pub struct RenewalFault {
    /// The server on which to fix the fault.
    pub server: String,
    /// The fault in words, for the operator.
    pub text: String,
    /// Set if the likely cause is that the web server on `server` does not include the relay.
    pub lacks_include: bool,
    /// Set unless the only evidence is a missing answer.
    #[serde(skip)]
    pub is_certain: bool,
}

impl RenewalFault {
    /// A fault that is known to make renewals fail.
    pub fn certain(server: &Server, text: String) -> Self {
        Self { server: server.name.to_string(), text, lacks_include: false, is_certain: true }
    }

    /// A fault that may only be a delay or a missing answer.
    fn possible(server: &Server, text: String) -> Self {
        Self { is_certain: false, ..Self::certain(server, text) }
    }
}

/// Tests this server's files, then its own answer, and then each other server. It stops at a fault of this server.
///
/// `shared` has the host names to test, and `renewals` the certificates that this server renews.
pub fn faults(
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
    let others = config.servers.iter().filter(|server| server.name != own.name && !server.is_absent);
    others.filter_map(|server| first_fault(own, server, shared, deadline)).collect()
}

/// A fault of this server that shows without sending a request. A renewal's `source` is where the ACME client puts its
/// tokens, usually a folder.
fn fault_in_files(own: &Server, shared: &[SharedName<'_>], renewals: &[Renewal]) -> Option<RenewalFault> {
    let renewals = Vec::from_iter(
        renewals.iter().filter(|renewal| shared.iter().any(|shared| shared.name == renewal.name)),
    );

    for Renewal { client, name, source, .. } in &renewals {
        if source == Renewal::OTHER {
            let text = format!(
                "{client} renews {name} in a way that cannot be relayed; use HTTP-01 with a webroot, or DNS-01"
            );
            return Some(RenewalFault::certain(own, text));
        }
    }

    // The relay is written for all web servers, so nginx's file shows its folders whichever one is in use.
    let Ok(relay) = fs::read_to_string(format!("{FOLDER}/nginx.conf")) else {
        let text = format!(
            "the CA may ask another server for the token; let `picored install` or deploy write {FOLDER} first"
        );
        return Some(RenewalFault { lacks_include: true, ..RenewalFault::certain(own, text) });
    };

    for Renewal { client, source, .. } in &renewals {
        let is_folder = source.starts_with('/');
        if is_folder && !relay.contains(&format!(" {source}/")) {
            let text = format!(
                "the relay lacks {client}'s folder {source}; run `picored install` or scripts/deploy"
            );
            return Some(RenewalFault::certain(own, text));
        }
    }
    None
}

/// Requests the token of `own` from the server `asked`, as the CA would, for each host name and each address. Returns
/// the first fault.
fn first_fault(
    own: &Server,
    asked: &Server,
    shared: &[SharedName<'_>],
    deadline: Instant,
) -> Option<RenewalFault> {
    // The token's file name is made from the name of its server.
    let path = format!("/.well-known/acme-challenge/{}", answer_of(&own.name));

    for SharedName { name, app } in shared {
        for addr in reachable(own, asked, app) {
            if Instant::now() > deadline {
                return Some(RenewalFault::possible(asked, format!("there was no time left to test {name}")));
            }

            let mut request = HttpTarget::new((addr, 80).into(), name, &path);
            request.body = Body::Equals(TOKEN_CONTENT.into());
            request.status = vec![200];
            // Behind NAT, this flag sends a request for this server's own public address to localhost.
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

/// Whether a request whose `outcome` was a wrong status or body has reached this server anyway. Traefik cannot send the
/// token's text, and names its server in a header instead. The request is repeated to read that header.
fn has_answer_in_header(request: &HttpTarget, outcome: &Outcome, own: &Server) -> bool {
    matches!(outcome, Outcome::Mismatch(..) | Outcome::Wrong(_))
        && Page::fetch(request, REQUEST_TIMEOUT).is_ok_and(|page| is_from(&page, &own.name))
}

/// Requests the token. If the relay works only behind the redirect to HTTPS, this follows the redirect and, like the CA,
/// accepts any certificate.
fn fetch(mut request: HttpTarget) -> Outcome {
    let outcome = send(request.clone());
    let may_be_behind_redirect = matches!(outcome, Outcome::Wrong(_) | Outcome::Mismatch(..))
        && WebServers::find(None).relays_behind_redirect();
    if !may_be_behind_redirect || !is_redirected(&request) {
        return outcome;
    }

    request.addr.set_port(443);
    request.tls = Some(Tls { any_certificate: true, ..Tls::default() }.into());
    let over_https = send(request);
    if over_https.passed() { over_https } else { outcome }
}

/// Whether the request is answered with a redirect.
fn is_redirected(request: &HttpTarget) -> bool {
    send(HttpTarget { status: vec![301, 302, 307, 308], body: Body::Any, ..request.clone() }).passed()
}

/// Makes the request as a health check does. It passes if the status and the body are those that the request expects.
fn send(request: HttpTarget) -> Outcome {
    blocking::attempt(&Target::Http(request.into()), REQUEST_TIMEOUT)
}
