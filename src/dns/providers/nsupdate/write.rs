//! Writes the planned changes as dynamic updates.
//!
//! One transaction changes all names. If that is refused, each name gets its own, so that one bad name does not block the
//! others.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use domain::base::Rtype;
use domain::base::iana::Rcode;

use super::server::{Instruction, has_code};
use super::{DynamicUpdate, rtype};
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::plan::{SetStep, WritePlan, plan};
use crate::dns::records::{Family, Record, Set};
use crate::dns::update::Update;

/// The most records of one name and type that BIND takes by default (`max-records-per-type`, since 9.18.28).
const RECORDS_MAX: usize = 100;

impl DynamicUpdate<'_> {
    pub(super) fn write_plan(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let mut names = update.names.clone();
        names.retain(|name| plan.changes.iter().any(|change| change.set.name == *name));
        let steps = Vec::from_iter(names.iter().map(|name| self.steps_for(name, &update.records)));

        if names.len() > 1 {
            match self.send(update, &steps.concat()) {
                Err(error) if error.affects_one_write() => {}
                result => return result,
            }
        }
        for (name, steps) in names.iter().zip(steps) {
            if let Err(error) = self.send(update, &steps) {
                let error = self.send_fewer(update, &steps, error);
                update.handle_failure(about(name, error))?;
            }
        }
        Ok(())
    }

    /// Sends an update without effect. The server checks the signature and its policy before it finds nothing to do.
    pub(super) fn test_key(&self, update: &Update<'_>) -> Result<String> {
        let obstacles = plan(&update.zone.name, &update.names, &update.records, &self.wanted)?.obstacles;
        let mut refusals = Vec::new();

        for name in
            update.names.iter().filter(|name| obstacles.iter().all(|obstacle| obstacle.name() != *name))
        {
            let steps = self.steps_for(name, &update.records);
            let removals =
                steps.iter().map(|step| Instruction::Remove(name, address_of_nobody(step.set().family)));
            match self.server.update(&update.zone.name, &Vec::from_iter(removals)) {
                Err(error) if error.affects_one_write() => refusals.push(about(name, error)),
                result => result?,
            }
        }

        if let Some(first) = refusals.first() {
            let texts = Vec::from_iter(refusals.iter().map(|refusal| refusal.message.as_str()));
            return Err(Error::new(first.kind, texts.join("; ")));
        }
        Ok(format!(
            "{} lets {} write these names and types; nothing was changed",
            self.server.name,
            self.server.sender()
        ))
    }

    /// The steps that give `name` its wanted records.
    ///
    /// A type that is right already is written too. It may come from a wildcard, which stops applying once the name has a
    /// record. A type that is neither there nor wanted is left out, so that the key need not be allowed to write it.
    fn steps_for(&self, name: &str, records: &[Record]) -> Vec<SetStep> {
        let mut steps = Vec::new();
        for &family in &self.wanted.families {
            let (set, addresses) = (Set { name: name.into(), family }, self.wanted.of_family(family));
            if !addresses.is_empty() || records.iter().any(|record| record.is_in(&set)) {
                steps.push(SetStep::Replace { set, addresses, ttl: Some(self.wanted.ttl.secs) });
            }
        }
        steps
    }

    fn send(&self, update: &mut Update<'_>, steps: &[SetStep]) -> Result<()> {
        let mut instructions = Vec::new();
        for step in steps {
            let Set { name, family } = step.set();
            // A server silently ignores addresses beside a CNAME (RFC 2136, 3.4.2.2).
            instructions.push(Instruction::Forbid(name, Rtype::CNAME));
            instructions.push(Instruction::Clear(name, rtype(*family)));
            let additions =
                step.addresses().iter().map(|&address| Instruction::Add(name, address, self.wanted.ttl.secs));
            instructions.extend(additions);
        }
        let zone = update.zone;
        update.send_together(steps, || self.server.update(&zone.name, &instructions))
    }

    /// Still removes the dead addresses if `error` may mean that the server has no room for the new ones. Returns the error
    /// to report.
    fn send_fewer(&self, update: &mut Update<'_>, steps: &[SetStep], mut error: Error) -> Error {
        if !has_code(&error, Rcode::SERVFAIL) {
            return error;
        }
        let fewer = Vec::from_iter(steps.iter().map(|step| cut_to_fit(step, &update.records)));
        if fewer.iter().any(|step| !step.addresses().is_empty()) {
            let _ = self.send(update, &fewer);
        }

        match steps.iter().map(|step| step.addresses().len()).max() {
            Some(count) if count > RECORDS_MAX => {
                error.kind = ErrorClass::Refused;
                error.message = format!(
                    "{count} addresses are too many for {}: BIND accepts {RECORDS_MAX} per type unless you raise \
                     max-records-per-type (SERVFAIL)",
                    self.server.name
                );
            }
            _ => {
                error.message +=
                    ". Check its log for a full disk or a limit (BIND: max-records, max-records-per-type)"
            }
        }
        error
    }
}

/// The step with as many of its addresses as are sure to fit. Those that the server has already come first.
fn cut_to_fit(step: &SetStep, records: &[Record]) -> SetStep {
    let current =
        Vec::from_iter(records.iter().filter(|record| record.is_in(step.set())).filter_map(Record::address));
    let mut addresses = step.addresses().to_vec();
    addresses.sort_by_key(|address| !current.contains(address));
    addresses.truncate(if addresses.len() > RECORDS_MAX { RECORDS_MAX } else { current.len() });
    SetStep::Replace { set: step.set().clone(), addresses, ttl: step.new_ttl() }
}

/// Puts the name between a refusal's cause and its advice, because an alert shows only the beginning.
fn about(name: &str, mut error: Error) -> Error {
    if error.affects_one_write() {
        let end_of_cause = error.message.find(": ").unwrap_or(error.message.len());
        error.message.insert_str(end_of_cause, &format!(" for {name}"));
    }
    error
}

/// An address that no host has (RFC 1122, 3.2.1.3; RFC 6666), so that its removal has no effect.
fn address_of_nobody(family: Family) -> IpAddr {
    match family {
        Family::A => Ipv4Addr::new(0, 0, 0, 1).into(),
        Family::Aaaa => Ipv6Addr::new(0x100, 0, 0, 0, 0x7069, 0x636f, 0x7265, 0x6400).into(),
    }
}
