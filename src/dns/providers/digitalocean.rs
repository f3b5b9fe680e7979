//! The DigitalOcean API v2 (digitalocean/openapi, specification/resources/domains).

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::pages::{Page, all_zones, read_names};
use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::plan::{RecordStep, WritePlan};
use crate::dns::profile::{ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, Zone};
use crate::dns::settings::Settings;
use crate::dns::update::{Provider, Update};

pub const PROFILE: Profile = Profile {
    name: "digitalocean",
    title: "the DigitalOcean API",
    reasons,
    url_setting: "DIGITALOCEAN_URL",
    default_url: "https://api.digitalocean.com/v2",
    needs_https: true,
    token_setting: "DIGITALOCEAN_API_TOKEN",
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that DIGITALOCEAN_API_TOKEN has not expired and has the scopes domain:read and domain:update.",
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

struct DigitalOcean<'a>(&'a Api<'a>);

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

#[derive(Deserialize)]
struct Records {
    domain_records: Vec<ApiRecord>,
    #[serde(default)]
    links: Links,
}

#[derive(Deserialize)]
struct ApiRecord {
    id: u64,
    /// The name, relative to the zone. The list's filter takes the full name.
    name: String,
    #[serde(rename = "type")]
    kind: String,
    data: Option<String>,
    ttl: Option<u32>,
}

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

pub fn connect<'a>(api: &'a Api<'a>, _: &Settings, _: &Environment) -> Result<Box<dyn Provider + 'a>> {
    Ok(Box::new(DigitalOcean(api)))
}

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

            let items = page.domain_records.iter().filter_map(|record| record.ours(zone)).collect();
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
                update.handle_deletion(self.0.ask(Method::Delete, &format!("{path}/{}", record.id)).map(drop))
            }
            RecordStep::SetTtl(record, ttl) => {
                let body = NewTtl { kind: record.family().map(Family::as_str), ttl: *ttl };
                self.0.send(Method::Patch, &format!("{path}/{}", record.id), &body).map(drop)
            }
        })
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        self.0.test_by_deleting(&format!("{}/0", records_path(update.zone)))
    }
}

impl ApiRecord {
    fn ours(&self, zone: &Zone) -> Option<Record> {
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
