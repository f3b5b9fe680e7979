//! Writes the planned changes to a PowerDNS zone.
//!
//! One transaction changes all names. If that is refused, each name gets its own, so that one bad name does not block the
//! others. A write replaces whole *sets*, each of which is all records of one name and type.

use super::PowerDns;
use super::json::{ApiRecord, NewSet, Patch, SerialRule, SetChange, content};
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::plan::{SetStep, WantedRecords, WritePlan};
use crate::dns::records::Record;
use crate::dns::update::Update;

impl PowerDns<'_> {
    /// Tries one transaction for all names, and then one for each.
    pub(super) fn write_plan(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let steps = plan.set_steps(&update.task.wanted.ttl);
        let mut names = update.names.clone();
        names.retain(|name| steps.iter().any(|step| step.set().name == *name));

        // Disabled records are stored in the zone but not served. They must be sent along, or the write would delete
        // them.
        let disabled = self.disabled_records(update, &names)?;
        self.make_serial_increase(update)?;

        // First, one transaction for all names. It takes only the read lock, so other zones are written at the same
        // time. If PowerDNS uses SQLite, such an overlap can make it fail.
        let beside_others = self.writing.read();
        match self.patch(update, &steps, &disabled) {
            // The API works, but has refused this transaction.
            Err(error) if error.affects_one_write() => {}
            result => return result,
        }
        drop(beside_others);

        // Then one transaction for each name, while no other zone is written.
        let _alone = self.writing.write();
        for name in names {
            let steps_of_name: Vec<_> =
                steps.iter().filter(|step| step.set().name == name).cloned().collect();
            if let Err(error) = self.patch(update, &steps_of_name, &disabled) {
                update.handle_failure(error)?;
            }
        }
        Ok(())
    }

    /// Writes `steps` in one transaction.
    fn patch(&self, update: &mut Update<'_>, steps: &[SetStep], disabled: &[Record]) -> Result<()> {
        let rrsets = steps.iter().map(|step| new_set(step, update.task.wanted, disabled)).collect();
        self.api.send(Method::Patch, &self.path(update.zone), &Patch { rrsets })?;
        for step in steps {
            update.handle_done(step);
        }
        Ok(())
    }

    /// Makes PowerDNS increase the serial number in the zone's SOA record with each write, unless the zone already has
    /// a rule for that number. Without a rule, the number stays the same, and secondary servers miss the change. Zones
    /// that were not created through the API often lack one.
    fn make_serial_increase(&self, update: &Update<'_>) -> Result<()> {
        let path = self.path(update.zone);
        if !self.api.get::<SerialRule>(&format!("{path}?rrsets=false"))?.soa_edit_api.is_empty() {
            return Ok(());
        }

        let _alone = self.writing.write();
        match self.api.send(Method::Put, &path, &SerialRule { soa_edit_api: "INCREASE".into() }) {
            // The API has answered with an HTTP error. That is only worth a note: the records are still written.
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
}

/// The set as it is after `step`. Its `disabled` records are sent again, or REPLACE would delete them.
fn new_set(step: &SetStep, wanted: &WantedRecords, disabled: &[Record]) -> NewSet {
    let set = step.set();
    let mut records = Vec::new();
    for &address in step.addresses() {
        records.push(ApiRecord { content: content(address), disabled: false });
    }
    // A disabled record with a wanted address is left out, because that address is written as an enabled record.
    let kept = disabled.iter().filter(|record| record.is_in(set) && !wanted.has(record));
    for address in kept.filter_map(Record::address) {
        records.push(ApiRecord { content: content(address), disabled: true });
    }

    let change = if records.is_empty() {
        SetChange::Delete
    } else {
        SetChange::Replace { ttl: wanted.ttl.secs, records }
    };
    NewSet { name: format!("{}.", set.name), kind: set.family.as_str(), change }
}
