//! The JSON that the PowerDNS API takes and returns, with only the fields that are used.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::dns::records::Record;
use crate::dns::settings::consists_of;

/// A zone in the server's list of zones.
#[derive(Deserialize)]
pub struct ListedZone {
    /// The zone's identifier in the API's URLs.
    pub id: String,
    pub name: String,
    /// The zone's role on this server, such as `Master` or `Slave`.
    pub kind: String,
}

/// The records of a zone.
#[derive(Deserialize)]
pub struct ZoneContents {
    rrsets: Vec<RecordSet>,
}

/// The setting of a zone that says how the serial number in its SOA record changes after a write.
#[derive(Serialize, Deserialize)]
pub struct SerialRule {
    /// The rule's name, such as `INCREASE`. It is empty if a write leaves the serial number as it is.
    #[serde(default)]
    pub soa_edit_api: String,
}

/// A *set*: all records of one name and type.
#[derive(Deserialize)]
struct RecordSet {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    ttl: Option<u32>,
    records: Vec<ApiRecord>,
}

#[derive(Serialize, Deserialize)]
pub struct ApiRecord {
    pub content: String,
    /// Whether the record is only stored, and the server does not answer with it.
    #[serde(default)]
    pub disabled: bool,
}

/// A record that a search has found, in any zone of the server.
#[derive(Deserialize)]
pub struct SearchResult {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub content: String,
    pub disabled: bool,
    pub zone_id: String,
}

/// The body of a write. All its sets change in one transaction.
#[derive(Serialize)]
pub struct Patch {
    pub rrsets: Vec<NewSet>,
}

/// The change of one set in a [`Patch`].
#[derive(Serialize)]
pub struct NewSet {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: &'static str,
    #[serde(flatten)]
    pub change: SetChange,
}

#[derive(Serialize)]
#[serde(tag = "changetype", rename_all = "UPPERCASE")]
pub enum SetChange {
    Replace { ttl: u32, records: Vec<ApiRecord> },
    Delete,
}

#[derive(Deserialize)]
struct ApiError {
    error: String,
}

impl ListedZone {
    /// Says why this zone cannot be updated, or `None` if it can. `name` is the zone's name for the message.
    pub fn flaw(&self, name: &str) -> Option<String> {
        // Letters and digits are allowed too.
        if !consists_of(&self.id, "._=-") {
            return Some(format!("the id of zone {name} has characters that are not allowed in a URL"));
        }
        let is_secondary = ["Slave", "Secondary", "Consumer"].contains(&self.kind.as_str());
        is_secondary.then(|| {
            format!("{name} is a {} zone here: POWERDNS_URL must point to the primary server", self.kind)
        })
    }
}

impl ZoneContents {
    /// The disabled records if `disabled` is set, and otherwise the enabled ones.
    pub fn records(&self, disabled: bool) -> Vec<Record> {
        let mut records = Vec::new();
        for set in &self.rrsets {
            for record in set.records.iter().filter(|record| record.disabled == disabled) {
                records.extend(Record::parse(&set.name, &set.kind, &record.content, set.ttl));
            }
        }
        records
    }
}

/// Formats an address as a record's content. The API refuses an IPv4-mapped address in the usual form
/// `::ffff:192.0.2.7`, so that is written as `::ffff:c000:207`.
pub fn content(address: IpAddr) -> String {
    match address {
        IpAddr::V6(mapped) if mapped.to_ipv4_mapped().is_some() => {
            let [.., high, low] = mapped.segments();
            format!("::ffff:{high:x}:{low:x}")
        }
        _ => address.to_string(),
    }
}

/// The message in the body of a refusal.
pub fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    Ok(vec![serde_json::from_slice::<ApiError>(body)?.error])
}
