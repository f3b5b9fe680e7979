//! Sends requests with the library ureq.

use core::time::Duration;
use std::io::ErrorKind;
use std::sync::OnceLock;

use crate::driver::net::error_text;
use ureq::http;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector, SocksConnector, TcpConnector};
use ureq::{Agent, AsSendBody, Error, Timeout};

use super::eyeballs::HappyEyeballs;
use super::tls::TlsConnector;
use super::{HttpFault, HttpReply, HttpRequest, REPLY_MAX, proxy, trust};
use crate::dns::environment::Environment;

/// How long an idle connection is kept. If the server closed it just as a request is sent, that request would fail. So
/// this is shorter than the servers' own limits, of which Apache's 5 s is the lowest.
const IDLE_MAX: Duration = Duration::from_secs(4);
/// The size of each of a connection's two buffers. ureq's default is 128 KiB.
const BUFFER_SIZE: usize = 32 << 10;
/// How many idle connections are kept: one for each thread.
const CONNECTIONS_MAX: usize = 32;

/// A client for one base URL.
pub struct HttpClient<'a> {
    url: String,
    environment: &'a Environment,
    /// The HTTP client. It is made on first use, so that a run that sends nothing does not read the trust store.
    agent: OnceLock<Result<Agent, HttpFault>>,
}

impl<'a> HttpClient<'a> {
    pub fn new(url: &str, environment: &'a Environment) -> Self {
        Self { url: url.into(), environment, agent: OnceLock::new() }
    }

    pub fn send(&self, request: &HttpRequest<'_>) -> Result<HttpReply, HttpFault> {
        let agent = self.agent()?;
        let mut head =
            http::Request::builder().method(request.method.as_str()).uri([&self.url, request.path].concat());
        for &(name, value) in &request.headers {
            head = head.header(name, value);
        }

        let result = match request.body {
            Some(body) => run(agent, head.body(body), request.timeout),
            None => run(agent, head.body(()), request.timeout),
        };
        result.map_err(explain)
    }

    /// The HTTP client. The first call chooses the proxy and reads the trust store, but opens no connection.
    pub fn agent(&self) -> Result<&Agent, HttpFault> {
        self.agent.get_or_init(|| self.new_agent()).as_ref().map_err(HttpFault::clone)
    }

    fn new_agent(&self) -> Result<Agent, HttpFault> {
        let proxy = proxy::for_url(&self.url, self.environment).map_err(HttpFault::Setting)?;
        let has_tls_proxy =
            proxy.as_ref().is_some_and(|proxy| proxy.protocol() == ureq::ProxyProtocol::Https);
        let mut roots = Vec::new();
        if self.url.starts_with("https:") || has_tls_proxy {
            roots = trust::roots(self.environment).map_err(HttpFault::NoTrustStore)?;
        }
        let connector = SocksConnector::default()
            .chain(ConnectProxyConnector::default())
            .chain(TcpConnector::default())
            .chain(TlsConnector::trusting(roots));

        let config = Agent::config_builder()
            .proxy(proxy)
            .http_status_as_error(false)
            .max_redirects(0)
            .max_idle_age(IDLE_MAX)
            .max_idle_connections(CONNECTIONS_MAX)
            .max_idle_connections_per_host(CONNECTIONS_MAX)
            .input_buffer_size(BUFFER_SIZE)
            .output_buffer_size(BUFFER_SIZE);
        Ok(Agent::with_parts(config.build(), connector, HappyEyeballs::default()))
    }
}

/// Sends the request, and reads the whole reply within `timeout`.
fn run(
    agent: &Agent,
    request: http::Result<http::Request<impl AsSendBody>>,
    timeout: Duration,
) -> Result<HttpReply, Error> {
    let request = agent.configure_request(request?).timeout_global(Some(timeout)).build();
    let (head, body) = agent.run(request)?.into_parts();

    let text = |value: &http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    Ok(HttpReply {
        status: head.status.as_u16(),
        headers: head.headers.iter().map(|(name, value)| (name.to_string(), text(value))).collect(),
        body: body.into_with_config().limit(REPLY_MAX as u64).read_to_vec()?,
    })
}

/// Translates an error of ureq.
fn explain(error: Error) -> HttpFault {
    match error {
        // An I/O error may wrap an error of rustls.
        Error::Io(error) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(error) => explain_tls(error),
            None if error.kind() == ErrorKind::UnexpectedEof => HttpFault::Closed,
            None => HttpFault::Unreachable(error_text(&error)),
        },
        Error::Timeout(Timeout::Connect) => HttpFault::Unreachable("the connection timed out".into()),
        Error::Timeout(_) => HttpFault::TimedOut,
        Error::BodyExceedsLimit(_) => HttpFault::TooLarge,
        Error::Http(_) | Error::BadUri(_) => {
            HttpFault::Setting("the setting that ends in _URL is not a valid URL".into())
        }
        error => HttpFault::Unreachable(error.to_string()),
    }
}

fn explain_tls(error: &rustls::Error) -> HttpFault {
    use rustls::AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    use rustls::Error::{AlertReceived, General, InvalidCertificate, InvalidMessage, PeerIncompatible};

    match error {
        General(why) => HttpFault::Untrusted(why.clone()),
        InvalidCertificate(why) => HttpFault::Untrusted(why.to_string()),
        PeerIncompatible(_) | AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion) => {
            HttpFault::Unreachable(
                "its TLS is too old: it must offer TLS 1.3, or TLS 1.2 with ECDHE and GCM".into(),
            )
        }
        InvalidMessage(_) => HttpFault::Unreachable("this port does not speak TLS".into()),
        error => HttpFault::Unreachable(error.to_string()),
    }
}
