//! Parses the addresses in the configuration, each kind with its own rules. The errors are messages for the operator.
//!
//! `syntax` splits any of them into a host and a port. `network` parses networks, and `names` checks the names of nodes,
//! apps and handlers.

mod names;
mod network;
mod syntax;

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::report::quoted;
use crate::membership::Target;
pub use crate::view::is_private;
pub use names::{node_name, plain_name};
pub use network::cidr;
pub use syntax::{Host, host_port, lacks_zone, unclear_port};

/// memberlist's and Serf's port.
pub const GOSSIP_PORT: u16 = 7946;

/// The error for a check whose address is a host name.
const RESOLVE_ADVICE: &str = "host names are not looked up for checks; write the IP address, or localhost";

/// Parses an IP address with or without a port.
pub fn socket(text: &str, default_port: u16) -> Result<SocketAddr, String> {
    match host_port(text)? {
        (Host::Ip(ip), port) => Ok(SocketAddr::new(ip, port.unwrap_or(default_port))),
        (Host::Name(name), _) => {
            Err(format!("{} is not an IP address; host names are not allowed here", quoted(name)))
        }
    }
}

/// Parses an entry of `join`.
pub fn join_target(text: &str) -> Result<Target, String> {
    let (host, port) = host_port(text)?;
    let port = port.unwrap_or(GOSSIP_PORT);
    match host {
        Host::Ip(ip) if ip.is_unspecified() => Err(format!("{ip} is not the address of a host")),
        Host::Ip(ip) => Ok(Target::Addr(SocketAddr::new(ip, port))),
        Host::Name(name) => Ok(Target::Name { host: name.into(), port }),
    }
}

/// Parses an address that can be published in DNS.
pub fn public_ip(text: &str) -> Result<IpAddr, String> {
    let ip = match host_port(text)? {
        (Host::Ip(ip), None) => ip,
        (Host::Ip(ip), Some(_)) => return Err(format!("must be an address without a port: \"{ip}\"")),
        (Host::Name(_), _) => return Err(format!("{} is not an IP address", quoted(text))),
    };
    if ip.is_unspecified() || ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST) {
        return Err(format!("{ip} is not the address of a host"));
    }
    Ok(ip)
}

/// The address of a check. It is *literal*: an IP address or `localhost`, which need no DNS lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Literal {
    pub addr: SocketAddr,
    /// It was written as `localhost`.
    pub is_localhost: bool,
}

/// Parses the address of a check. Names that need a DNS lookup are rejected. Without a `default_port`, the text must
/// have a port.
pub fn literal(text: &str, default_port: Option<u16>) -> Result<Literal, String> {
    let (host, port) = host_port(text)?;
    let (ip, is_localhost) = match host {
        Host::Ip(ip) => (ip, false),
        Host::Name(name) if name.eq_ignore_ascii_case("localhost") => (Ipv4Addr::LOCALHOST.into(), true),
        Host::Name(name) => return Err(format!("{}: {RESOLVE_ADVICE}", quoted(name))),
    };
    let port = port.or(default_port).ok_or_else(|| match unclear_port(text) {
        // The text is an IPv6 address whose last group looks like a port. `how` says how to write a port.
        Some(how) => format!("{} {how}", quoted(text)),
        None => format!("{} has no port, as in \"127.0.0.1:5432\"", quoted(text)),
    })?;
    Ok(Literal { addr: SocketAddr::new(ip, port), is_localhost })
}

/// Parses the target of a tcp check.
pub fn tcp(text: &str) -> Result<Literal, String> {
    if let Some((scheme, _)) = text.split_once("://") {
        let prefix = quoted(&format!("{scheme}://"));
        return Err(format!("write it without {prefix}, as in \"127.0.0.1:5432\""));
    }
    literal(text, None)
}

/// Formats an address with its port. The default port is left out if the IPv6 address itself ends with the same digits.
/// An operator who wrote `::1:7946` probably meant those as the port, and `[::1:7946]:7946` would be confusing.
pub fn show_addr(addr: &SocketAddr) -> String {
    let (ip, port) = (addr.ip().to_string(), addr.port());
    match port == GOSSIP_PORT && ip.ends_with(&format!(":{port}")) {
        true => ip,
        false => addr.to_string(),
    }
}

pub fn show_target(target: &Target) -> String {
    match target {
        Target::Addr(addr) => show_addr(addr),
        Target::Name { host, port } => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn join_targets_are_addresses_or_names() {
        let good = |text| join_target(text).unwrap();
        assert_eq!(good("198.51.100.7"), Target::Addr(at("198.51.100.7:7946")));
        assert_eq!(good("2001:db8::7"), Target::Addr(at("[2001:db8::7]:7946")));
        assert_eq!(good("[2001:db8::7]"), Target::Addr(at("[2001:db8::7]:7946")));
        assert_eq!(good("[2001:db8::7]:80"), Target::Addr(at("[2001:db8::7]:80")));
        assert_eq!(good("par1.example.net:1"), Target::Name { host: "par1.example.net".into(), port: 1 });
        for bad in [
            "",
            ":80",
            "a:0",
            "a:65536",
            "[::1",
            "[x]:1",
            "[::1]x",
            "a b",
            "10.0.0.256",
            "0.0.0.0",
            "x:y:z",
            "-é",
        ] {
            assert!(join_target(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn common_mistakes_get_a_suggested_correction() {
        for (text, meant) in [
            ("http://192.0.2.1:7946/", "192.0.2.1:7946"),
            ("192.0.2.1/24", "192.0.2.1"),
            (" 192.0.2.1", "192.0.2.1"),
            ("192.0.2.1.", "192.0.2.1"),
            ("192.0.2.010", "192.0.2.10"),
            ("10.0.0.1", ""),
            ("192.0.2.1:7946:7946", "192.0.2.1:7946"),
            ("tcp://par1.example.net:7946", "par1.example.net:7946"),
            ("[192.0.2.1]:7946", "192.0.2.1:7946"),
            ("[192.0.2.1]", "192.0.2.1"),
        ] {
            match join_target(text) {
                Ok(_) => assert_eq!(meant, "", "{text}"),
                Err(why) => assert!(why.ends_with(&format!("; write \"{meant}\"")), "{text}: {why}"),
            }
        }
        assert!(join_target("fe80::1%eth0").unwrap_err().contains("zone (%eth0)"));
        assert!(join_target("[fe80::1%eth0]:7946").unwrap_err().contains("zone (%eth0)"));
        assert_eq!(public_ip("[2001:DB8::7]"), Ok("2001:db8::7".parse().unwrap()));
        assert!(cidr("192.0.2.1:7946").unwrap_err().contains("write \"192.0.2.1\""));
        assert!(public_ip("203.0.113.10/24").unwrap_err().contains("write \"203.0.113.10\""));
        assert!(tcp("::1:5432").unwrap_err().contains("[::1]:5432"));
        assert_eq!(join_target("::ffff:192.0.2.1"), Ok(Target::Addr(at("192.0.2.1:7946"))));
        assert!(cidr("::ffff:192.0.2.0/120").unwrap().contains("192.0.2.9".parse().unwrap()));
    }

    #[test]
    fn an_ipv6_address_that_ends_like_a_port_is_unclear() {
        for (text, is_unclear) in [
            ("::1:7946", true),
            ("2001:db8::1:80", true),
            ("2001:db8::10", false),
            ("2001:db8::a:b", false),
            ("2001:db8:0:0:0:0:0:80", false),
            ("[::1]:7946", false),
            ("192.0.2.1:80", false),
        ] {
            assert_eq!(unclear_port(text).is_some(), is_unclear, "{text}");
        }
    }

    #[test]
    fn networks_have_no_bits_beyond_their_prefix() {
        assert_eq!(cidr("203.0.113.0/24").unwrap().prefix, 24);
        assert_eq!(cidr("::1").unwrap().prefix, 128);
        assert!(cidr("0.0.0.0/0").unwrap().contains("1.2.3.4".parse().unwrap()));
        assert!(!cidr("2001:db8::/32").unwrap().contains("2001:db9::1".parse().unwrap()));
        assert!(cidr("203.0.113.5/24").unwrap_err().contains("\"203.0.113.0/24\""));
        assert!(cidr("203.0.113.0/33").is_err() && cidr("x/8").is_err() && cidr("::/129").is_err());
    }
}
