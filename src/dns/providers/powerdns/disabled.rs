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

/// The most results that a search asks for. If a search returns that many, further results may be missing.
const SEARCH_MAX: usize = 1_000;

impl PowerDns<'_> {
    /// The disabled records of `names`. They are found with the API's search, because PowerDNS before 5.0 leaves them
    /// out when it is asked for the records of one name (PowerDNS issue 11473).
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

    /// Whether the server's backend can search. The LMDB backend of PowerDNS before 5.0 cannot. The test is a search
    /// for the zone's own name, which must at least find the SOA record.
    fn can_search(&self, update: &Update<'_>) -> Result<bool> {
        Ok(!self.search::<IgnoredAny>(&update.zone.name)?.is_empty())
    }

    /// Finds the records that have this name or this content.
    fn search<T: DeserializeOwned>(&self, name: &str) -> Result<Vec<T>> {
        // In a search, `*` matches any text, so a wildcard name such as `*.example.com` would find too much. The star
        // is replaced with `?` (`%3F` in a URL), which matches only one character.
        let pattern = name.replace('*', "%3F");
        self.api.get(&format!("{}/search-data?q={pattern}&object_type=record&max={SEARCH_MAX}", self.base))
    }

    /// Reads the whole zone, and returns its disabled records. If the zone is too large to read, it prints a note and
    /// returns none. The write then deletes the disabled records of the updated names, which is better than leaving a
    /// failed server's address in DNS.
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
            result => Ok(result?.records(/* disabled */ true)),
        }
    }
}
