//! Finds the disabled records in a PowerDNS zone.
//!
//! A *disabled* record is one that the operator keeps in the zone, but that the server does not answer with. A write replaces
//! all records of a name and type, so the disabled ones are looked up before it and sent along.

use serde::de::{DeserializeOwned, IgnoredAny};

use super::PowerDns;
use super::json::{SearchResult, ZoneContents};
use crate::dns::error::{ErrorClass, Result};
use crate::dns::records::Record;
use crate::dns::update::Update;

/// The most results that a search is asked for. With that many, some may be missing.
const SEARCH_MAX: usize = 1_000;

impl PowerDns<'_> {
    /// The disabled records of `names`. Versions before 5.0 leave them out when asked for one name (PowerDNS issue
    /// 11473). A search includes them.
    pub(super) fn disabled_records(&self, update: &Update<'_>, names: &[String]) -> Result<Vec<Record>> {
        let mut disabled = Vec::new();

        for name in names {
            let found = self.search::<SearchResult>(name)?;
            let may_be_cut_short = found.len() >= SEARCH_MAX;
            if may_be_cut_short || (found.is_empty() && !self.can_search(update)?) {
                return self.all_disabled_records(update);
            }
            for result in found.iter().filter(|result| result.disabled && result.zone_id == update.zone.id) {
                let record = Record::parse(&result.name, &result.kind, &result.content, None);
                disabled.extend(record.filter(|record| record.name == *name));
            }
        }
        Ok(disabled)
    }

    /// Whether the server's backend can search, which LMDB before 5.0 cannot. The zone's own name always has an SOA record.
    fn can_search(&self, update: &Update<'_>) -> Result<bool> {
        Ok(!self.search::<IgnoredAny>(&update.zone.name)?.is_empty())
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
}
