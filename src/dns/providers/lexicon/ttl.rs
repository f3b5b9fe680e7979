//! Finds the TTLs that make a failover slow. The library cannot change the TTL of an existing record.

use serde::Deserialize;

use crate::dns::records::Record;

/// A provider's usual TTL from this many seconds on is worth a warning in a dry run.
const SLOW: u32 = 300;

#[derive(Deserialize)]
pub struct TtlFacts {
    /// The TTL of new records.
    pub secs: u32,
    /// The lowest TTL that the provider usually takes.
    usual: u32,
    /// Whether the library sends a TTL at all. If not, a new record gets the zone's default.
    is_sent: bool,
}

impl TtlFacts {
    /// Describes the TTL of a name with these `records`, if that is too long.
    pub fn warning(&self, records: &[Record], is_dry_run: bool) -> Option<String> {
        if records.iter().any(|record| record.family().is_none()) {
            return None;
        }
        if records.iter().any(|record| record.ttl.is_none()) || (records.is_empty() && !self.is_sent) {
            return Some(
                "the zone's default TTL, often an hour (3600 s) or more; lower it at the provider".into(),
            );
        }

        let secs = self.secs;
        match records.iter().filter_map(|record| record.ttl).max().unwrap_or(secs) {
            longest if longest > secs => {
                Some(format!("a TTL of {longest} s; lower it to {secs} s at the provider"))
            }
            longest if is_dry_run && longest == self.usual && longest >= SLOW => {
                Some(format!("a TTL of {longest} s, the provider's usual minimum"))
            }
            _ => None,
        }
    }
}
