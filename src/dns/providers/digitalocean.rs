//! The adapter for the DigitalOcean API v2 (digitalocean/openapi, specification/resources/domains).
//!
//! The API calls a zone a *domain*. Each record has an ID, and is added, changed or deleted with a request of its own.

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::pages::{Page, all_zones, read_names};
use crate::dns::api::Api;
use crate::dns::context::Context;
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::plan::{RecordStep, WritePlan};
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, Zone};
use crate::dns::update::{Provider, Update};

/// The facts about DigitalOcean that the code for all providers needs.
pub const PROFILE: Profile = Profile {
    name: "digitalocean",
    title: "the DigitalOcean API",
    server_setting: "DIGITALOCEAN_URL",
    token_setting: "DIGITALOCEAN_API_TOKEN",
    zone_advice: "Is the zone in the team of DIGITALOCEAN_API_TOKEN?",
    default_ttl: 60,
    ttl_range: 30..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    timeout_secs: 20,
    lookup: Lookup::ByList,
    zones_at_once: 8,
    limits_writes_by_zone: false,
    has_proxy: false,
};

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "https://api.digitalocean.com/v2",
    needs_https: true,
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that DIGITALOCEAN_API_TOKEN has not expired and has the scopes domain:read and domain:update.",
};

struct DigitalOcean<'a>(Api<'a>);

/// One page of the list of zones.
#[derive(Deserialize)]
struct Domains {
    domains: Vec<Domain>,
    #[serde(default)]
    links: Links,
}

#[derive(Deserialize)]
struct Domain {
    name: String,
}

/// One page of a zone's records.
#[derive(Deserialize)]
struct Records {
    domain_records: Vec<ApiRecord>,
    #[serde(default)]
    links: Links,
}

#[derive(Deserialize)]
struct ApiRecord {
    id: u64,
    /// The record's name, relative to the zone. (The `name=` filter of a request takes the full name instead.)
    name: String,
    #[serde(rename = "type")]
    kind: String,
    /// The record's value, such as an address.
    data: Option<String>,
    ttl: Option<u32>,
}

/// The links from one page of a list to its other pages.
#[derive(Default, Deserialize)]
struct Links {
    pages: Option<Pages>,
}

#[derive(Deserialize)]
struct Pages {
    next: Option<String>,
}

#[derive(Serialize)]
struct NewRecord<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    name: &'a str,
    data: IpAddr,
    ttl: u32,
}

/// The body of a request that changes a record's TTL.
#[derive(Serialize)]
struct NewTtl {
    #[serde(rename = "type")]
    kind: Option<&'static str>,
    ttl: u32,
}

#[derive(Deserialize)]
struct ApiError {
    message: String,
}

/// Creates the adapter, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    Ok(Box::new(DigitalOcean(api)))
}

/// The message in the body of a refusal.
fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    Ok(vec![serde_json::from_slice::<ApiError>(body)?.message])
}

impl Provider for DigitalOcean<'_> {
    fn list_zones(&self) -> Result<Vec<Zone>> {
        all_zones(|number| {
            let page: Domains = self.0.get(&format!("/domains?per_page=200&page={number}"))?;
            let items = page.domains.iter().map(|domain| Zone::named(&domain.name)).collect();
            Ok(Page { items, has_more: page.links.has_next() })
        })
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        read_names(names, |name, number| {
            let filter = name.map(|name| format!("name={name}&")).unwrap_or_default();
            let path = format!("{}?{filter}per_page=200&page={number}", records_path(zone));
            let page: Records = self.0.get(&path).map_err(|error| PROFILE.explain_404(zone, error))?;

            let items = page.domain_records.iter().filter_map(|record| record.to_record(zone)).collect();
            Ok(Page { items, has_more: page.links.has_next() })
        })
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let path = records_path(update.zone);

        update.send_each(&plan.record_steps(&update.task.wanted.ttl), |update, step| match step {
            &RecordStep::Add { ref name, address, ttl } => {
                let (kind, name) = (Family::of(address).as_str(), update.zone.relative(name));
                self.0.send(Method::Post, &path, &NewRecord { kind, name, data: address, ttl }).map(drop)
            }
            RecordStep::Remove(record) => {
                // `handle_deletion` takes it as a success if the record was already gone.
                update.handle_deletion(self.0.ask(Method::Delete, &format!("{path}/{}", record.id)).map(drop))
            }
            RecordStep::SetTtl(record, ttl) => {
                let body = NewTtl { kind: record.family().map(Family::as_str), ttl: *ttl };
                self.0.send(Method::Patch, &format!("{path}/{}", record.id), &body).map(drop)
            }
        })
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        // Deleting needs the permission to write. No record has the ID 0, so nothing is deleted.
        self.0.test_by_deleting(&format!("{}/0", records_path(update.zone)))
    }
}

impl ApiRecord {
    /// Converts the API's record to a [`Record`]. `None` for a type that does not matter here, such as TXT.
    fn to_record(&self, zone: &Zone) -> Option<Record> {
        let value = self.data.as_deref().unwrap_or_default();
        let record = Record::parse(&zone.absolute(&self.name), &self.kind, value, self.ttl)?;
        Some(Record { id: self.id.to_string(), ..record })
    }
}

impl Links {
    fn has_next(&self) -> bool {
        self.pages.as_ref().is_some_and(|pages| pages.next.as_ref().is_some_and(|url| !url.is_empty()))
    }
}

fn records_path(zone: &Zone) -> String {
    format!("/domains/{}/records", zone.id)
}
