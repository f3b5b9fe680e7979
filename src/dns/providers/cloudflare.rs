//! The Cloudflare API v4 (developers.cloudflare.com/api/resources/dns).
//!
//! It writes one record at a time. The batch call is not atomic on the name servers either, and one refused record would
//! stop the removal of a dead address. A *dead* record is one whose address is no longer wanted.
//!
//! The visitors of a *proxied* name go through Cloudflare's servers. A name is proxied as long as one of its A or AAAA
//! records is (dns/proxy-status, "Mix proxied and unproxied"). So deleting its only proxied record would turn the proxy
//! off, and no later run could tell that it had been on. Therefore a new record of a proxied name is proxied too, and
//! before a proxied record is deleted, the proxy is *passed on* to one that stays.

use core::net::IpAddr;
use std::collections::BTreeSet;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::pages::{Page, read_names};
use crate::dns::api::{Api, ApiAnswer};
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::Method;
use crate::dns::plan::{RecordStep, WritePlan};
use crate::dns::profile::{ExistingTtl, Lookup, Profile};
use crate::dns::records::{Family, Record, Set, Zone};
use crate::dns::settings::{Settings, consists_of, quoted};
use crate::dns::update::{Provider, Update};
use crate::dns::zones::is_international;

pub const PROFILE: Profile = Profile {
    name: "cloudflare",
    title: "the Cloudflare API",
    reasons,
    url_setting: "CLOUDFLARE_URL",
    default_url: "https://api.cloudflare.com/client/v4",
    needs_https: true,
    token_setting: "CLOUDFLARE_API_TOKEN",
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that CLOUDFLARE_API_TOKEN is valid, has DNS / Edit for this zone, and may be used from this address.",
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

/// The most pages of zones that are listed. In a larger account, it is faster to ask for each name.
const ZONE_PAGES_MAX: u32 = 10;
/// The error codes for a record that exists already. Someone else has just added it, or an earlier run has lost the
/// answer.
const EXISTS: [&str; 2] = ["81057", "81058"];
const ZONE_IS_FULL: &str = "81045";
/// The only TTL that a proxied record can have.
const TTL_AUTOMATIC: u32 = 1;

struct Cloudflare<'a> {
    api: &'a Api<'a>,
    zone_id: Option<String>,
}

/// The field `success` of an answer. The answer to DELETE does not always have it.
#[derive(Deserialize)]
struct SuccessFlag {
    success: Option<bool>,
}

#[derive(Deserialize)]
struct List<T> {
    result: Vec<T>,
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
struct ApiZone {
    id: String,
    name: String,
    status: Option<String>,
}

#[derive(Deserialize)]
struct ApiRecord {
    id: String,
    name: String,
    #[serde(rename = "type")]
    kind: String,
    content: Option<String>,
    ttl: Option<u32>,
    proxied: Option<bool>,
}

#[derive(Serialize)]
struct NewRecord<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    name: &'a str,
    content: IpAddr,
    ttl: u32,
    proxied: bool,
}

#[derive(Deserialize)]
struct Errors {
    errors: Vec<ApiError>,
}

#[derive(Deserialize)]
struct ApiError {
    code: Option<u32>,
    message: Option<String>,
    error_chain: Option<Vec<ApiError>>,
}

pub fn connect<'a>(
    api: &'a Api<'a>,
    settings: &Settings,
    environment: &Environment,
) -> Result<Box<dyn Provider + 'a>> {
    let zone_id = environment.get("CLOUDFLARE_ZONE_ID");

    match zone_id {
        Some(id) if !is_id(id) => Err(Error::setting(format!(
            "CLOUDFLARE_ZONE_ID must be the 32 letters and digits from the zone's overview page, not {}",
            quoted(id)
        ))),
        Some(_) if settings.zone.is_none() => Err(Error::setting(
            "CLOUDFLARE_ZONE_ID is for one zone and needs DNS_ZONE. Leave out both, and each name finds its own zone",
        )),
        _ => Ok(Box::new(Cloudflare { api, zone_id: zone_id.map(Into::into) })),
    }
}

fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let (mut errors, mut reasons) = (serde_json::from_slice::<Errors>(body)?.errors, Vec::new());
    while !errors.is_empty() {
        let error = errors.remove(0);
        reasons.extend(error.message.into_iter().chain(error.code.map(|code| code.to_string())));
        errors.extend(error.error_chain.unwrap_or_default());
    }
    Ok(reasons)
}

impl Provider for Cloudflare<'_> {
    fn zone_without_lookup(&self, name: &str) -> Option<Zone> {
        Some(Zone { id: self.zone_id.clone()?, ..Zone::named(name) })
    }

    /// Lists the zones. Some tokens may not do that, but may ask for their own by name.
    fn list_zones(&self) -> Result<Vec<Zone>> {
        let mut all = Vec::new();
        for number in 1.. {
            let list = match self.list::<ApiZone>(&format!("/zones?per_page=50&page={number}")) {
                Err(error) if error.is_refusal() && error.status == Some(403) => return Ok(Vec::new()),
                result => result?,
            };
            let pages = list.pages();
            if pages > ZONE_PAGES_MAX {
                return Ok(Vec::new());
            }
            all.extend(list.result);
            if number >= pages {
                break;
            }
        }

        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all
            .chunk_by(|one, other| one.name == other.name)
            .filter_map(|same| choose(&same[0].name, same))
            .collect())
    }

    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        let mut found = self.list::<ApiZone>(&format!("/zones?name={name}&per_page=50"))?.result;

        // The answer spells an international name in Unicode, which is not decoded here. So all must be the same zone.
        if is_international(name) && found.iter().any(|zone| zone.name != found[0].name) {
            return Ok(Some(ambiguous(name)));
        }
        found.retain(|zone| {
            zone.name.eq_ignore_ascii_case(name) || (is_international(name) && !zone.name.is_ascii())
        });
        Ok(choose(name, &found))
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        read_names(names, |name, number| {
            let filter = name.map(|name| format!("name.exact={name}&")).unwrap_or_default();
            let path = format!("{}?{filter}per_page=100&page={number}", records_path(zone));
            let list = self.list::<ApiRecord>(&path).map_err(|error| self.explain_404(zone, error))?;

            if !list.result.iter().all(|record| is_id(&record.id)) {
                return Err(Error::refused("the Cloudflare API returned a record with an invalid id"));
            }
            Ok(Page {
                has_more: number < list.pages(),
                items: list.result.into_iter().filter_map(ApiRecord::ours).collect(),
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
        self.api.test_by_deleting(&format!("{}/{:032}", records_path(update.zone), 0))
    }
}

impl Cloudflare<'_> {
    /// Adds a record. It is proxied if its name is. Otherwise it copies the TTL of another, preferably of its own type.
    fn add(&self, update: &mut Update<'_>, name: &str, address: IpAddr, ttl: u32) -> Result<()> {
        let set = Set { name: name.into(), family: Family::of(address) };
        let others = || addresses_of(name, &update.first);
        let model = others().find(|record| record.is_in(&set)).or(others().next());
        let is_proxied = match model {
            Some(_) => others().any(|record| record.is_proxied),
            None => self.was_proxied(name),
        };
        let record = if is_proxied {
            NewRecord::proxied(name, address)
        } else {
            let ttl = model
                .filter(|model| update.task.wanted.ttl.keeps(model))
                .and_then(|model| model.ttl)
                .unwrap_or(ttl);
            NewRecord { kind: set.family.as_str(), name, content: address, ttl, proxied: false }
        };

        let Err(error) = self.send(Method::Post, &records_path(update.zone), &record) else { return Ok(()) };
        // The zone is not as this run has assumed, so the records have to be read again.
        update.is_disturbed = true;
        let dead = update.records.iter().find(|old| old.is_in(&set) && !update.task.wanted.has(old)).cloned();
        match dead {
            _ if EXISTS.iter().any(|code| error.has_reason(code)) => Ok(()),
            Some(dead) if error.has_reason(ZONE_IS_FULL) => self.overwrite(update, dead, &record),
            _ => Err(error),
        }
    }

    fn set_ttl(&self, update: &Update<'_>, record: &Record, ttl: u32) -> Result<()> {
        let Some(content) = record.address() else { return Ok(()) };

        let kind = Family::of(content).as_str();
        let path = format!("{}/{}", records_path(update.zone), record.id);
        self.send(Method::Patch, &path, &NewRecord { kind, name: &record.name, content, ttl, proxied: false })
    }

    /// Gives a dead record the new address. This is for a full zone in which the name has only dead addresses.
    fn overwrite(&self, update: &mut Update<'_>, dead: Record, record: &NewRecord<'_>) -> Result<()> {
        let path = records_path(update.zone);
        match self.send(Method::Patch, &format!("{path}/{}", dead.id), record) {
            Ok(()) => update.handle_done(&RecordStep::Remove(dead)),
            // A proxy before the API may not know PATCH.
            Err(error) if error.status.is_some() && error.kind != ErrorClass::OutOfTime => {
                self.remove(update, &dead)?;
                update.handle_done(&RecordStep::Remove(dead));
                self.send(Method::Post, &path, record)?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn remove(&self, update: &mut Update<'_>, record: &Record) -> Result<()> {
        // This run may have proxied it since the plan was made.
        let is_proxied = update.records.iter().any(|known| known.is_same(record) && known.is_proxied);
        if addresses_of(&record.name, &update.records).all(|known| known.is_same(record)) {
            self.remember_proxy(&record.name, is_proxied);
        } else if is_proxied {
            self.pass_proxy_on(update, record)?;
        }

        let answer = self.api.ask(Method::Delete, &format!("{}/{}", records_path(update.zone), record.id));
        update.handle_deletion(answer.and_then(|answer| self.accepted(answer)).map(drop))
    }

    /// Makes sure that the name has a proxied record without `leaving`. After an error, `leaving` has to stay.
    fn pass_proxy_on(&self, update: &mut Update<'_>, leaving: &Record) -> Result<()> {
        let name = &leaving.name;
        // Someone else may have added the record that this run wanted to add, and without the proxy.
        let records = if update.is_disturbed {
            self.read(update.zone, core::slice::from_ref(name))?
        } else {
            update.records.clone()
        };

        // A record without an id is one that this run has added to the proxied name.
        let is_proxied = |record: &Record| record.is_proxied || record.id.is_empty();
        // A wanted record comes first, because another handler may be deleting those of the other type right now.
        let others = addresses_of(name, &records).filter(|other| !other.is_same(leaving));
        let successor = others.max_by_key(|other| (update.task.wanted.has(other), is_proxied(other)));
        let Some(successor) = successor.filter(|successor| !is_proxied(successor)) else { return Ok(()) };
        let Some(address) = successor.address() else { return Ok(()) };

        let path = format!("{}/{}", records_path(update.zone), successor.id);
        self.send(Method::Patch, &path, &NewRecord::proxied(name, address)).map_err(|mut error| {
            error.message += &format!("; {name} keeps its old record until {address} is proxied");
            error
        })?;

        for record in update.records.iter_mut().filter(|record| record.is_same(successor)) {
            record.is_proxied = true;
        }
        update.task.report.note(&format!("{name} is proxied, so the record of {address} now is too"));
        Ok(())
    }

    /// Remembers whether a name was proxied. Cloudflare forgets that when the name's last record is deleted, as happens
    /// with `DNS_ALLOW_EMPTY`.
    fn remember_proxy(&self, name: &str, is_proxied: bool) {
        self.api.account.proxied_names.with(|names: &mut BTreeSet<String>| {
            if is_proxied { names.insert(name.into()) } else { names.remove(name) }
        });
    }

    fn was_proxied(&self, name: &str) -> bool {
        self.api.account.proxied_names.with(|names: &mut BTreeSet<String>| names.contains(name))
    }

    fn send(&self, method: Method, path: &str, record: &NewRecord<'_>) -> Result<()> {
        self.accepted(self.api.send(method, path, record)?)?.parse::<IgnoredAny>().map(drop)
    }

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

impl<'a> NewRecord<'a> {
    fn proxied(name: &'a str, content: IpAddr) -> Self {
        Self { kind: Family::of(content).as_str(), name, content, ttl: TTL_AUTOMATIC, proxied: true }
    }
}

impl<T> List<T> {
    fn pages(&self) -> u32 {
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
    fn ours(self) -> Option<Record> {
        let record =
            Record::parse(&self.name, &self.kind, self.content.as_deref().unwrap_or_default(), self.ttl)?;
        Some(Record { id: self.id, is_proxied: self.proxied == Some(true), ..record })
    }
}

/// The A and AAAA records of one name.
fn addresses_of<'r>(name: &'r str, records: &'r [Record]) -> impl Iterator<Item = &'r Record> {
    records.iter().filter(move |record| record.name == name && record.family().is_some())
}

/// Picks one of the zones with this name. A zone that moves between accounts is in both, and only the active one
/// counts.
fn choose(name: &str, same_name: &[ApiZone]) -> Option<Zone> {
    let mut candidates: Vec<_> =
        same_name.iter().filter(|zone| zone.status.as_deref() == Some("active")).collect();
    if candidates.is_empty() {
        candidates.extend(same_name);
    }

    match candidates[..] {
        [] => None,
        [only] if is_id(&only.id) => Some(Zone { id: only.id.clone(), ..Zone::named(name) }),
        _ => Some(ambiguous(name)),
    }
}

fn ambiguous(name: &str) -> Zone {
    let advice = "limit it to one account, or set DNS_ZONE and CLOUDFLARE_ZONE_ID";
    Zone { flaw: Some(format!("the token sees more than one zone {name}: {advice}")), ..Zone::named(name) }
}

fn records_path(zone: &Zone) -> String {
    format!("/zones/{}/dns_records", zone.id)
}

/// Whether `text` is a valid identifier, and so is safe to put into a URL.
fn is_id(text: &str) -> bool {
    (1..100).contains(&text.len()) && consists_of(text, "")
}
