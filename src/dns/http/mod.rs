//! The HTTP client of `picored-dns`.
//!
//! A request is normally sent from this process (`direct.rs`), which keeps the connection for the next one. The program
//! curl is used instead for a server whose certificate or cipher the TLS library rustls
//! does not accept.

mod curl;
mod direct;
mod eyeballs;
pub mod post;
mod proxy;
mod trust;

use core::time::Duration;

use crate::dns::environment::Environment;

/// The largest reply that is read. It has room for a zone of ten thousand records.
pub const REPLY_MAX: usize = 4 << 20;

pub struct HttpClient<'a> {
    /// The base URL, to which each request's path is appended.
    url: String,
    direct: direct::Direct<'a>,
}

pub struct HttpRequest<'a> {
    pub method: Method,
    pub path: &'a str,
    pub headers: Vec<(&'a str, &'a str)>,
    pub body: Option<&'a str>,
    pub timeout: Duration,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Method {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

pub struct HttpReply {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

/// Why there is no reply.
#[derive(Clone, Debug)]
pub enum HttpFault {
    TimedOut,
    /// The server has closed the connection without an answer.
    Closed,
    /// The reply is larger than [`REPLY_MAX`].
    TooLarge,
    /// The server's certificate is not trusted, for this reason.
    Untrusted(String),
    /// Something on this machine is wrong, such as the URL, the proxy or the trust store.
    Setting(String),
    /// Any other failure to connect, or to get a reply.
    Unreachable(String),
}

impl<'a> HttpClient<'a> {
    pub fn new(url: &str, environment: &'a Environment) -> Self {
        Self { url: url.into(), direct: direct::Direct::new(url, environment) }
    }

    pub fn send(&self, request: &HttpRequest<'_>) -> Result<HttpReply, HttpFault> {
        match self.direct.send(request) {
            Ok(reply) => Ok(reply),
            Err(direct::SendFailure::Fault(fault)) => Err(fault),
            // TLS failed before the request was sent, so curl can try without sending it twice.
            Err(direct::SendFailure::Tls(fault)) => curl::send(&self.url, request).unwrap_or(Err(fault)),
        }
    }
}

impl Method {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }
}

impl HttpReply {
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.trim())
    }

    /// How long the server asks us to wait, and at least one second. The header may also have a date, which is ignored,
    /// because no provider is known to send one.
    pub fn retry_after(&self) -> Option<Duration> {
        let secs = self.header("Retry-After")?.parse::<u32>().ok()?;
        Some(Duration::from_secs(secs.max(1).into()))
    }

    /// The URL of the next page (RFC 8288).
    pub fn next_link(&self) -> Option<&str> {
        let headers = self.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("Link"));
        let link =
            headers.flat_map(|(_, value)| value.split(',')).find(|link| link.contains("rel=\"next\""))?;
        link.split(['<', '>']).nth(1)
    }
}

/// The host of a URL that has a scheme and no user, without the brackets of an IPv6 address.
pub fn host(url: &str) -> &str {
    let authority = url.split('/').nth(2).unwrap_or_default();
    match authority.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    }
}
