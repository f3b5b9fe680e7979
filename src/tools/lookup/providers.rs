//! Which DNS provider a handler uses, and how long the providers take to act on a change.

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

/// The name of the handler's DNS provider. That is the file name of its program, such as `cloudflare`. A handler that
/// uses lexicon, a tool for many providers, names the provider in `LEXICON_PROVIDER` instead.
pub fn name(handler: &delivery::Config) -> &str {
    match variable(handler, "LEXICON_PROVIDER").trim() {
        "" => handler.run.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default(),
        provider => provider,
    }
}

/// The longest wait for the name servers of a provider in [`SLOW`], and zero for any other. It is twice the time in
/// that list. A generous limit costs nothing, because the wait ends as soon as the name servers have the change.
pub fn patience(handler: &delivery::Config) -> Duration {
    let slow = SLOW.iter().find(|(provider, _)| provider.eq_ignore_ascii_case(name(handler)));
    Duration::from_secs(slow.map_or(0, |(_, minutes)| 2 * 60 * minutes))
}
