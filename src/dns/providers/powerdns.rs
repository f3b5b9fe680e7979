//! The HTTP API of the PowerDNS Authoritative Server (doc.powerdns.com/authoritative/http-api).
//!
//! A write replaces a whole *set*, which is all records of one name and type. A set may hold *disabled* records, which the
//! operator keeps in the zone but the server does not answer with. They are looked up before a write and sent along, so
//! that they survive it.

use core::net::IpAddr;
use std::sync::RwLock;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::Method;
use crate::dns::plan::{SetStep, WritePlan};
use crate::dns::profile::{ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Record, RecordData, Zone, normal};
use crate::dns::settings::{Settings, consists_of, quoted};
use crate::dns::update::{Provider, Update};

pub const PROFILE: Profile = Profile {
    name: "powerdns",
    title: "the PowerDNS API",
    reasons,
    url_setting: "POWERDNS_URL",
    default_url: "http://127.0.0.1:8081",
    // Its web server has no TLS.
    needs_https: false,
    token_setting: "POWERDNS_API_KEY",
    authorization: ("X-API-Key", ""),
    token_advice: "Is POWERDNS_API_KEY the api-key of pdns.conf?",
    zone_advice: "Is POWERDNS_URL the zone's primary server?",
    default_ttl: 60,
    ttl_range: 0..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    timeout_secs: 20,
    // The list of all zones can be very long.
    lookup: Lookup::ByName,
    zones_at_once: 8,
    limits_writes_by_zone: false,
    has_proxy: false,
};

/// The most results that a search is asked for. With that many, some may be missing.
const SEARCH_MAX: usize = 1_000;

struct PowerDns<'a> {
    api: &'a Api<'a>,
    /// The path of the server.
    base: String,
    /// With SQLite, one of two writes that overlap fails. A zone's first attempt takes the read lock, and so runs beside
    /// those of other zones. A write that will not be tried again takes the write lock, and so runs alone.
    writing: RwLock<()>,
}

#[derive(Deserialize)]
struct ListedZone {
    id: String,
    name: String,
    kind: String,
}

#[derive(Deserialize)]
struct ZoneContents {
    rrsets: Vec<RecordSet>,
}

#[derive(Serialize, Deserialize)]
struct SerialRule {
    #[serde(default)]
    soa_edit_api: String,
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
struct ApiRecord {
    content: String,
    #[serde(default)]
    disabled: bool,
}

#[derive(Deserialize)]
struct SearchResult {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    content: String,
    disabled: bool,
    zone_id: String,
}

#[derive(Serialize)]
struct Patch {
    rrsets: Vec<NewSet>,
}

#[derive(Serialize)]
struct NewSet {
    name: String,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(flatten)]
    change: SetChange,
}

#[derive(Serialize)]
#[serde(tag = "changetype", rename_all = "UPPERCASE")]
enum SetChange {
    Replace { ttl: u32, records: Vec<ApiRecord> },
    Delete,
}

#[derive(Deserialize)]
struct ApiError {
    error: String,
}

pub fn connect<'a>(
    api: &'a Api<'a>,
    _: &Settings,
    environment: &Environment,
) -> Result<Box<dyn Provider + 'a>> {
    let server = environment.get("POWERDNS_SERVER_ID").unwrap_or("localhost");
    if !consists_of(server, "._-") {
        return Err(Error::setting(format!("POWERDNS_SERVER_ID must be a name, not {}", quoted(server))));
    }
    Ok(Box::new(PowerDns { api, base: format!("/api/v1/servers/{server}"), writing: RwLock::new(()) }))
}

fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    Ok(vec![serde_json::from_slice::<ApiError>(body)?.error])
}

impl Provider for PowerDns<'_> {
    fn zone_without_lookup(&self, _: &str) -> Option<Zone> {
        None
    }

    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        let listed = match self
            .api
            .get::<Vec<ListedZone>>(&format!("{}/zones?zone={name}.&dnssec=false", self.base))
        {
            Err(error) if error.is_not_found() => {
                let advice = "is POWERDNS_URL right, and api=yes in pdns.conf?";
                return Err(Error::refused(format!("the PowerDNS API has no {}: {advice}", self.base)));
            }
            result => result?,
        };
        let found = listed.into_iter().find(|zone| normal(&zone.name) == name);
        Ok(found.map(|zone| Zone { flaw: zone.flaw(name), id: zone.id, name: name.into() }))
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        let mut records = Vec::new();

        for name in names {
            // If the server has a separate zone of this name, it answers from that one, even without an NS record in ours.
            // Writing to ours would have no effect. A made-up NS record lets the plan report that.
            if *name != zone.name && !name.contains('*') && self.find_zone(name)?.is_some() {
                records.push(Record::new(name, RecordData::NameServer, None));
            }
            // Servers before 4.7 ignore rrset_name and answer with the whole zone.
            let contents: ZoneContents = self.api.get(&format!("{}?rrset_name={name}.", self.path(zone)))?;
            records.extend(contents.records(false).into_iter().filter(|record| record.name == *name));
        }
        Ok(records)
    }

    /// Tries one transaction for all names, and then one for each.
    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let steps = plan.set_steps(&update.task.wanted.ttl);
        let mut names = update.names.clone();
        names.retain(|name| steps.iter().any(|step| step.set().name == *name));

        let disabled = self.disabled_records(update, &names)?;
        self.make_serial_increase(update)?;
        let beside_others = self.writing.read();
        match self.patch(update, &steps, &disabled) {
            Err(error) if error.affects_one_write() => {}
            result => return result,
        }
        drop(beside_others);

        let _alone = self.writing.write();
        for name in names {
            let own: Vec<_> = steps.iter().filter(|step| step.set().name == name).cloned().collect();
            if let Err(error) = self.patch(update, &own, &disabled) {
                update.handle_failure(error)?;
            }
        }
        Ok(())
    }

    /// The API has one key for reading and writing, so the reads have tested it.
    fn test_token(&self, _: &Update<'_>) -> Result<String> {
        Ok("POWERDNS_API_KEY was accepted; nothing was written".into())
    }
}

impl PowerDns<'_> {
    /// Writes `steps` in one transaction. The `disabled` records are sent again, or REPLACE would delete them.
    fn patch(&self, update: &mut Update<'_>, steps: &[SetStep], disabled: &[Record]) -> Result<()> {
        let wanted = update.task.wanted;
        let mut rrsets = Vec::new();

        for step in steps {
            let set = step.set();
            let kept = disabled
                .iter()
                .filter(|record| record.is_in(set) && !wanted.has(record))
                .filter_map(Record::address);

            let mut records = Vec::new();
            for &address in step.addresses() {
                records.push(ApiRecord { content: content(address), disabled: false });
            }
            for address in kept {
                records.push(ApiRecord { content: content(address), disabled: true });
            }

            let change = if records.is_empty() {
                SetChange::Delete
            } else {
                SetChange::Replace { ttl: wanted.ttl.secs, records }
            };
            rrsets.push(NewSet { name: format!("{}.", set.name), kind: set.family.as_str(), change });
        }

        self.api.send(Method::Patch, &self.path(update.zone), &Patch { rrsets })?;
        for step in steps {
            update.handle_done(step);
        }
        Ok(())
    }

    /// Gives the zone a rule for its serial if it has none. Without a rule, the serial stays, and secondaries miss the
    /// change. Zones not made through the API often lack one.
    fn make_serial_increase(&self, update: &Update<'_>) -> Result<()> {
        let path = self.path(update.zone);
        if !self.api.get::<SerialRule>(&format!("{path}?rrsets=false"))?.soa_edit_api.is_empty() {
            return Ok(());
        }

        let _alone = self.writing.write();
        match self.api.send(Method::Put, &path, &SerialRule { soa_edit_api: "INCREASE".into() }) {
            Err(error) if error.status.is_some() => {
                let (zone, why) = (&update.zone.name, error.reasons_text());
                let text = format!(
                    "the serial of {zone} stays as it is, so secondary servers may not fetch the change{why}"
                );
                update.task.report.note(&text);
                Ok(())
            }
            result => result.map(drop),
        }
    }

    /// The disabled records of `names`. Versions before 5.0 leave them out when asked for one name (PowerDNS issue
    /// 11473). A search includes them.
    fn disabled_records(&self, update: &Update<'_>, names: &[String]) -> Result<Vec<Record>> {
        let mut disabled = Vec::new();

        for name in names {
            let found = self.search::<SearchResult>(name)?;
            // Read the whole zone if the result may be cut short, or if the backend cannot search, such as LMDB before 5.0.
            // To tell that from a name without records, search for the zone's own name, which always has an SOA record.
            if found.len() >= SEARCH_MAX
                || (found.is_empty() && self.search::<IgnoredAny>(&update.zone.name)?.is_empty())
            {
                return self.all_disabled_records(update);
            }
            for result in found.iter().filter(|result| result.disabled && result.zone_id == update.zone.id) {
                let record = Record::parse(&result.name, &result.kind, &result.content, None);
                disabled.extend(record.filter(|record| record.name == *name));
            }
        }
        Ok(disabled)
    }

    /// Finds the records that have this name or this content.
    fn search<T: DeserializeOwned>(&self, name: &str) -> Result<Vec<T>> {
        // A star would match any text, and a question mark matches one character.
        let pattern = name.replace('*', "%3F");
        self.api.get(&format!("{}/search-data?q={pattern}&object_type=record&max={SEARCH_MAX}", self.base))
    }

    /// Reads the whole zone for its disabled records. A dead address in DNS is worse than a lost disabled record, so a
    /// zone that is too large is no error.
    fn all_disabled_records(&self, update: &Update<'_>) -> Result<Vec<Record>> {
        match self.api.get::<ZoneContents>(&self.path(update.zone)) {
            Err(error) if error.kind == ErrorClass::TooLarge => {
                let loss = "so those of the updated names are not kept";
                update.task.report.note(&format!(
                    "{} is too large to search for disabled records, {loss}",
                    update.zone.name
                ));
                Ok(Vec::new())
            }
            result => Ok(result?.records(true)),
        }
    }

    fn path(&self, zone: &Zone) -> String {
        format!("{}/zones/{}", self.base, zone.id)
    }
}

/// An address as a record's content. The API refuses the form `::ffff:192.0.2.7`.
fn content(address: IpAddr) -> String {
    match address {
        IpAddr::V6(mapped) if mapped.to_ipv4_mapped().is_some() => {
            let [.., high, low] = mapped.segments();
            format!("::ffff:{high:x}:{low:x}")
        }
        _ => address.to_string(),
    }
}

impl ListedZone {
    fn flaw(&self, name: &str) -> Option<String> {
        if !consists_of(&self.id, "._=-") {
            return Some(format!("the id of zone {name} has characters that are not allowed in a URL"));
        }
        let is_copy = ["Slave", "Secondary", "Consumer"].contains(&self.kind.as_str());
        is_copy.then(|| {
            format!("{name} is a {} zone here: POWERDNS_URL must point to the primary server", self.kind)
        })
    }
}

impl ZoneContents {
    fn records(&self, disabled: bool) -> Vec<Record> {
        let mut records = Vec::new();
        for set in &self.rrsets {
            for record in set.records.iter().filter(|record| record.disabled == disabled) {
                records.extend(Record::parse(&set.name, &set.kind, &record.content, set.ttl));
            }
        }
        records
    }
}
