//! The JSON that the Hetzner API takes and returns, with only the fields that are used.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::dns::records::{Record, Zone};

/// One page of the list of zones.
#[derive(Deserialize)]
pub struct Zones {
    pub zones: Vec<ApiZone>,
    pub meta: Option<Meta>,
}

#[derive(Deserialize)]
pub struct ApiZone {
    pub name: String,
}

/// One page of a zone's record sets.
#[derive(Deserialize)]
pub struct RecordSets {
    pub rrsets: Vec<RecordSet>,
    pub meta: Option<Meta>,
}

/// The part of a list's page that says whether another page follows.
#[derive(Deserialize)]
pub struct Meta {
    pagination: Option<Pagination>,
}

#[derive(Deserialize)]
struct Pagination {
    next_page: Option<u32>,
}

/// All records of one name and type. The name is relative to the zone.
#[derive(Serialize, Deserialize)]
pub struct RecordSet {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub ttl: Option<u32>,
    pub records: Vec<ApiRecord>,
}

#[derive(Serialize, Deserialize)]
pub struct ApiRecord {
    pub value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// The body of a request that replaces the records of a set.
#[derive(Serialize)]
pub struct NewRecords {
    pub records: Vec<ApiRecord>,
}

/// The body of a request that changes the TTL of a set.
#[derive(Serialize)]
pub struct NewTtl {
    pub ttl: u32,
}

/// The API's answer to a write, or to a request for the status of an [`Action`].
#[derive(Deserialize)]
pub struct WithAction {
    pub action: Action,
}

/// The work that a write has started in the background.
#[derive(Deserialize)]
pub struct Action {
    pub id: u64,
    pub status: ActionStatus,
    pub error: Option<ApiError>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum ActionStatus {
    Running,
    Success,
    Error,
}

/// The body of a refusal.
#[derive(Deserialize)]
struct WithError {
    error: ApiError,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ApiError {
    pub code: String,
    pub message: String,
    /// Further information, whose form depends on the code.
    details: Value,
}

impl RecordSet {
    /// Converts the set to [`Record`]s. The result is empty for a type that does not matter here, such as TXT.
    pub fn to_records(&self, zone: &Zone) -> Vec<Record> {
        let convert = |record: &ApiRecord| {
            let parsed = Record::parse(&zone.absolute(&self.name), &self.kind, &record.value, self.ttl)?;
            Some(Record { comment: record.comment.clone().unwrap_or_default(), ..parsed })
        };
        self.records.iter().filter_map(convert).collect()
    }
}

/// Whether another page follows.
pub fn has_next(meta: Option<Meta>) -> bool {
    meta.and_then(|meta| meta.pagination?.next_page).is_some()
}

/// The message, the code and the details in the body of a refusal.
pub fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let error = serde_json::from_slice::<WithError>(body)?.error;
    Ok([vec![error.message, error.code], texts_in(&error.details)].concat())
}

/// All strings in `value`, at any depth.
fn texts_in(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        _ => Vec::new(),
    }
}
