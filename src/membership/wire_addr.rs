//! A member's address as the gossip protocol encodes it.
//!
//! An IPv4 address has two forms: its 4 bytes, or 16 bytes in which it is *mapped* into IPv6 (`::ffff:192.0.2.1`). Serf
//! agents use the library memberlist, which compares the bytes, so we must send each address in the form in which we
//! have received it.

use core::net::{IpAddr, SocketAddr};

/// An address and port in the protocol's form. Like memberlist, `==` tells the two forms of an IPv4 address apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WireAddr {
    /// IPv6, or IPv4 mapped into it.
    octets: [u8; 16],
    /// Only the last 4 bytes are sent.
    is_short: bool,
    pub port: u16,
}

impl WireAddr {
    /// With `mapped`, an IPv4 address gets the 16-byte form.
    pub fn new(addr: SocketAddr, mapped: bool) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Self { octets: ip.octets(), is_short: addr.is_ipv4() && !mapped, port: addr.port() }
    }

    /// Reads received bytes; `None` if they are neither 4 nor 16.
    pub fn parse(received: &[u8], port: u16) -> Option<Self> {
        match <[u8; 4]>::try_from(received) {
            Ok(v4) => Some(Self::new((v4, port).into(), false)),
            Err(_) => Some(Self { octets: received.try_into().ok()?, is_short: false, port }),
        }
    }

    /// The 4 or 16 bytes that are sent.
    pub fn bytes(&self) -> &[u8] {
        if self.is_short { &self.octets[12..] } else { &self.octets }
    }

    /// The address to open a socket to: mapped IPv4 becomes IPv4.
    pub fn socket(self) -> SocketAddr {
        SocketAddr::new(IpAddr::from(self.octets).to_canonical(), self.port)
    }

    /// Whether this is an IPv4 address in the 16-byte form.
    pub fn is_mapped(self) -> bool {
        !self.is_short && self.socket().is_ipv4()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_and_plain_ipv4_are_the_same_address_in_different_bytes() {
        let plain = WireAddr::parse(&[127, 0, 0, 2], 7946).expect("4 bytes");
        let mapped = WireAddr::new(plain.socket(), true);
        assert_eq!(mapped.bytes().len(), 16);
        assert_eq!(mapped.socket(), plain.socket());
        assert_ne!(mapped.bytes(), plain.bytes());
        assert!(mapped.is_mapped() && !plain.is_mapped());
        assert_eq!(WireAddr::parse(&[1, 2, 3], 7946), None);
    }
}
