//! An app's `verify` setting: what another node requests at a server's public address to learn whether the app serves
//! there.

use core::net::{IpAddr, SocketAddr};

use crate::check::attempt::{Body, Extras, HttpTarget, Target, Tls, host_of};

/// An app's public endpoint, without the address.
#[derive(Clone, Debug, PartialEq)]
pub enum Verify {
    /// An accepted connection counts as an answer.
    Tcp { port: u16 },
    /// Repeats the HTTP request of one of the app's checks. Unlike an open port, the right answer shows that this is
    /// still the app, and not an unrelated server that has taken over the address.
    Http {
        port: u16,
        /// The Host header. It defaults to the address.
        host: Option<Box<str>>,
        path: Box<str>,
        /// The accepted status codes.
        status: Vec<u16>,
        /// What the check demands of the response's body.
        body: Body,
        /// The less common parts of the request, such as additional headers.
        extras: Extras,
        /// Set for HTTPS.
        tls: Option<Box<Tls>>,
    },
}

impl Verify {
    /// A target that only connects to the endpoint's port at `addr`.
    pub fn port_at(&self, addr: IpAddr) -> Target {
        let (Self::Tcp { port } | Self::Http { port, .. }) = self;
        Target::Tcp(SocketAddr::new(addr, *port))
    }

    /// A target for the full probe at `addr`, with the HTTP request if there is one.
    pub fn target(&self, addr: IpAddr) -> Target {
        match self {
            Self::Tcp { port } => Target::Tcp(SocketAddr::new(addr, *port)),
            Self::Http { port, host, path, status, body, extras, tls } => {
                let addr = SocketAddr::new(addr, *port);
                let plain = HttpTarget::new(addr, &host.clone().unwrap_or_else(|| host_of(addr)), path);
                let (status, body, tls) = (status.clone(), body.clone(), tls.clone());
                Target::Http(HttpTarget { status, body, extras: extras.clone(), tls, ..plain }.into())
            }
        }
    }
}
