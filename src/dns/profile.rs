//! The facts about a provider that the shared code needs.

use core::ops::RangeInclusive;

use crate::dns::error::Error;
use crate::dns::records::Zone;

/// The highest TTL (RFC 2181, 8).
pub const TTL_MAX: u32 = i32::MAX as u32;

/// One provider's constants. Each adapter in `providers/` has one.
pub struct Profile {
    /// The handler's name.
    pub name: &'static str,
    /// The provider's name in messages.
    pub title: &'static str,
    /// The name of the variable with the API's address, or the name server's.
    pub server_setting: &'static str,
    /// The name of the variable that has the token.
    pub token_setting: &'static str,
    /// What the operator should check if a zone is not found.
    pub zone_advice: &'static str,

    /// The default of `DNS_TTL`, in seconds.
    pub default_ttl: u32,
    /// The TTLs that the provider accepts, in seconds.
    pub ttl_range: RangeInclusive<u32>,
    pub existing_ttl: ExistingTtl,
    /// The default of `DNS_TIMEOUT`.
    pub timeout_secs: u32,
    pub lookup: Lookup,
    /// How many zones are updated at the same time.
    pub zones_at_once: usize,
    /// Whether each zone has its own limit of writes. If so, a refused write says nothing about other zones.
    pub limits_writes_by_zone: bool,
    /// Whether the provider can put its own proxy in front of a name, as Cloudflare does. Its name servers then answer
    /// with the proxy's addresses.
    pub has_proxy: bool,
}

/// The further constants of a provider with an HTTP API.
pub struct ApiProfile {
    pub default_url: &'static str,
    /// Whether the API's URL must use HTTPS, unless its host is a loopback address.
    pub needs_https: bool,
    /// The header for the token, and what precedes the token in it.
    pub authorization: (&'static str, &'static str),
    /// What the operator should check if the token is refused.
    pub token_advice: &'static str,
    /// Reads the messages and codes in the body of an error.
    pub reasons: fn(&[u8]) -> serde_json::Result<Vec<String>>,
}

/// What happens to an existing record whose TTL is not that of the setting `DNS_TTL`.
#[derive(Clone, Copy, PartialEq)]
pub enum ExistingTtl {
    Replaced,
    Kept,
    /// A lower TTL is kept if `DNS_TTL` is not set.
    KeptBelowDefault,
}

/// How zones are found.
#[derive(Clone, Copy, PartialEq)]
pub enum Lookup {
    /// All of the account's zones are listed.
    ByList,
    /// The API is asked for each zone by its name.
    ByName,
    /// From the list of zones, or else by name.
    Both,
}

impl Profile {
    pub fn unknown_zone(&self, zone: &str) -> Error {
        Error::refused(format!("{} knows no zone {zone}", self.title)).with_advice(self.zone_advice)
    }

    /// Turns HTTP 404 for a zone's records into an error about an unknown zone.
    pub fn explain_404(&self, zone: &Zone, error: Error) -> Error {
        if !error.is_not_found() {
            return error;
        }
        let mut unknown = self.unknown_zone(&zone.name);
        unknown.message += &error.reasons_text();
        unknown
    }
}
