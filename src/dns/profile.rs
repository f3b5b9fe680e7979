//! The facts about a provider that the shared code needs.

use core::ops::RangeInclusive;

use crate::dns::error::Error;
use crate::dns::records::Zone;

/// The highest TTL (RFC 2181, 8).
pub const TTL_MAX: u32 = i32::MAX as u32;

pub struct Profile {
    /// The handler's name.
    pub name: &'static str,
    /// The provider's name in messages.
    pub title: &'static str,
    /// Reads the messages and codes in the body of an error.
    pub reasons: fn(&[u8]) -> serde_json::Result<Vec<String>>,

    pub url_setting: &'static str,
    pub default_url: &'static str,
    pub needs_https: bool,
    pub token_setting: &'static str,
    /// The header for the token, and what precedes the token in it.
    pub authorization: (&'static str, &'static str),
    /// Sentences about what to check if the token is refused, or a zone is not found.
    pub token_advice: &'static str,
    pub zone_advice: &'static str,

    pub default_ttl: u32,
    pub ttl_range: RangeInclusive<u32>,
    pub existing_ttl: ExistingTtl,
    /// The default of `DNS_TIMEOUT`.
    pub timeout_secs: u32,
    pub lookup: Lookup,
    pub zones_at_once: usize,
    /// Whether each zone has its own limit of writes. If so, a refused write says nothing about other zones.
    pub limits_writes_by_zone: bool,
    /// The name servers may answer with a proxy's addresses.
    pub has_proxy: bool,
}

/// What happens to a TTL other than `DNS_TTL`.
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
    ByList,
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
