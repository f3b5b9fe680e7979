//! The adapter for the Gandi LiveDNS API v5 (api.gandi.net/docs/livedns).
//!
//! The API works on *sets*, each of which is all records of one name and type. A set's *label* is its name relative to
//! the zone, such as `www`. This adapter keeps the label, as Gandi spells it, in the `id` of each [`Record`].

use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::pages::{Page, read_names};
use crate::dns::api::Api;
use crate::dns::context::Context;
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::plan::{SetStep, WritePlan};
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile};
use crate::dns::records::{Record, Set, Zone};
use crate::dns::update::{Provider, Update};

/// The facts about Gandi that the code for all providers needs.
pub const PROFILE: Profile = Profile {
    name: "gandi",
    title: "the Gandi API",
    server_setting: "GANDI_URL",
    token_setting: "GANDI_API_TOKEN",
    zone_advice: "Does the domain use LiveDNS?",
    default_ttl: 300,
    ttl_range: 300..=2_592_000,
    existing_ttl: ExistingTtl::Replaced,
    timeout_secs: 20,
    // The list of domains is empty for some tokens of organizations.
    lookup: Lookup::ByName,
    zones_at_once: 8,
    limits_writes_by_zone: false,
    has_proxy: false,
};

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "https://api.gandi.net/v5/livedns",
    needs_https: true,
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that GANDI_API_TOKEN is a personal access token, has not expired, and may configure this domain.",
};

struct Gandi<'a>(Api<'a>);

#[derive(Deserialize)]
struct RecordSet {
    rrset_name: String,
    rrset_type: String,
    rrset_ttl: Option<u32>,
    rrset_values: Vec<String>,
}

/// The body of a request that creates or replaces a set.
#[derive(Serialize)]
struct NewSet<'a> {
    rrset_ttl: u32,
    rrset_values: &'a [IpAddr],
}

#[derive(Deserialize)]
struct ApiError {
    message: Option<String>,
    errors: Option<Vec<FieldError>>,
}

#[derive(Deserialize)]
struct FieldError {
    name: Option<String>,
    description: Option<String>,
}

/// Creates the adapter, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    Ok(Box::new(Gandi(api)))
}

/// The message in the body of a refusal, followed by the name and the description of each wrong field.
fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let error: ApiError = serde_json::from_slice(body)?;
    let fields = error.errors.into_iter().flatten().flat_map(|field| [field.name, field.description]);
    Ok([error.message].into_iter().chain(fields).flatten().collect())
}

impl Provider for Gandi<'_> {
    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        match self.0.ask(Method::Get, &format!("/domains/{name}")) {
            Ok(_) => Ok(Some(Zone::named(name))),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        let records = read_names(names, |name, _page_number| match self.read_page(zone, name) {
            // Gandi's documentation does not say whether a name without records gets an empty list or HTTP 404. So a
            // 404 for one name counts as an empty list, provided that the zone exists.
            Err(error) if error.is_not_found() && name.is_some() && self.find_zone(&zone.name)?.is_some() => {
                Ok(Page { items: Vec::new(), has_more: false })
            }
            result => result.map_err(|error| PROFILE.explain_404(zone, error)),
        })?;

        // We do not know whether a request for `www` finds a label that is stored as `WWW`. So if the only name seems
        // to have no records, look in the list of the whole zone. For several names, `read_names` has already tried
        // that list.
        if records.is_empty() && names.len() == 1 {
            return Ok(self.read_page(zone, None)?.items);
        }
        Ok(records)
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let ttl = &update.task.wanted.ttl;

        update.send_each(&plan.set_steps(ttl), |update, step| {
            let set = step.set();
            let path = format!("{}/{}/{}", records_path(update.zone), label(update, set), set.family);
            if let SetStep::Delete(_) = step {
                return update.handle_deletion(self.0.ask(Method::Delete, &path).map(drop));
            }
            self.0
                .send(Method::Put, &path, &NewSet { rrset_ttl: ttl.secs, rrset_values: step.addresses() })
                .map(drop)
        })
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        // Deleting needs the permission to write. No such set exists, so nothing is deleted.
        self.0.test_by_deleting(&format!("{}/picored-deletes-nothing/TXT", records_path(update.zone)))
    }
}

impl Gandi<'_> {
    /// Reads the first page of the zone's records, or all records of one name.
    fn read_page(&self, zone: &Zone, name: Option<&str>) -> Result<Page<Record>> {
        let filter = name.map(|name| format!("/{}", zone.relative(name))).unwrap_or_default();
        let answer = self.0.ask(Method::Get, &(records_path(zone) + &filter))?;
        let sets: Vec<RecordSet> = answer.parse()?;

        let total = answer.reply.header("Total-Count").and_then(|text| text.parse().ok()).unwrap_or(0);
        // Gandi has more sets than it has sent.
        let is_cut = sets.len() < total || answer.reply.next_link().is_some();

        let mut items = Vec::new();
        for set in sets {
            let name = zone.absolute(&set.rrset_name);
            for value in &set.rrset_values {
                let record = Record::parse(&name, &set.rrset_type, value, set.rrset_ttl);
                items.extend(record.map(|record| Record { id: set.rrset_name.clone(), ..record }));
            }
        }
        Ok(Page { items, has_more: name.is_none() && is_cut })
    }
}

/// The label of `set`, for the path of a write. It must have the same capital letters as the label that Gandi has
/// stored (dnscontrol, providers/gandiv5/gandiv5Provider.go).
fn label<'a>(update: &'a Update<'_>, set: &'a Set) -> &'a str {
    // `update.original` has the records as they were read before the first write.
    let of_name = update.original.iter().filter(|record| record.name == set.name);
    // A record of this very set is preferred to another of the same name. Its `id` is the label as Gandi spells it.
    let stored = of_name.max_by_key(|record| record.is_in(set));
    stored.map_or(update.zone.relative(&set.name), |record| &record.id)
}

fn records_path(zone: &Zone) -> String {
    format!("/domains/{}/records", zone.id)
}
