//! Parses addresses, networks and names. The errors are messages for the operator.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::report::quoted;
use super::units;
use crate::limits::NAME_MAX;
use crate::membership::{Cidr, Target};
pub use crate::view::is_private;

/// memberlist's and Serf's port.
pub const GOSSIP_PORT: u16 = 7946;

const RESOLVE_ADVICE: &str = "host names are not looked up for checks; write the IP address, or localhost";

/// An IP address or an unresolved name.
#[derive(Debug, PartialEq, Eq)]
pub enum Host<'a> {
    Ip(IpAddr),
    Name(&'a str),
}

/// Parses an address or a name with an optional port. An IPv4-mapped address becomes IPv4.
pub fn host_port(text: &str) -> Result<(Host<'_>, Option<u16>), String> {
    match read_host_port(text) {
        Ok((Host::Ip(ip), port)) => Ok((Host::Ip(ip.to_canonical()), port)),
        Err(why) => Err(meant(text).map(|meant| format!("{why}; write \"{meant}\"")).unwrap_or(why)),
        name => name,
    }
}

/// Suggests a correction for common mistakes, such as blanks, `http://`, `/24`, leading zeros or a second
/// port.
fn meant(text: &str) -> Option<String> {
    let text = text.trim();
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let text = text.split('/').next()?;
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (text, None),
    };
    // Drop a port that was written twice, a final dot, and brackets around anything but an IPv6 address.
    let host = host.strip_suffix(&format!(":{}", port.unwrap_or_default())).unwrap_or(host);
    let host = host.strip_suffix('.').unwrap_or(host);
    let inside = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = inside.filter(|inside| !inside.contains(':')).unwrap_or(host);
    let is_ipv4 = host.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    let host = match is_ipv4 {
        true => host.split('.').map(without_leading_zeros).collect::<Vec<_>>().join("."),
        false => host.to_owned(),
    };
    let meant = port.map_or(host.clone(), |port| format!("{host}:{port}"));
    read_host_port(&meant).is_ok().then_some(meant)
}

fn without_leading_zeros(digits: &str) -> &str {
    match digits.trim_start_matches('0') {
        "" => "0",
        rest => rest,
    }
}

/// Returns a warning if the last group of an IPv6 address may have been meant as a port.
pub fn unclear_port(text: &str) -> Option<String> {
    let (before, digits) = text.rsplit_once(':')?;
    let (ip, port) = (before.parse::<Ipv6Addr>().ok()?, port(digits).ok()?);
    text.parse::<Ipv6Addr>().ok()?;
    Some(format!(
        "is read as an address without a port; an IPv6 address with a port is written [{ip}]:{port}"
    ))
}

/// Returns a warning for a link-local address. It needs a zone, and zones are not supported.
pub fn lacks_zone(text: &str) -> Option<String> {
    let Ok((Host::Ip(IpAddr::V6(ip)), _)) = host_port(text) else { return None };
    ip.is_unicast_link_local()
        .then(|| format!("{ip} is a link-local address; use one that all servers can reach"))
}

fn read_host_port(text: &str) -> Result<(Host<'_>, Option<u16>), String> {
    if let Ok(ip) = text.parse() {
        return Ok((Host::Ip(ip), None));
    }
    if let Some((_, zone)) = text.split_once('%') {
        let zone = zone.split(']').next().unwrap_or_default();
        return Err(format!(
            "{} has a zone (%{zone}), so it works on the local link only; use an address that all servers \
             can reach",
            quoted(text)
        ));
    }
    if let Some(rest) = text.strip_prefix('[') {
        let (inside, after) = rest.split_once(']').ok_or("a ] is missing")?;
        let ip: Ipv6Addr =
            inside.parse().map_err(|_| format!("{} is not an IPv6 address", quoted(inside)))?;
        return match after.strip_prefix(':') {
            Some(digits) => Ok((Host::Ip(ip.into()), Some(port(digits)?))),
            None if after.is_empty() => Ok((Host::Ip(ip.into()), None)),
            None => Err(format!("{} follows the ]; a port is written [{ip}]:7946", quoted(after))),
        };
    }
    let Some((before, digits)) = text.rsplit_once(':') else { return Ok((host(text)?, None)) };
    if before.contains(':') {
        let text = quoted(text);
        return Err(format!("{text} is not an address; IPv6 with a port is written [2001:db8::7]:7946"));
    }
    Ok((host(before)?, Some(port(digits)?)))
}

fn host(text: &str) -> Result<Host<'_>, String> {
    if let Ok(ip) = text.parse() {
        return Ok(Host::Ip(ip));
    }
    let name = text.strip_suffix('.').unwrap_or(text);
    if name.len() > 253 || !name.split('.').all(is_dns_label) {
        return Err(format!("{} is neither an IP address nor a host name", quoted(text)));
    }
    // No top-level domain is numeric, so `10.0.0.256` is a typo rather than a name.
    if name.rsplit('.').next().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit())) {
        return Err(format!("{} is not an IP address", quoted(text)));
    }
    Ok(Host::Name(text))
}

fn is_dns_label(label: &str) -> bool {
    (1..=63).contains(&label.len())
        && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

fn port(digits: &str) -> Result<u16, String> {
    let number = units::whole(digits).and_then(|n| u16::try_from(n).ok()).filter(|n| *n > 0);
    number.ok_or_else(|| format!("{} is not a port; ports are 1 to 65535", quoted(digits)))
}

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

/// Parses a network such as `203.0.113.0/24`, or a single address.
pub fn cidr(text: &str) -> Result<Cidr, String> {
    let (addr, prefix) = text.split_once('/').map_or((text, None), |(addr, prefix)| (addr, Some(prefix)));
    let addr: IpAddr = addr.parse().map_err(|_| not_a_network(text))?;
    let bits = if addr.is_ipv4() { 32 } else { 128 };
    let prefix = match prefix {
        None => bits,
        Some(digits) => {
            units::whole(digits).filter(|n| *n <= u64::from(bits)).ok_or_else(|| not_a_network(text))? as u8
        }
    };
    // An IPv4-mapped network becomes IPv4. The first 96 bits of its prefix are those of the mapping.
    let (addr, prefix) = match addr.to_canonical() {
        IpAddr::V4(ip) if bits == 128 && prefix >= 96 => (ip.into(), prefix - 96),
        _ => (addr, prefix),
    };
    let network = Cidr { addr, prefix }.network();
    if network != addr {
        return Err(format!("has address bits beyond its prefix; did you mean \"{network}/{prefix}\"?"));
    }
    Ok(Cidr { addr, prefix })
}

/// The error for a text that [`cidr`] cannot parse.
fn not_a_network(text: &str) -> String {
    let error = format!("{} is not a network such as \"203.0.113.0/24\" or \"2001:db8::/32\"", quoted(text));
    match host_port(text) {
        Ok((Host::Ip(ip), _)) => format!("{error}; write \"{ip}\""),
        _ => error,
    }
}

/// The address of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Literal {
    pub addr: SocketAddr,
    /// It was written as `localhost`.
    pub is_localhost: bool,
}

/// Parses the address of a check. Names that need a DNS lookup are rejected.
pub fn literal(text: &str, default_port: Option<u16>) -> Result<Literal, String> {
    let (host, port) = host_port(text)?;
    let (ip, is_localhost) = match host {
        Host::Ip(ip) => (ip, false),
        Host::Name(name) if name.eq_ignore_ascii_case("localhost") => (Ipv4Addr::LOCALHOST.into(), true),
        Host::Name(name) => return Err(format!("{}: {RESOLVE_ADVICE}", quoted(name))),
    };
    let port = port.or(default_port).ok_or_else(|| match unclear_port(text) {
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

/// Checks a node's name. It must be one that Serf allows: letters, digits, dashes and dots, at most 128 bytes.
pub fn node_name(name: &str) -> Result<(), String> {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'.';
    if !name.is_empty() && name.len() <= NAME_MAX && name.bytes().all(good) {
        return Ok(());
    }
    Err(format!("{} is not a valid node name: use at most {NAME_MAX} letters, digits, - and .", quoted(name)))
}

/// Checks the name of an app or a handler, which becomes part of a tag's name.
pub fn plain_name(name: &str) -> Result<(), String> {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    if !name.is_empty() && name.len() <= 64 && name.bytes().all(good) {
        return Ok(());
    }
    Err("names of apps and handlers are letters, digits, - and _ only, at most 64".into())
}

/// Formats an address with its port, but avoids the confusing `[::1:7946]:7946`.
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
