//! One connection to a web server: TCP, the TLS handshake, and one HTTP request.
//!
//! A failure at any step becomes the check's [`Outcome`]. `fail` blames the server, and `untried` means that the check
//! proves nothing about it.

use core::time::Duration;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Instant;

use super::advice::with_location;
use super::client_cert::ClientCert;
use super::errors::explain;
use super::trust::Trust;
use super::{fail, untried};
use crate::check::attempt::{HttpTarget, Outcome, Target};
use crate::check::http::Exchange;
use crate::check::redirect;
use crate::config::address::{Host, host_port};
use crate::driver::net::request::Connection;
use crate::driver::net::{error_text, lacks_resources};
use crate::time::duration;
use crate::tools::host::page::Recorder;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Error};

/// How much earlier than the check's timeout a request gives up. Otherwise the daemon would kill this process before it
/// can report the cause. For a short timeout, the margin is a tenth of it.
const MARGIN_MAX: Duration = Duration::from_millis(250);

/// The time for a request and its redirect together.
#[derive(Clone, Copy)]
pub(super) struct TimeLimit {
    timeout: Duration,
    began: Instant,
}

impl TimeLimit {
    pub fn starting_now(timeout: Duration) -> Self {
        Self { timeout, began: Instant::now() }
    }

    /// The time that is left, without the margin. It is never zero, which a socket refuses as a timeout.
    fn left(self) -> Duration {
        let usable = self.timeout - MARGIN_MAX.min(self.timeout / 10);
        usable.saturating_sub(self.began.elapsed()).max(Duration::from_millis(1))
    }
}

/// How one request has ended.
pub(super) enum RequestEnd {
    /// The check has this outcome.
    Final(Outcome),
    /// The server has sent a redirect that the check follows, with a further request to this target.
    Redirect(HttpTarget),
}

/// Prepares TLS for one connection to `target`.
pub(super) fn new_session(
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

/// Makes one request on a new connection. The server's answer is also recorded in `bytes`, if that is given.
pub(super) fn send_request(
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

/// Connects to the server and completes the TLS handshake.
fn connect(
    session: &mut ClientConnection,
    target: &HttpTarget,
    limit: TimeLimit,
) -> Result<Connection, Outcome> {
    let connection = Connection::open(&Target::Http(target.clone().into()), limit.left())
        .map_err(|error| connect_failure(&error, target, limit))?;

    let mut socket = &connection;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| handshake_failure(&error, target, limit))?;
    }
    Ok(connection)
}

/// The outcome if the TCP connection cannot be made.
fn connect_failure(error: &io::Error, target: &HttpTarget, limit: TimeLimit) -> Outcome {
    if lacks_resources(error) || is_handshake_only(target) {
        return untried(error_text(error));
    }
    let place = target.place();
    match error.kind() {
        ErrorKind::TimedOut => {
            fail(format!("no answer from {place} within {}", duration::exact(limit.timeout)))
        }
        ErrorKind::ConnectionRefused => Outcome::Closed(format!("{} at {place}", error_text(error)).into()),
        _ => fail(format!("{} at {place}", error_text(error))),
    }
}

/// The outcome if the TLS handshake fails.
fn handshake_failure(error: &io::Error, target: &HttpTarget, limit: TimeLimit) -> Outcome {
    // A test of only the handshake fails for errors of TLS alone, which rustls reports as `InvalidData`.
    if is_handshake_only(target) && error.kind() != ErrorKind::InvalidData {
        return untried(error_text(error));
    }
    match error.kind() {
        ErrorKind::TimedOut => fail(format!("no TLS handshake within {}", duration::exact(limit.timeout))),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
            fail("the server closed the connection during the TLS handshake".into())
        }
        _ => explain(error, target),
    }
}

/// Whether only the TLS handshake is tested, without an HTTP request. Then only an error of TLS is a failure, and a server
/// that does not answer counts as not tried.
fn is_handshake_only(target: &HttpTarget) -> bool {
    target.tls.as_ref().is_some_and(|tls| tls.is_handshake_only)
}
