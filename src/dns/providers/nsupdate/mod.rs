//! The adapter for dynamic updates (RFC 2136), which BIND, Knot and PowerDNS take.
//!
//! This file finds zones and reads records, with ordinary queries. Those do not show whether an answer comes from a
//! wildcard. Where that matters, an update that has only a prerequisite tells, because prerequisites ignore wildcards.

mod key;
mod server;
mod tsig;
mod write;

use domain::base::Rtype;
use domain::base::iana::Rcode;

use crate::dns::context::Context;
use crate::dns::error::{Error, Result};
use crate::dns::plan::{WantedRecords, WritePlan};
use crate::dns::profile::{ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, RecordData, Zone, is_inside, normal};
use crate::dns::settings;
use crate::dns::update::{Provider, Update};
use crate::tools::lookup::message::Data;
use server::{Instruction, NameServer};

pub const PROFILE: Profile = Profile {
    name: "nsupdate",
    title: "the name server",
    server_setting: "DNS_SERVER",
    token_setting: "DNS_TSIG",
    zone_advice: "DNS_SERVER must be the primary server.",
    default_ttl: 60,
    ttl_range: 0..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    timeout_secs: 5,
    lookup: Lookup::ByName,
    zones_at_once: 8,
    limits_writes_by_zone: false,
    has_proxy: false,
};

struct DynamicUpdate<'a> {
    context: Context<'a>,
    server: NameServer,
    wanted: WantedRecords,
}

/// Checks the server's address and the key, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let server = NameServer::new(context.environment, context.settings.timeout)?;
    let wanted = settings::wanted(&PROFILE, context.environment, &context.settings.names)?;
    Ok(Box::new(DynamicUpdate { context, server, wanted }))
}

impl Provider for DynamicUpdate<'_> {
    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        let answer = self.server.query(name, Rtype::SOA)?;
        let server = &self.server.name;
        match answer.zones.iter().find(|zone| is_inside(name, zone)) {
            zone if answer.is_authoritative => {
                Ok(zone.filter(|zone| *zone == name).map(|zone| Zone::named(zone)))
            }
            Some(zone) => Err(Error::refused(format!(
                "{server} refers to other servers for {zone}, so that zone needs a handler of its own"
            ))),
            None => Err(PROFILE.unknown_zone("for the name")),
        }
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        // The names between these and the zone need no query, because each answer shows a zone that begins there.
        let owners = names.iter().filter(|name| self.context.settings.may_write(name));

        let mut records = Vec::new();
        for name in owners {
            records.extend(self.read_name(zone, name)?);
        }
        Ok(records)
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        self.write_plan(update, plan)
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        self.test_key(update)
    }

    /// BIND does, with `max-zone-ttl`.
    fn may_limit_ttl(&self) -> bool {
        true
    }
}

impl DynamicUpdate<'_> {
    /// The name's addresses, or its CNAME, or an NS record for the separate zone that it belongs to.
    fn read_name(&self, zone: &Zone, name: &str) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        for &family in &self.wanted.families {
            let answer = self.server.query(name, rtype(family))?;
            let is_separate =
                |other: &&String| **other != zone.name && zone.holds(other) && is_inside(name, other);
            if let Some(other) = answer.zones.iter().find(is_separate) {
                return Ok(vec![Record::new(other, RecordData::NameServer, None)]);
            }
            if !answer.is_authoritative {
                let text = format!("{} is not authoritative for {}", self.server.name, zone.name);
                return Err(Error::refused(text).with_advice(PROFILE.zone_advice));
            }

            for record in answer.records {
                match record.data {
                    Data::Address(address) => {
                        records.push(Record::of_address(name, address, Some(record.ttl)))
                    }
                    Data::Alias(target) => return self.alias(zone, name, &target),
                    _ => {}
                }
            }
        }

        // A wildcard's addresses cannot be deleted.
        if self.wanted.addresses.is_empty()
            && let Some(family) = records.first().and_then(Record::family)
            && self.is_from_wildcard(zone, name, rtype(family))?
        {
            records.clear();
        }
        Ok(records)
    }

    /// The CNAME that the server has answered with, unless it is a wildcard's and the name should get its own records.
    fn alias(&self, zone: &Zone, name: &str, target: &str) -> Result<Vec<Record>> {
        let is_target_updated = self.context.settings.names.contains(&normal(target));
        if !is_target_updated && self.is_from_wildcard(zone, name, Rtype::CNAME)? {
            return Ok(Vec::new());
        }
        Ok(vec![Record::new(name, RecordData::Alias(target.to_ascii_lowercase()), None)])
    }

    fn is_from_wildcard(&self, zone: &Zone, name: &str, kind: Rtype) -> Result<bool> {
        match self.server.update(&zone.name, &[Instruction::Require(name, kind)]) {
            Err(error) if server::has_code(&error, Rcode::NXRRSET) => {
                self.context.report.note(&format!("a wildcard answers for {name}"));
                Ok(true)
            }
            // The write will meet the same refusal, and name it.
            Err(error) if error.affects_one_write() => Ok(false),
            result => result.map(|()| false),
        }
    }
}

fn rtype(family: Family) -> Rtype {
    match family {
        Family::A => Rtype::A,
        Family::Aaaa => Rtype::AAAA,
    }
}
