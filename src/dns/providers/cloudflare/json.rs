//! The JSON that the Cloudflare API takes and returns, with only the fields that are used.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::dns::records::{Family, Record};

/// Cloudflare's value for "automatic". It is the only TTL that a record can have if it is *proxied*, which means that
/// its visitors go through Cloudflare's servers.
const TTL_AUTOMATIC: u32 = 1;

/// The field `success` of an answer. The answer to DELETE does not always have it.
#[derive(Deserialize)]
pub struct SuccessFlag {
    pub success: Option<bool>,
}

/// One page of a list.
#[derive(Deserialize)]
pub struct List<T> {
    pub result: Vec<T>,
    #[serde(default)]
    result_info: Option<ResultInfo>,
}

/// The paging of a list. Not every version of the documentation has `total_pages`.
#[derive(Deserialize)]
struct ResultInfo {
    total_pages: Option<u32>,
    total_count: Option<u32>,
    per_page: Option<u32>,
}

#[derive(Deserialize)]
pub struct ApiZone {
    pub id: String,
    pub name: String,
    /// The zone's state, such as `active`.
    pub status: Option<String>,
}

#[derive(Deserialize)]
pub struct ApiRecord {
    pub id: String,
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// The record's value, such as its address.
    pub content: Option<String>,
    pub ttl: Option<u32>,
    pub proxied: Option<bool>,
}

/// The body of a request that adds or changes a record.
#[derive(Serialize)]
pub struct NewRecord<'a> {
    #[serde(rename = "type")]
    pub kind: &'a str,
    pub name: &'a str,
    pub content: IpAddr,
    pub ttl: u32,
    pub proxied: bool,
}

/// The body of a refusal.
#[derive(Deserialize)]
struct Errors {
    errors: Vec<ApiError>,
}

#[derive(Deserialize)]
struct ApiError {
    code: Option<u32>,
    message: Option<String>,
    /// The errors that have caused this one.
    error_chain: Option<Vec<ApiError>>,
}

impl<T> List<T> {
    /// The number of pages in the whole list. It is 1 if the answer does not say.
    pub fn pages(&self) -> u32 {
        match self.result_info {
            Some(ResultInfo { total_pages: Some(pages), .. }) => pages,
            Some(ResultInfo { total_count: Some(count), per_page: Some(size @ 1..), .. }) => {
                count.div_ceil(size)
            }
            _ => 1,
        }
    }
}

impl ApiRecord {
    /// Converts the record. `None` for a type of record that does not matter here.
    pub fn into_record(self) -> Option<Record> {
        let record =
            Record::parse(&self.name, &self.kind, self.content.as_deref().unwrap_or_default(), self.ttl)?;
        Some(Record { id: self.id, is_proxied: self.proxied == Some(true), ..record })
    }
}

impl<'a> NewRecord<'a> {
    /// An address record that is behind Cloudflare's proxy.
    pub fn proxied(name: &'a str, content: IpAddr) -> Self {
        Self { kind: Family::of(content).as_str(), name, content, ttl: TTL_AUTOMATIC, proxied: true }
    }
}

/// The messages and codes in the body of a refusal, with those of the errors behind them.
pub fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let (mut errors, mut reasons) = (serde_json::from_slice::<Errors>(body)?.errors, Vec::new());
    while !errors.is_empty() {
        let error = errors.remove(0);
        reasons.extend(error.message.into_iter().chain(error.code.map(|code| code.to_string())));
        errors.extend(error.error_chain.unwrap_or_default());
    }
    Ok(reasons)
}
