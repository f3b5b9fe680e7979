//! Finds the answers that `install` proposes in its questions. They come from public DNS, from this machine's addresses
//! and from the web server's configuration.

use core::net::{IpAddr, Ipv6Addr};
use core::time::Duration;

use crate::config::address::{is_private, plain_name};
use crate::driver::net::advertise;
use crate::tools::lookup::{DnsClient, Kinds};
use crate::tools::web::WebServers;

const DNS_TIME_MAX: Duration = Duration::from_secs(8);
/// The endings of the host names of name servers, each with the provider that it belongs to.
const NAME_SERVERS: [(&str, &str); 7] = [
    (".ns.cloudflare.com", "cloudflare"),
    (".desec.io", "desec"),
    (".desec.org", "desec"),
    (".digitalocean.com", "digitalocean"),
    (".gandi.net", "gandi"),
    (".ns.hetzner.com", "hetzner"),
    (".ns.hetzner.de", "hetzner"),
];

/// What public DNS says about a site.
#[derive(Default)]
pub struct SiteDns {
    pub addresses: Vec<IpAddr>,
    /// The TTL of the site's records, in seconds.
    pub ttl: u64,
    /// The provider's name for `--dns`, or empty if it was not recognized.
    pub provider: &'static str,
    /// The address of one of the name servers, or empty.
    pub name_server: String,
}

impl SiteDns {
    /// Looks the site's `name` up. All fields are empty if no name server answers.
    pub fn of(name: &str) -> Self {
        let Some(answer) =
            DnsClient::for_time(DNS_TIME_MAX).public_records(name, Kinds { a: true, aaaa: true })
        else {
            return Self::default();
        };
        let is_used = |end| answer.name_servers().any(|(host, _)| host.trim_end_matches('.').ends_with(end));
        Self {
            addresses: answer.addresses.iter().filter_map(|addr| addr.parse().ok()).collect(),
            ttl: answer.ttl,
            provider: NAME_SERVERS.into_iter().find(|(end, _)| is_used(*end)).unwrap_or_default().1,
            name_server: answer.name_servers().next().map(|(_, addr)| addr.to_string()).unwrap_or_default(),
        }
    }

    /// The proposed answer for this server, such as `fra1=203.0.113.10`. It has this machine's addresses that are in
    /// DNS, or else its public address. It is empty behind NAT.
    pub fn own_server(&self, host_name: &str) -> String {
        let mut own = advertise::interface_addresses();
        own.retain(|addr| self.addresses.contains(addr));
        own.sort_by_key(IpAddr::is_ipv6);
        if own.is_empty() {
            own.extend(own_address().filter(|addr| !is_private(*addr)));
        }

        let addrs = Vec::from_iter(own.iter().map(ToString::to_string)).join("+");
        match host_name.split('.').next().filter(|name| *name != "localhost" && plain_name(name).is_ok()) {
            Some(name) if !own.is_empty() => format!("{name}={addrs}"),
            _ => addrs,
        }
    }

    /// The proposed answer for the other servers. It is empty unless DNS has one of this server's addresses, `own`,
    /// because the name may otherwise point to a proxy or an old host.
    pub fn other_servers(&self, own: &[IpAddr]) -> String {
        if !own.iter().any(|addr| self.addresses.contains(addr)) {
            return String::new();
        }
        let others = self.addresses.iter().filter(|addr| !own.contains(addr));
        let (same_family, other_family): (Vec<&IpAddr>, _) =
            others.partition(|addr| addr.is_ipv4() == own[0].is_ipv4());

        // With one other server, its two addresses are joined by `+`. With more, DNS does not tell which belong together, so
        // only one family is proposed.
        match (&same_family[..], &other_family[..]) {
            ([first], [second]) if own.len() > 1 => format!("{first}+{second}"),
            _ => Vec::from_iter(same_family.iter().map(ToString::to_string)).join(", "),
        }
    }
}

/// The address that picored would announce to its peers by default. It may be a private one.
pub fn own_address() -> Option<IpAddr> {
    advertise::default_advertise((Ipv6Addr::UNSPECIFIED, 0).into()).map(|addr| addr.ip())
}

/// The proposed answer for the site: the web server's first name, both with and without `www.` if it serves both.
pub fn site() -> String {
    let names = WebServers::find(None).site_names();
    let Some(first) = names.first() else { return String::new() };

    let bare = first.trim_prefix("www.");
    Vec::from_iter([format!("www.{bare}"), bare.into()].into_iter().filter(|name| names.contains(name)))
        .join(" ")
}
