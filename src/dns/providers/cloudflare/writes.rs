//! Adds, removes and changes single records at Cloudflare.
//!
//! A *dead* record is one whose address is no longer wanted. A full zone has no room for a new record beside a dead one, so
//! the dead one is then overwritten. `proxy.rs` explains what these writes must do for a proxied name.

use core::net::IpAddr;

use serde::de::IgnoredAny;

use super::json::NewRecord;
use super::{Cloudflare, addresses_of, record_path, records_path};
use crate::dns::error::{ErrorClass, Result};
use crate::dns::http::Method;
use crate::dns::plan::RecordStep;
use crate::dns::records::{Family, Record, Set};
use crate::dns::update::Update;

/// The error codes for a record that exists already. Someone else has just added it, or an earlier request has added it
/// and its answer was lost.
const EXISTS: [&str; 2] = ["81057", "81058"];
/// The error code for a zone that has reached its limit of records.
const ZONE_IS_FULL: &str = "81045";

impl Cloudflare<'_> {
    /// Adds an address record. It gets `ttl` only if the name is not proxied and has no record whose TTL it can take
    /// over.
    pub(super) fn add(&self, update: &mut Update<'_>, name: &str, address: IpAddr, ttl: u32) -> Result<()> {
        let set = Set { name: name.into(), family: Family::of(address) };
        let record = if self.is_name_proxied(update, name) {
            NewRecord::proxied(name, address)
        } else {
            let ttl = inherited_ttl(update, &set).unwrap_or(ttl);
            NewRecord { kind: set.family.as_str(), name, content: address, ttl, proxied: false }
        };
        let Err(error) = self.send(Method::Post, &records_path(update.zone), &record) else { return Ok(()) };

        // The zone is not as this run has assumed, so the records have to be read again.
        update.is_disturbed = true;
        if EXISTS.iter().any(|code| error.has_reason(code)) {
            return Ok(());
        }
        if error.has_reason(ZONE_IS_FULL)
            && let Some(dead) = dead_record(update, &set)
        {
            return self.overwrite(update, dead, &record);
        }
        Err(error)
    }

    /// Gives a dead record the new address. This is for a full zone in which the name has only dead addresses.
    fn overwrite(&self, update: &mut Update<'_>, dead: Record, record: &NewRecord<'_>) -> Result<()> {
        let path = records_path(update.zone);
        match self.send(Method::Patch, &record_path(update.zone, &dead), record) {
            // `handle_done` notes in this run's copy of the zone that the old address is gone.
            Ok(()) => update.handle_done(&RecordStep::Remove(dead)),
            // PATCH was refused, and not by a rate limit. An HTTP proxy in front of the API may not know that method,
            // so delete the record and add a new one instead.
            Err(error) if error.status.is_some() && error.kind != ErrorClass::OutOfTime => {
                self.remove(update, &dead)?;
                update.handle_done(&RecordStep::Remove(dead));
                self.send(Method::Post, &path, record)?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Deletes a record, after making sure that its name stays proxied.
    pub(super) fn remove(&self, update: &mut Update<'_>, record: &Record) -> Result<()> {
        self.keep_proxy_without(update, record)?;

        let answer = self.api.ask(Method::Delete, &record_path(update.zone, record));
        update.handle_deletion(answer.and_then(|answer| self.accepted(answer)).map(drop))
    }

    pub(super) fn set_ttl(&self, update: &Update<'_>, record: &Record, ttl: u32) -> Result<()> {
        let Some(content) = record.address() else { return Ok(()) };

        let kind = Family::of(content).as_str();
        let path = record_path(update.zone, record);
        self.send(Method::Patch, &path, &NewRecord { kind, name: &record.name, content, ttl, proxied: false })
    }

    /// Sends a record, and checks that the API has accepted it.
    pub(super) fn send(&self, method: Method, path: &str, record: &NewRecord<'_>) -> Result<()> {
        self.accepted(self.api.send(method, path, record)?)?.parse::<IgnoredAny>().map(drop)
    }
}

/// The TTL that a new record takes over from another record of its name, preferably from one of its own type. `None` if
/// the name had no record, or if that record's TTL is not acceptable.
fn inherited_ttl(update: &Update<'_>, set: &Set) -> Option<u32> {
    let same_type = update.original.iter().find(|record| record.is_in(set));
    let model = same_type.or(addresses_of(&set.name, &update.original).next())?;
    if update.task.wanted.ttl.keeps(model) { model.ttl } else { None }
}

/// A dead record in `set`, which is the A records or the AAAA records of one name.
fn dead_record(update: &Update<'_>, set: &Set) -> Option<Record> {
    update.records.iter().find(|record| record.is_in(set) && !update.task.wanted.has(record)).cloned()
}
