//! The adapter for the Cloudflare API v4 (developers.cloudflare.com/api/resources/dns).
//!
//! It writes one record at a time (`writes.rs`). The API also has a call for a whole batch, which is not used: the name
//! servers would still show its changes one by one, and a single refused record would fail the batch, including the
//! removal of a failed server's address. `zones.rs` finds the zones, and `proxy.rs` keeps a name behind Cloudflare's
//! proxy while its records change.

mod json;
mod proxy;
mod writes;
mod zones;

use serde::de::DeserializeOwned;

use super::pages::{Page, read_names};
use crate::dns::api::{Api, ApiAnswer};
use crate::dns::context::Context;
use crate::dns::error::{Error, Result};
use crate::dns::http::Method;
use crate::dns::plan::{RecordStep, WritePlan};
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile};
use crate::dns::records::{Record, Zone};
use crate::dns::settings::{consists_of, quoted};
use crate::dns::update::{Provider, Update};
use json::{ApiRecord, List, SuccessFlag, reasons};

pub const PROFILE: Profile = Profile {
    name: "cloudflare",
    title: "the Cloudflare API",
    server_setting: "CLOUDFLARE_URL",
    token_setting: "CLOUDFLARE_API_TOKEN",
    zone_advice: "Give the token Zone / Zone / Read and Zone / DNS / Edit for the zone, or set DNS_ZONE and CLOUDFLARE_ZONE_ID.",
    default_ttl: 60,
    ttl_range: 30..=86_400,
    existing_ttl: ExistingTtl::Kept,
    timeout_secs: 20,
    lookup: Lookup::Both,
    zones_at_once: 8,
    limits_writes_by_zone: false,
    has_proxy: true,
};

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "https://api.cloudflare.com/client/v4",
    needs_https: true,
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that CLOUDFLARE_API_TOKEN is valid, has DNS / Edit for this zone, and may be used from this address.",
};

struct Cloudflare<'a> {
    api: Api<'a>,
    /// The setting `CLOUDFLARE_ZONE_ID`.
    zone_id: Option<String>,
}

/// Checks the settings that only Cloudflare has, and returns the adapter.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    let zone_id = context.environment.get("CLOUDFLARE_ZONE_ID");

    match zone_id {
        Some(id) if !is_id(id) => Err(Error::setting(format!(
            "CLOUDFLARE_ZONE_ID must be the 32 letters and digits from the zone's overview page, not {}",
            quoted(id)
        ))),
        Some(_) if context.settings.zone.is_none() => Err(Error::setting(
            "CLOUDFLARE_ZONE_ID is for one zone and needs DNS_ZONE. Leave out both, and each name finds its own zone",
        )),
        _ => Ok(Box::new(Cloudflare { api, zone_id: zone_id.map(Into::into) })),
    }
}

impl Provider for Cloudflare<'_> {
    fn zone_without_lookup(&self, name: &str) -> Option<Zone> {
        Some(Zone { id: self.zone_id.clone()?, ..Zone::named(name) })
    }

    fn list_zones(&self) -> Result<Vec<Zone>> {
        self.all_zones()
    }

    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        self.zone_named(name)
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        // `read_names` calls this for each page, counting from 1. It passes either one name, or `None` for the whole
        // zone.
        read_names(names, |name, number| {
            let filter = name.map(|name| format!("name.exact={name}&")).unwrap_or_default();
            let path = format!("{}?{filter}per_page=100&page={number}", records_path(zone));
            let list = self.list::<ApiRecord>(&path).map_err(|error| self.explain_404(zone, error))?;

            if !list.result.iter().all(|record| is_id(&record.id)) {
                return Err(Error::refused("the Cloudflare API returned a record with an invalid id"));
            }
            Ok(Page {
                has_more: number < list.pages(),
                items: list.result.into_iter().filter_map(ApiRecord::into_record).collect(),
            })
        })
    }

    /// Tries each removal twice: before the additions, and after them. `send_each` skips a removal that would leave the
    /// name without a wanted address, or that is done already. The early removals make room in a full zone.
    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let steps = plan.record_steps(&update.task.wanted.ttl);
        let removals: Vec<_> =
            steps.iter().filter(|step| matches!(step, RecordStep::Remove(_))).cloned().collect();

        update.send_each(&[removals, steps].concat(), |update, step| match step {
            RecordStep::Add { name, address, ttl } => self.add(update, name, *address, *ttl),
            RecordStep::Remove(record) => self.remove(update, record),
            RecordStep::SetTtl(record, ttl) => self.set_ttl(update, record, *ttl),
        })
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        // An ID of 32 zeros is well-formed, and no record has it.
        self.api.test_by_deleting(&format!("{}/{:032}", records_path(update.zone), 0))
    }
}

impl Cloudflare<'_> {
    /// Gets one page of a list.
    fn list<T: DeserializeOwned>(&self, path: &str) -> Result<List<T>> {
        self.accepted(self.api.ask(Method::Get, path)?)?.parse()
    }

    /// Turns an answer with `success: false` into an error, because a refusal may come with HTTP 200.
    fn accepted(&self, answer: ApiAnswer) -> Result<ApiAnswer> {
        match answer.parse() {
            Ok(SuccessFlag { success: Some(false) }) => Err(self.api.refusal(&answer)),
            _ => Ok(answer),
        }
    }

    /// Turns HTTP 404 for a zone's records into an error about an unknown zone.
    fn explain_404(&self, zone: &Zone, error: Error) -> Error {
        if !error.is_not_found() {
            return error;
        }
        let advice = if self.zone_id.is_some() { "; is CLOUDFLARE_ZONE_ID right?" } else { "" };
        Error::refused(format!(
            "the Cloudflare API knows no zone with the id {}{}{advice}",
            zone.id,
            error.reasons_text()
        ))
    }
}

/// The A and AAAA records of one name.
fn addresses_of<'r>(name: &'r str, records: &'r [Record]) -> impl Iterator<Item = &'r Record> {
    records.iter().filter(move |record| record.name == name && record.family().is_some())
}

fn records_path(zone: &Zone) -> String {
    format!("/zones/{}/dns_records", zone.id)
}

fn record_path(zone: &Zone, record: &Record) -> String {
    format!("{}/{}", records_path(zone), record.id)
}

/// Whether `text` is a valid identifier, and so is safe to put into a URL.
fn is_id(text: &str) -> bool {
    // `consists_of` allows letters and digits, plus the characters in its second argument.
    (1..100).contains(&text.len()) && consists_of(text, "")
}
