//! The JSON that the PowerDNS API takes and returns, with only the fields that are used.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::dns::records::Record;
use crate::dns::settings::consists_of;

#[derive(Deserialize)]
pub struct ListedZone {
    pub id: String,
    pub name: String,
    pub kind: String,
}

#[derive(Deserialize)]
pub struct ZoneContents {
    rrsets: Vec<RecordSet>,
}

/// The setting of a zone that says how its serial changes after a write. It is empty if the serial stays.
#[derive(Serialize, Deserialize)]
pub struct SerialRule {
    #[serde(default)]
    pub soa_edit_api: String,
}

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
    #[serde(default)]
    pub disabled: bool,
}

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
    /// Says why this zone cannot be updated, if it cannot.
    pub fn flaw(&self, name: &str) -> Option<String> {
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
    /// Either the disabled records or the enabled ones.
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

/// An address as a record's content. The API refuses the form `::ffff:192.0.2.7`.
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
