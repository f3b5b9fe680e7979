//! What one attempt of a check tries: a connection, an HTTP request with the answer that it expects, or a program. The
//! configuration builds these targets, and the driver carries them out.

use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use crate::text::passwords;

/// The thing to check.
#[derive(Clone, Debug, PartialEq)]
pub enum Target {
    /// A TCP address. The check passes if the connection is accepted.
    Tcp(SocketAddr),
    /// A TCP port of `localhost`. The check passes if 127.0.0.1 or ::1 accepts the connection.
    Localhost(u16),
    /// The path of a Unix socket. The check passes if the connection is accepted.
    Unix(Box<str>),
    Http(Rc<HttpTarget>),
    Exec(Box<ExecTarget>),
}

impl Target {
    /// The TCP address that the check connects to.
    pub fn addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(addr) => Some(*addr),
            Self::Localhost(port) => Some((Ipv4Addr::LOCALHOST, *port).into()),
            Self::Http(http) => Some(http.addr),
            Self::Unix(_) | Self::Exec(_) => None,
        }
    }

    /// The address to try if [`Target::addr`] refuses the connection. `localhost` is 127.0.0.1, and then ::1.
    pub fn fallback(&self) -> Option<SocketAddr> {
        match self {
            Self::Localhost(port) => Some((Ipv6Addr::LOCALHOST, *port).into()),
            Self::Http(http) if http.is_localhost => Some((Ipv6Addr::LOCALHOST, http.addr.port()).into()),
            _ => None,
        }
    }

    /// Whether the connection begins with the header line of HAProxy's PROXY protocol.
    pub fn has_proxy_line(&self) -> bool {
        matches!(self, Self::Http(http) if http.extras.proxy_protocol)
    }

    pub fn is_https(&self) -> bool {
        matches!(self, Self::Http(http) if http.tls.is_some())
    }

    /// Whether a child process makes the attempt.
    pub fn is_child(&self) -> bool {
        matches!(self, Self::Exec(_)) || self.is_https()
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => write!(f, "tcp {addr}"),
            Self::Unix(path) => write!(f, "unix {path}"),
            Self::Localhost(port) => write!(f, "tcp localhost:{port}"),
            Self::Http(http) if http.tls.is_some() => write!(f, "{} at {}", http.url(), http.place()),
            Self::Http(http) => f.write_str(&http.url()),
            Self::Exec(exec) => {
                f.write_str("exec")?;
                passwords::hidden_arguments(&exec.argv).iter().try_for_each(|word| write!(f, " {word}"))
            }
        }
    }
}

/// An HTTP/1.1 request, over TLS if `tls` is set, and the response that it expects.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpTarget {
    /// The address to connect to.
    pub addr: SocketAddr,
    /// `addr` was written as `localhost`. See [`Target::fallback`].
    pub is_localhost: bool,
    /// `addr` was written as `{addr}`, which stands for the address that this server publishes in DNS. Behind NAT the
    /// machine does not have that address itself, so the driver connects to `localhost` instead.
    pub is_published: bool,
    /// A redirect has led to this request, so no further one is followed.
    pub is_redirected: bool,
    /// The Host header. Defaults to the host in the URL.
    pub host: Box<str>,
    /// Path and query, starting with `/`.
    pub path: Box<str>,
    /// Status codes that pass; empty: 200 to 299, and 429.
    pub status: Vec<u16>,
    pub body: Body,
    pub extras: Extras,
    /// The TLS settings. `None` for plain HTTP.
    pub tls: Option<Box<Tls>>,
}

impl HttpTarget {
    /// A request without TLS that any 2xx answer passes.
    pub fn new(addr: SocketAddr, host: &str, path: &str) -> Self {
        let (host, path) = (host.into(), path.into());
        Self {
            addr,
            is_localhost: false,
            is_published: false,
            is_redirected: false,
            host,
            path,
            status: Vec::new(),
            body: Body::Any,
            extras: Extras::default(),
            tls: None,
        }
    }

    /// The URL that is requested, with any password hidden.
    pub fn url(&self) -> String {
        let path = passwords::hidden(&self.path);
        match self.tls {
            Some(_) => format!("https://{}{path}", self.host),
            None => format!("http://{}{path}", self.place()),
        }
    }

    /// The address and port, as the operator would write them.
    pub fn place(&self) -> String {
        if self.is_localhost { format!("localhost:{}", self.addr.port()) } else { self.addr.to_string() }
    }
}

/// The less common parts of a request, which some servers require.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extras {
    /// Additional header lines, each with its CRLF. Their values are secrets.
    pub headers: Box<str>,
    /// Whether the connection begins with the header line of HAProxy's PROXY protocol.
    pub proxy_protocol: bool,
    /// Whether to send POST, without a body, in place of GET. Only the test of a read-only standby does that.
    pub is_post: bool,
}

/// The settings that only an HTTPS request has.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tls {
    /// A file of CA certificates that replaces the system's trust store.
    pub ca_file: Option<Box<str>>,
    /// A file with the client certificate and its key.
    pub client_cert: Option<Box<str>>,
    /// Whether the server's certificate is accepted without being verified.
    pub any_certificate: bool,
    /// `user:password` in base64, for basic authentication.
    pub credentials: Option<Box<str>>,
    /// Whether this request tests another server, and not the local one. The text of its outcome is then compared with
    /// the texts that other servers give, so it leaves out where a redirect leads.
    pub is_probe: bool,
    /// Whether to stop after the TLS handshake. Only a TLS error is a failure then, and a server that does not answer
    /// counts as not tried.
    pub is_handshake_only: bool,
}

/// Returns the Host header for an address. Like browsers and curl, it omits port 80.
pub fn host_of(addr: SocketAddr) -> Box<str> {
    let text = addr.to_string();
    text.trim_suffix(":80").into()
}

/// The expected response body.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    Any,
    Contains(Box<str>),
    /// An exact match, including any trailing newline.
    Equals(Box<str>),
    /// Any body passes, once it has arrived. This is for the commands that read a page.
    Whole,
    /// Any body passes once it has arrived, and the text of the outcome is its hash. That tells which release a server has.
    Version,
}

/// A program; exit 0 passes.
#[derive(Clone, Debug, PartialEq)]
pub struct ExecTarget {
    /// The program's path, followed by its arguments.
    pub argv: Vec<Box<str>>,
    /// Exit 1 (a Nagios plugin's "warning") passes too.
    pub warn_ok: bool,
}
