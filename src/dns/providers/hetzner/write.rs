//! The requests that change a zone at Hetzner, and the order in which they are sent.
//!
//! A *set* is the A records or the AAAA records of one name. The API changes a set's addresses and its TTL in separate
//! requests, so one step of the *plan*, the list of changes that the zone needs, may become two writes.

use core::net::IpAddr;

use super::json::{Action, ApiRecord, NewRecords, NewTtl, RecordSet, WithAction};
use super::sets_path;
use crate::dns::api::Api;
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::plan::{SetStep, WantedRecords, WritePlan, WriteStep};
use crate::dns::records::{Record, Set};
use crate::dns::update::Update;

/// One request that changes a set. Hetzner carries it out in the background, as an [`Action`].
#[derive(Clone)]
pub enum Write {
    /// Changes a set's addresses. An existing set keeps its TTL.
    Records(SetStep),
    /// Changes a set's TTL to this many seconds.
    Ttl(Set, u32),
}

/// The writes that carry out `plan`. Addresses are written before TTLs, because they matter more and the run may be cut
/// short at any time.
pub fn writes(plan: &WritePlan, wanted: &WantedRecords) -> Vec<Write> {
    let (mut records, mut ttls) = (Vec::new(), Vec::new());

    for step in plan.set_steps(&wanted.ttl) {
        // Creating or deleting a set takes one write. Replacing it takes one for the TTL and one for the addresses,
        // each only if that part changes.
        let SetStep::Replace { set, addresses, ttl } = step else {
            records.push(Write::Records(step));
            continue;
        };
        if let Some(ttl) = ttl {
            ttls.push(Write::Ttl(set.clone(), ttl));
        }
        if plan.changes.iter().any(|change| change.set == set && change.moves_addresses()) {
            records.push(Write::Records(SetStep::Replace { set, addresses, ttl: None }));
        }
    }

    // New sets come first.
    records.sort_by_key(|write| !matches!(write, Write::Records(SetStep::Create { .. })));
    [records, ttls].concat()
}

impl Write {
    /// The set that this write changes.
    pub fn set(&self) -> &Set {
        match self {
            Self::Records(step) => step.set(),
            Self::Ttl(set, _) => set,
        }
    }

    /// Sends the request. Returns the action that Hetzner has started for it.
    pub fn send(&self, api: &Api<'_>, update: &Update<'_>) -> Result<Action> {
        let (zone, set) = (update.zone, self.set());
        let path = format!("{}/{}/{}", sets_path(zone), zone.relative(&set.name), set.family);

        let answer = match self {
            Write::Records(SetStep::Create { addresses, ttl, .. }) => {
                let (name, kind) = (zone.relative(&set.name).into(), set.family.to_string());
                let body =
                    RecordSet { name, kind, ttl: Some(*ttl), records: with_comments(update, set, addresses) };
                api.send(Method::Post, &sets_path(zone), &body)
            }
            Write::Records(SetStep::Replace { addresses, .. }) => {
                let body = NewRecords { records: with_comments(update, set, addresses) };
                api.send(Method::Post, &format!("{path}/actions/set_records"), &body)
            }
            Write::Records(SetStep::Delete(_)) => api.ask(Method::Delete, &path),
            Write::Ttl(_, ttl) => {
                api.send(Method::Post, &format!("{path}/actions/change_ttl"), &NewTtl { ttl: *ttl })
            }
        };
        Ok(answer?.parse::<WithAction>()?.action)
    }
}

impl WriteStep for Write {
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool {
        let Self::Records(step) = self else { return true };
        step.is_allowed(records, wanted)
    }

    fn apply(&self, records: &mut Vec<Record>) {
        match self {
            Self::Records(step) => step.apply(records),
            Self::Ttl(set, ttl) => {
                for record in records.iter_mut().filter(|record| record.is_in(set)) {
                    record.ttl = Some(*ttl);
                }
            }
        }
    }
}

/// The records to write for `addresses`. An address that was in the set before keeps its comment.
fn with_comments(update: &Update<'_>, set: &Set, addresses: &[IpAddr]) -> Vec<ApiRecord> {
    addresses
        .iter()
        .map(|&address| ApiRecord { value: address.to_string(), comment: old_comment(update, set, address) })
        .collect()
}

/// The comment that `address` had in `set` before this run's first write, if any.
fn old_comment(update: &Update<'_>, set: &Set, address: IpAddr) -> Option<String> {
    let old = update.original.iter().find(|record| record.is_in(set) && record.address() == Some(address))?;
    if old.comment.is_empty() { None } else { Some(old.comment.clone()) }
}
