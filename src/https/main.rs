//! `picored-https` makes one HTTPS request for the daemon, which has no TLS of its own. See `check/https.rs` for its
//! input and output.

mod certificate;
mod client_cert;
mod errors;
mod file;
mod trust;

use core::time::Duration;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::process::ExitCode;
use std::sync::Arc;

use picored::check::attempt::{Expiry, HttpTarget, Outcome, Remarks, Target};
use picored::check::http::Exchange;
use picored::check::https::{PROGRAM, parse_request, reply};
use picored::config::address::{Host, host_port};
use picored::driver::net::request::Connection;
use picored::driver::net::{error_text, lacks_resources};
use picored::limits::CONFIG_FILE_MAX;
use picored::text::passwords::hidden;
use picored::time::duration;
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

fn main() -> ExitCode {
    let (text, code) = match std::env::args_os().nth(1) {
        None if !io::stdin().is_terminal() => (run().unwrap_or_else(|failure| reply(&failure, None)), 0),
        Some(word) if word == "--version" => (format!("{PROGRAM} {}\n", env!("CARGO_PKG_VERSION")), 0),
        word => (format!("{USAGE}\n"), if word.is_some_and(|word| word == "--help") { 0 } else { 64 }),
    };
    let _ = io::stdout().write_all(text.as_bytes());
    code.into()
}

/// Returns the reply. An error means that the request was not begun.
fn run() -> Result<String, Outcome> {
    let mut text = String::new();
    let _ = io::stdin().take(4 * CONFIG_FILE_MAX as u64).read_to_string(&mut text);
    let unreadable =
        || untried(format!("{PROGRAM} cannot read the request; install the version that came with picored"));
    let (target, timeout, trusted) = parse_request(&text).ok_or_else(unreadable)?;
    let tls = target.tls.as_deref().ok_or_else(unreadable)?;
    // It is deprecated for lack of post-quantum key exchange. Web servers also offer the classic kinds.
    #[allow(deprecated)]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let client_cert = Arc::new(ClientCert::load(tls.client_cert.as_deref(), &provider).map_err(untried)?);
    let trust =
        Arc::new(Trust::open(tls, trusted, provider.signature_verification_algorithms).map_err(untried)?);
    let mut session = session(&target, provider, trust.clone(), client_cert.clone())?;
    let outcome = ask(&mut session, &target, timeout).unwrap_or_else(|failure| failure);
    let text = outcome.text();
    let lacks_client_cert = client_cert.is_missed() && !tls.is_probe;
    let outcome = match &outcome {
        _ if outcome.passed() && !tls.any_certificate => with_expiry(outcome, &session),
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

fn ask(session: &mut ClientConnection, target: &HttpTarget, timeout: Duration) -> Result<Outcome, Outcome> {
    let within = duration::exact(timeout);
    let connection =
        Connection::open(&Target::Http(target.clone().into()), timeout - MARGIN_MAX.min(timeout / 10));
    let connection = connection.map_err(|error| match error.kind() {
        _ if lacks_resources(&error) => untried(error_text(&error)),
        ErrorKind::TimedOut => fail(format!("no answer from {} within {within}", target.place())),
        ErrorKind::ConnectionRefused => {
            Outcome::Closed(format!("{} at {}", error_text(&error), target.place()).into())
        }
        _ => fail(format!("{} at {}", error_text(&error), target.place())),
    })?;
    let mut socket = &connection;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| match error.kind() {
            ErrorKind::TimedOut => fail(format!("no TLS handshake within {within}")),
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                fail("the server closed the connection during the TLS handshake".into())
            }
            _ => explain(&error, target),
        })?;
    }
    let mut exchange = Exchange::new(target);
    let outcome = connection.exchange(&mut rustls::Stream::new(session, &mut socket), &mut exchange);
    session.send_close_notify();
    let _ = session.write_tls(&mut socket);
    let is_probe = target.tls.as_ref().is_some_and(|tls| tls.is_probe);
    match (outcome, exchange.location().filter(|_| !is_probe)) {
        // A login page may have a header's value in its address.
        (Ok(Outcome::Wrong(text)), Some(_)) if !target.extras.headers.is_empty() => {
            Ok(Outcome::Wrong(format!("{text}, a redirect; check the URL and \"headers\"").into()))
        }
        (Ok(Outcome::Wrong(text)), Some(to)) => Ok(Outcome::Wrong(
            format!("{text}, a redirect to {}; check a page that does not redirect", hidden(to)).into(),
        )),
        (outcome, _) => outcome.map_err(|error| match error.kind() {
            ErrorKind::TimedOut => fail(format!("no answer within {within}")),
            _ => explain(&error, target),
        }),
    }
}

/// Adds to a pass how long the certificate lasts.
fn with_expiry(pass: Outcome, session: &ClientConnection) -> Outcome {
    let first = session.peer_certificates().and_then(|chain| chain.first());
    let Some(certificate) = first.and_then(|der| Certificate::parse(der)) else { return pass };
    let (text, now) = (pass.text(), UnixTime::now().as_secs());
    let end = Expiry::new(certificate.not_before, certificate.not_after, now);
    let expiry = match end.at.saturating_sub(now) / 3_600 {
        hours @ ..48 => format!("the certificate expires in {hours} hours"),
        hours => format!("the certificate expires in {} days", hours / 24),
    };
    let text = match end.is_near {
        true => format!("WARNING: {expiry}; check its renewal. {text}"),
        false => format!("{text}, {expiry}"),
    };
    Outcome::PassWith(text.into(), Remarks { certificate: Some(end), ..pass.remarks() })
}

fn fail(text: String) -> Outcome {
    Outcome::Fail(text.into())
}

fn untried(text: String) -> Outcome {
    Outcome::NoResources(text.into())
}
