//! The deSEC API (desec-stack, docs/dns/rrsets.rst).
//!
//! The adapter reads the whole zone and sends all changes in one write, because deSEC's rate limits are too low for a
//! request for each name. A *set* is all records of one name and type.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::pages::{Page, all_pages};
use crate::dns::api::Api;
use crate::dns::context::Context;
use crate::dns::error::{Error, Result};
use crate::dns::http::Method;
use crate::dns::plan::WritePlan;
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile};
use crate::dns::records::{Record, Set, Zone};
use crate::dns::settings::consists_of;
use crate::dns::update::{Provider, Update};

pub const PROFILE: Profile = Profile {
    name: "desec",
    title: "the deSEC API",
    server_setting: "DESEC_URL",
    token_setting: "DESEC_API_TOKEN",
    zone_advice: "Is the zone in the account of DESEC_API_TOKEN?",
    default_ttl: 3_600,
    ttl_range: 1..=86_400,
    // deSEC's dynDNS service gives records a TTL below the minimum that the API accepts. If a run raised that TTL, the
    // API would refuse to set it back.
    existing_ttl: ExistingTtl::KeptBelowDefault,
    timeout_secs: 20,
    lookup: Lookup::ByList,
    // An account may send 10 reads a second.
    zones_at_once: 4,
    limits_writes_by_zone: true,
    has_proxy: false,
};

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "https://desec.io/api/v1",
    needs_https: true,
    authorization: ("Authorization", "Token "),
    token_advice: "Check that DESEC_API_TOKEN is valid, may be used from this address, and that its policies allow every name.",
};

/// The fields that deSEC validates before it checks the token's permission. They are spelled as the prefixes that
/// [`reasons`] gives to their messages.
const CHECKED_FIRST: [&str; 2] = ["DNS_TTL: ", "subname: "];

struct Desec<'a>(Api<'a>);

#[derive(Deserialize)]
struct Domain {
    name: String,
}

#[derive(Deserialize)]
struct RecordSet {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    ttl: Option<u32>,
    records: Vec<String>,
}

/// A set to write. A set without records is deleted.
#[derive(Serialize)]
struct NewSet {
    /// The name without the zone, such as `www`. It is empty for the zone itself.
    subname: String,
    #[serde(rename = "type")]
    kind: &'static str,
    /// The TTL. deSEC checks it against the domain's minimum only if it is sent. A set that exists keeps its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<u32>,
    records: Vec<String>,
}

/// The body of a refusal.
#[derive(Deserialize)]
#[serde(untagged)]
enum Errors {
    /// For each set that was sent, the messages by field.
    BySet(Vec<BTreeMap<String, Vec<String>>>),
    General {
        detail: String,
    },
}

pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    Ok(Box::new(Desec(api)))
}

/// The messages in the body of a refusal, each prefixed with the field that it is about.
fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let sets = match serde_json::from_slice(body)? {
        Errors::BySet(sets) => sets,
        Errors::General { detail } => return Ok(vec![detail]),
    };

    let mut reasons = Vec::new();
    for (field, messages) in sets.into_iter().flatten() {
        let prefix = match field.as_str() {
            "non_field_errors" => String::new(),
            "ttl" => "DNS_TTL: ".into(),
            _ => format!("{field}: "),
        };
        reasons.extend(messages.iter().map(|message| format!("{prefix}{message}")));
    }
    // The caller keeps only the first few reasons, and `is_about_value` reads only the first. So those about the fields
    // in `CHECKED_FIRST` go to the front.
    reasons.sort_by_key(|reason| !is_checked_first(reason));
    Ok(reasons)
}

fn is_checked_first(reason: &str) -> bool {
    CHECKED_FIRST.iter().any(|field| reason.starts_with(field))
}

/// Whether a refusal is HTTP 400 about a record's value, which shows that deSEC has accepted the permission.
fn is_about_value(error: &Error) -> bool {
    error.status == Some(400) && error.reasons.first().is_some_and(|first| !is_checked_first(first))
}

impl Provider for Desec<'_> {
    fn list_zones(&self) -> Result<Vec<Zone>> {
        let domains = self.list::<Domain>("/domains/", "zones: set DNS_ZONE")?;
        Ok(domains.iter().map(|domain| Zone::named(&domain.name)).collect())
    }

    fn read(&self, zone: &Zone, _: &[String]) -> Result<Vec<Record>> {
        let sets = self
            .list::<RecordSet>(&sets_path(zone), "records")
            .map_err(|error| PROFILE.explain_404(zone, error))?;

        let mut records = Vec::new();
        for set in sets {
            records.extend(
                set.records.iter().filter_map(|value| Record::parse(&set.name, &set.kind, value, set.ttl)),
            );
        }
        Ok(records)
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let steps = plan.set_steps(&update.task.wanted.ttl);
        let mut sets = Vec::new();
        for step in &steps {
            let records = step.addresses().iter().map(ToString::to_string).collect();
            sets.push(new_set(update.zone, step.set(), step.new_ttl(), records));
        }

        self.0.send(Method::Patch, &sets_path(update.zone), &sets)?;
        for step in &steps {
            update.handle_done(step);
        }
        Ok(())
    }

    /// Tests the token without changing anything. A token can be limited to some names and types, so this tries to
    /// write the real sets, but with an invalid address. deSEC checks the TTL first, then the permission, and then the
    /// value (RRsetSerializer in its serializers/records.py). So a complaint about the value proves that the token may
    /// write.
    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        let mut sets = Vec::new();
        for name in &update.names {
            for &family in &update.task.wanted.families {
                let set = Set { name: name.clone(), family };
                sets.push(new_set(
                    update.zone,
                    &set,
                    ttl_to_test(update, &set),
                    vec!["picored-dry-run".into()],
                ));
            }
        }

        match self.0.send(Method::Patch, &sets_path(update.zone), &sets) {
            Err(error) if !is_about_value(&error) => Err(error),
            _ => {
                Ok("DESEC_API_TOKEN may write: the deSEC API refused only the invalid address of a test"
                    .into())
            }
        }
    }

    /// One request changes all names of the zone, and the API answers only after applying it.
    fn confirms_writes(&self) -> bool {
        true
    }
}

impl Desec<'_> {
    /// Reads all pages of a list. `what` names the items in the error about a list that is too long. It takes only the
    /// cursor from each link, so that the token goes to no address but `DESEC_URL`.
    fn list<T: DeserializeOwned>(&self, path: &str, what: &str) -> Result<Vec<T>> {
        let mut cursor = String::new();

        all_pages(what, |_| {
            let answer = self.0.ask(Method::Get, &format!("{path}?cursor={cursor}"))?;
            let next = answer.reply.next_link();
            let value =
                next.and_then(|url| url.split(['?', '&']).find_map(|pair| pair.strip_prefix("cursor=")));
            cursor = value.filter(|value| consists_of(value, "%=+/_-")).unwrap_or_default().into();
            Ok(Page { items: answer.parse()?, has_more: next.is_some() })
        })
    }
}

/// The TTL to send with `set` in the test of the token. It is the one that a real run would send, so that a TTL that
/// deSEC refuses fails the test too.
fn ttl_to_test(update: &Update<'_>, set: &Set) -> Option<u32> {
    let wanted = update.task.wanted;
    let is_wanted = !wanted.of_family(set.family).is_empty();

    match update.records.iter().find(|record| record.is_in(set)) {
        // No run would create this set. But a new set needs a TTL, so send the highest, which is always allowed.
        None if !is_wanted => Some(*PROFILE.ttl_range.end()),
        // The set exists, and a real run would leave its TTL alone.
        Some(record) if !is_wanted || wanted.ttl.keeps(record) => None,
        _ => Some(wanted.ttl.secs),
    }
}

fn new_set(zone: &Zone, set: &Set, ttl: Option<u32>, records: Vec<String>) -> NewSet {
    // `relative` gives `@` for the zone itself.
    let subname = zone.relative(&set.name).replace('@', "");
    NewSet { subname, kind: set.family.as_str(), ttl, records }
}

fn sets_path(zone: &Zone) -> String {
    format!("/domains/{}/rrsets/", zone.id)
}
