//! Zones and records in one form for all providers.

use core::fmt;
use core::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A zone at the provider. Names are in lower case and have no dot at the end, here and everywhere else in this
/// program.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Zone {
    pub name: String,
    /// The zone's identifier in the API's URLs.
    pub id: String,
    /// Why the zone cannot be written, for example because it is a secondary. `None` if it can.
    pub flaw: Option<String>,
}

/// The type of an address record: A for IPv4, AAAA for IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    A,
    Aaaa,
}

/// The A or the AAAA records of one name.
#[derive(Clone, Debug, PartialEq)]
pub struct Set {
    pub name: String,
    pub family: Family,
}

/// An A, AAAA, CNAME or NS record.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub name: String,
    pub data: RecordData,
    /// The TTL in seconds. `None` means the zone's default.
    pub ttl: Option<u32>,
    /// The record's identifier in the API's URLs. It is empty if the API has given none.
    pub id: String,
    /// Whether Cloudflare proxies the record.
    pub is_proxied: bool,
    /// The record's comment at Hetzner.
    pub comment: String,
}

/// The type and the value of a record.
#[derive(Clone, Debug, PartialEq)]
pub enum RecordData {
    /// An A or AAAA record. The address is `None` if the API's text is not a valid one.
    Address(Family, Option<IpAddr>),
    /// A CNAME, with its target as the API gives it, which may be relative to the zone.
    Alias(String),
    /// An NS record. Its target is not needed.
    NameServer,
    /// Something of the provider's own that keeps the name from getting addresses, with advice for the operator.
    Obstacle(String),
}

impl Zone {
    /// A zone for the APIs that take the name itself in a URL.
    pub fn named(name: &str) -> Self {
        let name = normal(name);
        Self { id: name.clone(), name, flaw: None }
    }

    /// Whether `name` is the zone's own name or a name below it.
    pub fn holds(&self, name: &str) -> bool {
        is_inside(name, &self.name)
    }

    /// The name relative to the zone: `www` for `www.example.com`, and `@` for the zone's own name.
    pub fn relative<'a>(&self, name: &'a str) -> &'a str {
        name.strip_suffix(&self.name).and_then(|rest| rest.strip_suffix('.')).unwrap_or("@")
    }

    /// The full name for a relative one: `www.example.com` for `www`, and the zone's own name for `@`.
    pub fn absolute(&self, relative: &str) -> String {
        if relative == "@" { self.name.clone() } else { format!("{}.{}", normal(relative), self.name) }
    }
}

impl Family {
    pub const ALL: [Self; 2] = [Self::A, Self::Aaaa];

    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::A } else { Self::Aaaa }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|family| family.as_str() == text)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::A => "A",
            Self::Aaaa => "AAAA",
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.family)
    }
}

impl Record {
    pub fn new(name: &str, data: RecordData, ttl: Option<u32>) -> Self {
        Self { name: normal(name), data, ttl, id: String::new(), is_proxied: false, comment: String::new() }
    }

    pub fn of_address(name: &str, address: IpAddr, ttl: Option<u32>) -> Self {
        Self::new(name, RecordData::Address(Family::of(address), Some(address)), ttl)
    }

    /// Reads a record. Returns `None` for a type that does not matter here, such as TXT.
    pub fn parse(name: &str, kind: &str, value: &str, ttl: Option<u32>) -> Option<Self> {
        let data = match kind {
            "CNAME" => RecordData::Alias(value.to_ascii_lowercase()),
            "NS" => RecordData::NameServer,
            _ => RecordData::Address(Family::parse(kind)?, value.parse().ok()),
        };
        Some(Self::new(name, data, ttl))
    }

    pub fn family(&self) -> Option<Family> {
        if let RecordData::Address(family, _) = self.data { Some(family) } else { None }
    }

    pub fn address(&self) -> Option<IpAddr> {
        if let RecordData::Address(_, address) = self.data { address } else { None }
    }

    /// Whether both are the same record. The TTL, the comment and `is_proxied` may differ.
    pub fn is_same(&self, other: &Self) -> bool {
        self.id == other.id && self.name == other.name && self.data == other.data
    }

    pub fn is_in(&self, set: &Set) -> bool {
        self.name == set.name && self.family() == Some(set.family)
    }
}

/// The name in lower case, without a dot at the end.
pub fn normal(name: &str) -> String {
    name.trim_suffix('.').to_ascii_lowercase()
}

/// Whether `name` is `zone` itself or a name below it.
pub fn is_inside(name: &str, zone: &str) -> bool {
    name.strip_suffix(zone).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// The name and all names above it, such as `www.example.com`, `example.com` and `com`.
pub fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    core::iter::successors(Some(name), |name| Some(name.split_once('.')?.1))
}

/// Joins the items with spaces.
pub fn words(items: impl IntoIterator<Item = impl fmt::Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(" ")
}
