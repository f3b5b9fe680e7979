//! Describes how a run has changed a name's records, for the handler's last line.

use std::collections::BTreeMap;

use crate::dns::records::Record;

/// Describes the changes of one name, such as `added A 192.0.2.1, removed AAAA 2001:db8::1, TTL 300 -> 60`.
pub fn difference(name: &str, before: &[Record], after: &[Record], is_dry_run: bool) -> String {
    let [added, removed, changed] = if is_dry_run {
        ["would add ", "would remove ", "would change "]
    } else {
        ["added ", "removed ", ""]
    };
    let (before, after) = (ttls_by_address(name, before), ttls_by_address(name, after));
    let mut parts = Vec::new();

    parts.extend(after.keys().filter(|key| !before.contains_key(*key)).map(|key| format!("{added}{key}")));
    parts.extend(before.keys().filter(|key| !after.contains_key(*key)).map(|key| format!("{removed}{key}")));
    // For the addresses that stay, name each different change of the TTL once.
    for (key, old) in &before {
        // Skip an address that was removed, or that has the zone's default TTL afterwards.
        let Some(&Some(new)) = after.get(key) else { continue };
        if *old == Some(new) {
            continue;
        }
        let part = format!("{changed}TTL {} -> {new}", old.map_or("default".into(), |ttl| ttl.to_string()));
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts.join(", ")
}

/// The TTL of each address of `name`, with keys such as `A 192.0.2.1`. `None` is the zone's default TTL.
fn ttls_by_address(name: &str, records: &[Record]) -> BTreeMap<String, Option<u32>> {
    let mut ttls = BTreeMap::new();
    for record in records.iter().filter(|record| record.name == name) {
        if let Some(family) = record.family() {
            let address = record.address().map_or("?".into(), |address| address.to_string());
            ttls.insert(format!("{family} {address}"), record.ttl);
        }
    }
    ttls
}
