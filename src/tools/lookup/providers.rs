//! How long DNS providers take to act on a change.

use core::time::Duration;

use super::variable;
use crate::delivery;

/// Cloudflare gives every proxied name this TTL.
pub const PROXY_TTL: u64 = 300;
/// How long Cloudflare's proxy may still use a removed address, which DNS does not show. Cloudflare says "less than a
/// minute" (blog.cloudflare.com/wow-thats-fast-instant-dns-updates-and-more), and its FAQ "within 5 minutes, usually
/// much less".
pub const PROXY_SECS: u64 = 60;

/// The slow providers, each with the minutes that the ACME client lego waits for its name servers. The figures are from
/// lego's `providers/dns/`, those for Linode and NameSilo from comments there.
const SLOW: [(&str, u64); 13] = [
    ("dreamhost", 60),
    ("euserv", 6),
    ("gandi", 20),
    ("inwx", 6),
    ("ionos", 15),
    ("linode", 15),
    ("linode4", 15),
    ("namecom", 15),
    ("namesilo", 15),
    ("netcup", 15),
    ("porkbun", 10),
    ("transip", 10),
    ("wedos", 10),
];

/// The file name of the handler's program, or the provider that lexicon reaches.
pub fn name(handler: &delivery::Config) -> &str {
    match variable(handler, "LEXICON_PROVIDER").trim() {
        "" => handler.run.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default(),
        provider => provider,
    }
}

/// How long to wait for the name servers of a provider that is known to be slow, and zero for any other. It is twice
/// lego's time, because the wait ends as soon as they have followed.
pub fn patience(handler: &delivery::Config) -> Duration {
    let slow = SLOW.iter().find(|(provider, _)| provider.eq_ignore_ascii_case(name(handler)));
    Duration::from_secs(slow.map_or(0, |(_, minutes)| 2 * 60 * minutes))
}
