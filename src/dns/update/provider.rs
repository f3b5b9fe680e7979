//! What an update needs from a DNS provider. Each adapter in `dns/providers/` implements it for one API.

use super::Update;
use crate::dns::error::{Error, Result};
use crate::dns::plan::{WantedRecords, WritePlan};
use crate::dns::records::{Record, Zone};

/// An adapter for one API.
pub trait Provider: Sync {
    /// The zone with this name, without asking the API. `None` if it has to be looked up even with `DNS_ZONE`.
    fn zone_without_lookup(&self, name: &str) -> Option<Zone> {
        Some(Zone::named(name))
    }

    /// Lists the account's zones. It is not called for `Lookup::ByName`.
    fn list_zones(&self) -> Result<Vec<Zone>> {
        Ok(Vec::new())
    }

    /// Asks for the zone with exactly this name. It is not called for `Lookup::ByList`.
    fn find_zone(&self, _name: &str) -> Result<Option<Zone>> {
        Ok(None)
    }

    /// Reads the records of `names`. The result may have the records of other names too.
    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>>;

    /// Carries out the plan, and tells `update` of each write that has succeeded or failed.
    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()>;

    /// Finds out whether the token may write, without changing anything. Returns a line that says so.
    fn test_token(&self, update: &Update<'_>) -> Result<String>;

    /// Whether one write changes all names of the zone, and is answered only once it is applied.
    fn is_atomic(&self) -> bool {
        false
    }

    /// Leaves out the addresses that the provider has no room for. Returns the error that the run should end with.
    fn cut_to_fit(&self, _wanted: &mut WantedRecords) -> Option<Error> {
        None
    }
}
