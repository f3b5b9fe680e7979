//! An app's `verify` setting: what another node requests at a server's public address to learn whether the app serves
//! there.

use core::net::{IpAddr, SocketAddr};

use crate::check::attempt::{Body, Extras, HttpTarget, Target, Tls, host_of};

/// An app's public endpoint, without the address.
#[derive(Clone, Debug, PartialEq)]
pub enum Verify {
    /// An accepted connection counts as an answer.
    Tcp { port: u16 },
    /// Repeats a check's request, which tells the app from an unrelated server that took over the address. `host` is
    /// the Host header and defaults to the address.
    Http {
        port: u16,
        host: Option<Box<str>>,
        path: Box<str>,
        status: Vec<u16>,
        body: Body,
        extras: Extras,
        tls: Option<Box<Tls>>,
    },
}

impl Verify {
    /// The endpoint's port at `addr`.
    pub fn port_at(&self, addr: IpAddr) -> Target {
        let (Self::Tcp { port } | Self::Http { port, .. }) = self;
        Target::Tcp(SocketAddr::new(addr, *port))
    }

    /// The endpoint at `addr`.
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
