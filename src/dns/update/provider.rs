//! What an update needs from a DNS provider. Each adapter in `dns/providers/` implements it for one API.

use super::Update;
use crate::dns::error::{Error, Result};
use crate::dns::plan::{WantedRecords, WritePlan};
use crate::dns::records::{Record, Zone};

/// An adapter for one API.
pub trait Provider: Sync {
    /// Builds the zone that `DNS_ZONE` names, without asking the API. `None` if this provider needs a lookup even then,
    /// for example to learn the zone's ID.
    fn zone_without_lookup(&self, name: &str) -> Option<Zone> {
        Some(Zone::named(name))
    }

    /// Lists the account's zones. An adapter whose profile says `Lookup::ByName` need not implement it.
    fn list_zones(&self) -> Result<Vec<Zone>> {
        Ok(Vec::new())
    }

    /// Asks for the zone with exactly this name. An adapter whose profile says `Lookup::ByList` need not implement it.
    fn find_zone(&self, _name: &str) -> Result<Option<Zone>> {
        Ok(None)
    }

    /// Reads the records of `names`. The result may have the records of other names too.
    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>>;

    /// Sends the changes in `plan` to the API, and tells `update` of each write that has succeeded or failed.
    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()>;

    /// Finds out whether the token may write, without changing anything. Returns a line that says so.
    fn test_token(&self, update: &Update<'_>) -> Result<String>;

    /// Whether `write` itself makes sure that the changes were applied, so that the records need not be read again.
    fn confirms_writes(&self) -> bool {
        false
    }

    /// Whether the provider may store another TTL than the one that it has accepted.
    fn may_limit_ttl(&self) -> bool {
        false
    }

    /// Fits `wanted` to the provider's limits. If that leaves out addresses, it returns the error with which the run ends
    /// after writing the rest.
    fn fit(&self, _wanted: &mut WantedRecords) -> Option<Error> {
        None
    }
}
