//! The HTTP client of `picored-dns` and of the webhook handler. It keeps each connection for the next request.

mod client;
mod eyeballs;
pub mod post;
mod proxy;
mod tls;
mod trust;

use core::time::Duration;

pub use client::HttpClient;

/// The largest reply that is read. It has room for a zone of ten thousand records.
pub const REPLY_MAX: usize = 4 << 20;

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
    /// The trust store cannot be read, or is empty.
    NoTrustStore(String),
    /// The URL or the proxy's address is wrong.
    Setting(String),
    /// Any other failure to connect, or to get a reply.
    Unreachable(String),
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
