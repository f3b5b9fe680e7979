//! Chooses the proxy as curl does (curl(1), "Environment"). The rules of ureq, the HTTP client, are not used because
//! they differ: it prefers `ALL_PROXY`, and uses `https_proxy` for plain HTTP too.

use core::net::IpAddr;

use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

use super::host;
use crate::dns::environment::Environment;

/// The port of a proxy whose URL has none, as in curl.
const DEFAULT_PORT: u16 = 1080;

/// The proxy for `url`, if any. The error does not show the variable's value, because it may hold a password.
pub fn for_url(url: &str, environment: &Environment) -> Result<Option<Proxy>, String> {
    // The variables for the URL's scheme come first. curl ignores `HTTP_PROXY` in upper case.
    let own: &[&str] =
        if url.starts_with("https:") { &["https_proxy", "HTTPS_PROXY"] } else { &["http_proxy"] };
    let mut variables = own.iter().chain(&["all_proxy", "ALL_PROXY"]);
    let Some((variable, value)) = variables.find_map(|name| Some((name, environment.get(name)?))) else {
        return Ok(None);
    };

    let exceptions = environment.get("no_proxy").or(environment.get("NO_PROXY")).unwrap_or_default();
    if is_excepted(host(url), exceptions) {
        return Ok(None);
    }
    parse(value)
        .map(Some)
        .ok_or_else(|| format!("{variable} must be a URL such as http://proxy.example.net:3128"))
}

/// Parses a proxy's URL. An HTTP proxy without a port gets [`DEFAULT_PORT`].
fn parse(value: &str) -> Option<Proxy> {
    let proxy = Proxy::new(value).ok()?;
    let uri: &Uri = proxy.uri();
    if uri.port().is_some() || proxy.protocol() != ProxyProtocol::Http {
        return Some(proxy);
    }
    Proxy::new(&format!("http://{}:{DEFAULT_PORT}", uri.authority()?)).ok()
}

/// Whether `exceptions`, the value of `no_proxy`, covers `host`. An IP address is compared with the networks in the
/// list, and a name with the domains.
fn is_excepted(host: &str, exceptions: &str) -> bool {
    let mut entries = exceptions.split([',', ' ']).filter(|entry| !entry.is_empty());
    match host.parse() {
        _ if exceptions == "*" => true,
        Ok(address) => entries.any(|entry| is_in_network(address, entry).unwrap_or(false)),
        Err(_) => entries.any(|entry| {
            crate::dns::records::is_inside(
                &host.to_ascii_lowercase(),
                &entry.trim_matches('.').to_ascii_lowercase(),
            )
        }),
    }
}

/// Whether `address` is in `network`, which is an address with or without the length of its prefix. `None` if `network`
/// is invalid or of the other family.
fn is_in_network(address: IpAddr, network: &str) -> Option<bool> {
    let (base, length) = network.split_once('/').unwrap_or((network, "128"));
    // The number of leading bits that both addresses share.
    let common = match (address, base.parse().ok()?) {
        (IpAddr::V4(address), IpAddr::V4(base)) => (address.to_bits() ^ base.to_bits()).leading_zeros(),
        (IpAddr::V6(address), IpAddr::V6(base)) => (address.to_bits() ^ base.to_bits()).leading_zeros(),
        _ => return None,
    };
    // An equal address always matches. That also covers an IPv4 address without a length, which has fewer than 128
    // bits.
    Some(base.parse() == Ok(address) || common >= length.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(url: &str, variables: &[(&str, &str)]) -> Option<String> {
        let proxy = for_url(url, &Environment::of(variables)).unwrap()?;
        Some(format!("{}:{}", proxy.host(), proxy.port()))
    }

    #[test]
    fn the_variable_of_the_scheme_comes_first() {
        let all = [("ALL_PROXY", "all:1"), ("HTTPS_PROXY", "upper:2"), ("https_proxy", "http://u:p@lower")];
        assert_eq!(chosen("https://a.test", &all).unwrap(), "lower:1080");
        assert_eq!(chosen("https://a.test", &all[..2]).unwrap(), "upper:2");
        assert_eq!(chosen("http://a.test", &all).unwrap(), "all:1");
        assert_eq!(chosen("http://a.test", &[("HTTP_PROXY", "x:1"), ("https_proxy", "y:1")]), None);
    }

    #[test]
    fn no_proxy_takes_domains_and_networks() {
        let is_direct = |url, list| chosen(url, &[("all_proxy", "p:1"), ("no_proxy", list)]).is_none();
        assert!(
            is_direct("https://api.A.test/v1", "x, .a.test") && !is_direct("https://data.test", "a.test")
        );
        assert!(
            is_direct("http://10.0.0.53:8081", "10.0.0.0/24")
                && !is_direct("http://10.0.1.53", "10.0.0.0/24")
        );
        assert!(is_direct("http://[::1]:1", "::1") && is_direct("http://10.0.0.1", "10.0.0.1"));
        assert!(!is_direct("http://10.0.0.2", "10.0.0.3") && is_direct("https://a.test", "*"));
    }
}
