//! Parses a network in CIDR notation, as in the `allow` list.

use core::net::IpAddr;

use super::syntax::{Host, host_port};
use crate::config::report::quoted;
use crate::config::units;
use crate::membership::Cidr;

/// Parses a network such as `203.0.113.0/24`, or a single address.
pub fn cidr(text: &str) -> Result<Cidr, String> {
    let (addr, prefix) = match text.split_once('/') {
        Some((addr, prefix)) => (addr, Some(prefix)),
        None => (text, None),
    };
    let addr: IpAddr = addr.parse().map_err(|_| not_a_network(text))?;
    // A single address is a network whose prefix has all the address's bits.
    let bits = if addr.is_ipv4() { 32 } else { 128 };
    let prefix = match prefix {
        None => bits,
        Some(digits) => {
            units::whole(digits).filter(|n| *n <= u64::from(bits)).ok_or_else(|| not_a_network(text))? as u8
        }
    };

    // An IPv4-mapped network becomes IPv4. For example, `::ffff:192.0.2.0/120` becomes `192.0.2.0/24`, because the
    // first 96 bits are the fixed part `::ffff:`.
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
