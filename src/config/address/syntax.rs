//! Splits an address into its host and its optional port.
//!
//! Valid forms are `192.0.2.1`, `192.0.2.1:80`, `2001:db8::1`, `[2001:db8::1]:80`, `par1` and `par1:80`. For a common
//! mistake, such as `http://192.0.2.1/`, the error says what to write instead.

use core::net::{IpAddr, Ipv6Addr};

use crate::config::report::quoted;
use crate::config::units;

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
        Ok(name_and_port) => Ok(name_and_port),
        Err(why) => match correction(text) {
            Some(meant) => Err(format!("{why}; write \"{meant}\"")),
            None => Err(why),
        },
    }
}

/// Does the parsing for [`host_port`].
fn read_host_port(text: &str) -> Result<(Host<'_>, Option<u16>), String> {
    if let Ok(ip) = text.parse() {
        return Ok((Host::Ip(ip), None));
    }
    // An IPv6 address with a zone, such as `fe80::1%eth0`.
    if let Some((_, zone)) = text.split_once('%') {
        let zone = zone.split(']').next().unwrap_or_default();
        return Err(format!(
            "{} has a zone (%{zone}), so it works on the local link only; use an address that all servers \
             can reach",
            quoted(text)
        ));
    }
    // An IPv6 address in brackets, with or without a port.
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
    // What remains is a name or an IPv4 address, with or without a port.
    let Some((before, digits)) = text.rsplit_once(':') else { return Ok((host(text)?, None)) };
    if before.contains(':') {
        let text = quoted(text);
        return Err(format!("{text} is not an address; IPv6 with a port is written [2001:db8::7]:7946"));
    }
    Ok((host(before)?, Some(port(digits)?)))
}

/// Parses an IP address or a host name. DNS allows 253 characters in a name, and 63 in each of its labels.
fn host(text: &str) -> Result<Host<'_>, String> {
    if let Ok(ip) = text.parse() {
        return Ok(Host::Ip(ip));
    }
    let name = text.trim_suffix('.');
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

/// Suggests a correction for common mistakes, such as blanks, `http://`, `/24`, leading zeros or a second
/// port.
fn correction(text: &str) -> Option<String> {
    // Drop the blanks, a scheme, and a path or prefix length. Then split off the port.
    let text = text.trim();
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let text = text.split('/').next()?;
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (text, None),
    };

    // Drop a port that was written twice, a final dot, and brackets around anything but an IPv6 address.
    let host = host.trim_suffix(&format!(":{}", port.unwrap_or_default()));
    let host = host.trim_suffix('.');
    let inside = host.strip_circumfix('[', ']');
    let host = inside.filter(|inside| !inside.contains(':')).unwrap_or(host);

    let is_ipv4 = host.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    let host = match is_ipv4 {
        true => host.split('.').map(without_leading_zeros).collect::<Vec<_>>().join("."),
        false => host.to_owned(),
    };
    // Suggest the result only if it is valid.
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
    // The text is ambiguous if it is a valid IPv6 address both with and without its last group, as `::1:7946` is.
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
