//! The adapter for the HTTP API of the PowerDNS Authoritative Server (doc.powerdns.com/authoritative/http-api).
//!
//! This file finds zones and reads records. `write.rs` changes them, and `disabled.rs` finds the records that the operator has
//! disabled, so that they survive a write.

mod disabled;
mod json;
mod write;

use std::sync::RwLock;

use crate::dns::api::Api;
use crate::dns::context::Context;
use crate::dns::error::{Error, Result};
use crate::dns::plan::WritePlan;
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Record, RecordData, Zone, normal};
use crate::dns::settings::{consists_of, quoted};
use crate::dns::update::{Provider, Update};
use json::{ListedZone, ZoneContents, reasons};

/// The facts about PowerDNS that the code for all providers needs.
pub const PROFILE: Profile = Profile {
    name: "powerdns",
    title: "the PowerDNS API",
    server_setting: "POWERDNS_URL",
    token_setting: "POWERDNS_API_KEY",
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

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "http://127.0.0.1:8081",
    // The web server that is built into PowerDNS has no TLS.
    needs_https: false,
    authorization: ("X-API-Key", ""),
    token_advice: "Is POWERDNS_API_KEY the api-key of pdns.conf?",
};

struct PowerDns<'a> {
    api: Api<'a>,
    /// The beginning of every request's path, such as `/api/v1/servers/localhost`.
    base: String,
    /// Keeps writes from overlapping where that matters. If PowerDNS stores its zones in SQLite, one of two overlapping
    /// writes fails. The first attempt to write a zone accepts that risk, because it can be repeated: it takes the read
    /// lock, and runs in parallel with other zones. A write that will not be repeated takes the write lock, and runs
    /// alone.
    writing: RwLock<()>,
}

/// Creates the adapter and checks `POWERDNS_SERVER_ID`, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    let server = context.environment.get("POWERDNS_SERVER_ID").unwrap_or("localhost");
    if !consists_of(server, "._-") {
        return Err(Error::setting(format!("POWERDNS_SERVER_ID must be a name, not {}", quoted(server))));
    }
    Ok(Box::new(PowerDns { api, base: format!("/api/v1/servers/{server}"), writing: RwLock::new(()) }))
}

impl Provider for PowerDns<'_> {
    /// Always `None`: a zone's ID and its kind, primary or secondary, are only known from a lookup.
    fn zone_without_lookup(&self, _: &str) -> Option<Zone> {
        None
    }

    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        let path = format!("{}/zones?zone={name}.&dnssec=false", self.base);
        let listed = match self.api.get::<Vec<ListedZone>>(&path) {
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
            // The server may have a separate zone called `name`. It then answers from that zone, even if `zone` has no
            // NS record for the name, so writing the name to `zone` would have no effect. We add a made-up NS record to
            // the result, so that the caller reports the name as belonging to another zone.
            if *name != zone.name && !name.contains('*') && self.find_zone(name)?.is_some() {
                records.push(Record::new(name, RecordData::NameServer, None));
            }
            // Servers before 4.7 ignore rrset_name and answer with the whole zone.
            let contents: ZoneContents = self.api.get(&format!("{}?rrset_name={name}.", self.path(zone)))?;
            let enabled = contents.records(/* disabled */ false);
            records.extend(enabled.into_iter().filter(|record| record.name == *name));
        }
        Ok(records)
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        self.write_plan(update, plan)
    }

    /// The API has one key for reading and writing, so the reads have tested it.
    fn test_token(&self, _: &Update<'_>) -> Result<String> {
        Ok("POWERDNS_API_KEY was accepted; nothing was written".into())
    }
}

impl PowerDns<'_> {
    fn path(&self, zone: &Zone) -> String {
        format!("{}/zones/{}", self.base, zone.id)
    }
}
