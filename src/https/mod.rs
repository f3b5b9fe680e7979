//! Makes one HTTPS request in a child process, because the daemon itself runs no TLS. `check/https/` has the input and
//! the output. A daemon of version 0.7 or older starts this by the name `picored-https`.
//!
//! The *request* comes on standard input, and the *reply* with the check's outcome goes to standard output. The *answer* is
//! what the web server has sent. A request checks the local app, or is a *probe* of another server. The outcomes of probes
//! are compared between servers, so their texts get no added advice.

mod certificate;
mod client_cert;
mod errors;
mod file;
pub(crate) mod provider;
mod trust;

use core::time::Duration;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::sync::Arc;
use std::time::Instant;

use crate::check::attempt::{Expiry, HttpTarget, Outcome, Remarks, Target};
use crate::check::http::Exchange;
use crate::check::https::{PROGRAM, Trusted, parse_request, reply};
use crate::check::redirect;
use crate::config::address::{Host, host_port};
use crate::driver::net::request::Connection;
use crate::driver::net::{error_text, lacks_resources};
use crate::driver::os::exit;
use crate::limits::CONFIG_FILE_MAX;
use crate::text::passwords::hidden;
use crate::time::duration;
use crate::tools::host::page::{Recorder, WITH_ANSWER};
use ring::digest;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, Error};

use certificate::Certificate;
use client_cert::ClientCert;
use errors::explain;
use trust::Trust;

/// The request ends this much before the daemon's timeout, so that the reply can name the cause.
const MARGIN_MAX: Duration = Duration::from_millis(250);

const USAGE: &str =
    "picored runs this program for each check of the kind \"https\". To try a check, run `picored doctor`.";

/// `picored-https`. Returns the exit code.
pub fn main() -> u8 {
    let (text, code) = match std::env::args_os().nth(1) {
        None if !io::stdin().is_terminal() => return serve(),
        Some(word) if word == "--version" => {
            (format!("{PROGRAM} {}\n", env!("CARGO_PKG_VERSION")), exit::DONE)
        }
        Some(word) if word == "--help" => (format!("{USAGE}\n"), exit::DONE),
        _ => (format!("{USAGE}\n"), exit::USAGE),
    };
    let _ = io::stdout().write_all(text.as_bytes());
    code
}

/// Makes the request on standard input, and prints the reply. Returns the exit code.
pub fn serve() -> u8 {
    let mut answer = None;
    let text = run(&mut answer).unwrap_or_else(|failure| reply(&failure, None));

    let mut out = io::stdout();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.write_all(&answer.unwrap_or_default()));
    exit::DONE
}

/// Reads the request, makes it, and returns the reply. An error means that the request was not begun. If the caller
/// asks for the server's raw answer ([`WITH_ANSWER`]), that is put into `answer`.
fn run(answer: &mut Option<Vec<u8>>) -> Result<String, Outcome> {
    let mut text = String::new();
    let _ = io::stdin().take(4 * CONFIG_FILE_MAX as u64).read_to_string(&mut text);
    if text.starts_with(WITH_ANSWER) {
        // A NUL separates the reply from the answer.
        *answer = Some(vec![0]);
    }
    let unreadable =
        || untried(format!("{PROGRAM} cannot read the request; install the version that came with picored"));
    let (mut target, timeout, trusted) =
        parse_request(text.trim_start_matches(WITH_ANSWER)).ok_or_else(unreadable)?;
    let tls = &target.tls.clone().ok_or_else(unreadable)?;
    let provider = provider::provider();
    let client_cert = Arc::new(ClientCert::load(tls.client_cert.as_deref(), &provider).map_err(untried)?);
    let algorithms = provider.signature_verification_algorithms;

    let limit = TimeLimit { timeout, began: Instant::now() };
    let (outcome, session, trust) = loop {
        // Each name may have a chain of its own, and a `Trust` verifies only one.
        let trust = Arc::new(Trust::open(tls, Trusted(trusted.0.clone()), algorithms).map_err(untried)?);
        let mut session = session(&target, provider.clone(), trust.clone(), client_cert.clone())?;
        match ask(&mut session, &target, limit, answer.as_mut()) {
            Ok(RequestEnd::Redirect(next)) => target = next,
            Ok(RequestEnd::Final(outcome)) | Err(outcome) => {
                break (redirect::noted(&target, outcome), session, trust);
            }
        }
    };

    let text = outcome.text();
    let lacks_client_cert = client_cert.is_missed() && !tls.is_probe;
    let outcome = match &outcome {
        Outcome::Pass(_) | Outcome::PassWith(..) | Outcome::Mismatch(..) if !tls.any_certificate => {
            with_expiry(outcome, &session)
        }
        Outcome::Fail(_) | Outcome::Wrong(_) | Outcome::NoStatus(_) if lacks_client_cert => {
            let kind = if matches!(outcome, Outcome::Wrong(_)) { Outcome::Wrong } else { Outcome::Fail };
            kind(format!("{text}; the server asks for a client certificate: set \"client_cert\"").into())
        }
        _ => outcome,
    };
    Ok(reply(&outcome, trust.newly_trusted()))
}

fn session(
    target: &HttpTarget,
    provider: Arc<CryptoProvider>,
    trust: Arc<Trust>,
    client_cert: Arc<ClientCert>,
) -> Result<ClientConnection, Outcome> {
    let name = match host_port(&target.host).map_err(untried)? {
        (Host::Ip(ip), _) => ip.into(),
        (Host::Name(name), _) => ServerName::try_from(name.trim_end_matches('.').to_owned())
            .map_err(|_| untried(format!("TLS does not allow the name {name}")))?,
    };
    let internal = |error: Error| untried(error.to_string());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(internal)?
        .dangerous()
        .with_custom_certificate_verifier(trust)
        .with_client_cert_resolver(client_cert);
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config.resumption = Resumption::disabled();
    ClientConnection::new(Arc::new(config), name).map_err(internal)
}

/// The time for a request and its redirect together.
#[derive(Clone, Copy)]
struct TimeLimit {
    timeout: Duration,
    began: Instant,
}

impl TimeLimit {
    fn left(self) -> Duration {
        let usable = self.timeout - MARGIN_MAX.min(self.timeout / 10);
        usable.saturating_sub(self.began.elapsed()).max(Duration::from_millis(1))
    }
}

enum RequestEnd {
    Final(Outcome),
    Redirect(HttpTarget),
}

/// Whether only the TLS handshake is tested, without an HTTP request. Then only an error of TLS is a failure, and a server
/// that does not answer counts as not tried.
fn is_handshake_only(target: &HttpTarget) -> bool {
    target.tls.as_ref().is_some_and(|tls| tls.is_handshake_only)
}

/// Connects to the server and completes the TLS handshake.
fn connect(
    session: &mut ClientConnection,
    target: &HttpTarget,
    limit: TimeLimit,
) -> Result<Connection, Outcome> {
    let within = duration::exact(limit.timeout);
    let connection = Connection::open(&Target::Http(target.clone().into()), limit.left());
    let connection = connection.map_err(|error| match error.kind() {
        _ if lacks_resources(&error) || is_handshake_only(target) => untried(error_text(&error)),
        ErrorKind::TimedOut => fail(format!("no answer from {} within {within}", target.place())),
        ErrorKind::ConnectionRefused => {
            Outcome::Closed(format!("{} at {}", error_text(&error), target.place()).into())
        }
        _ => fail(format!("{} at {}", error_text(&error), target.place())),
    })?;
    let mut socket = &connection;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| match error.kind() {
            // rustls reports all errors of TLS as `InvalidData`.
            kind if is_handshake_only(target) && kind != ErrorKind::InvalidData => {
                untried(error_text(&error))
            }
            ErrorKind::TimedOut => fail(format!("no TLS handshake within {within}")),
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                fail("the server closed the connection during the TLS handshake".into())
            }
            _ => explain(&error, target),
        })?;
    }
    Ok(connection)
}

/// Makes one request on a new connection. The server's answer is also recorded in `bytes`, if that is given.
fn ask(
    session: &mut ClientConnection,
    target: &HttpTarget,
    limit: TimeLimit,
    bytes: Option<&mut Vec<u8>>,
) -> Result<RequestEnd, Outcome> {
    let connection = connect(session, target, limit)?;
    let mut socket = &connection;
    let mut exchange = Exchange::new(target);
    let outcome = if is_handshake_only(target) {
        Ok(Outcome::Pass("connected".into()))
    } else {
        let stream = rustls::Stream::new(session, &mut socket);
        connection.exchange(&mut Recorder { stream, bytes }, &mut exchange)
    };
    session.send_close_notify();
    let _ = session.write_tls(&mut socket);

    let outcome = outcome.map_err(|error| match error.kind() {
        ErrorKind::TimedOut => fail(format!("no answer within {}", duration::exact(limit.timeout))),
        _ => explain(&error, target),
    })?;
    Ok(match redirect::follow(target, &outcome, exchange.location()) {
        Some(next) => RequestEnd::Redirect(next),
        None => RequestEnd::Final(with_location(outcome, target, exchange.location())),
    })
}

/// Adds the target of a redirect to the text of a failure.
fn with_location(outcome: Outcome, target: &HttpTarget, location: Option<&str>) -> Outcome {
    let is_probe = target.tls.as_ref().is_some_and(|tls| tls.is_probe);
    if is_probe {
        return outcome;
    }
    match (outcome, location) {
        // The redirect's target is not shown if the check sends headers. They may hold a secret, and a login page may
        // repeat it in its address.
        (Outcome::Wrong(text), Some(_)) if !target.extras.headers.is_empty() => {
            Outcome::Wrong(format!("{text}, a redirect; check the URL and \"headers\"").into())
        }
        (Outcome::Wrong(text), Some(to)) => Outcome::Wrong(
            format!("{text}, a redirect to {}; check a page that does not redirect", hidden(to)).into(),
        ),
        (outcome, _) => outcome,
    }
}

/// Adds the certificate's expiry and hash to the remarks. The text of a pass also mentions the expiry.
fn with_expiry(outcome: Outcome, session: &ClientConnection) -> Outcome {
    let Some([der, ..]) = session.peer_certificates() else { return outcome };
    let Some(certificate) = Certificate::parse(der) else { return outcome };
    let (text, now) = (outcome.text(), UnixTime::now().as_secs());
    let end = Expiry::new(certificate.not_before, certificate.not_after, now);

    let hash = digest::digest(&digest::SHA256, der);
    let certificate_hash = hash.as_ref().first_chunk().copied().map_or(0, u32::from_be_bytes);
    let remarks = Remarks { certificate: Some(end), certificate_hash, ..outcome.remarks() };
    if !outcome.passed() {
        return outcome.with_remarks(remarks);
    }

    let expiry = match end.at.saturating_sub(now) / 3_600 {
        hours @ ..48 => format!("the certificate expires in {hours} hours"),
        hours => format!("the certificate expires in {} days", hours / 24),
    };
    let text = match end.is_near {
        true => format!("WARNING: {expiry}; check its renewal. {text}"),
        false => format!("{text}, {expiry}"),
    };
    Outcome::PassWith(text.into(), remarks)
}

fn fail(text: String) -> Outcome {
    Outcome::Fail(text.into())
}

/// The outcome for a local problem, which proves nothing about the server.
fn untried(text: String) -> Outcome {
    Outcome::NoResources(text.into())
}
