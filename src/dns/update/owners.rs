//! Chooses the *owners*: the names whose records are written.
//!
//! They differ from the configured names only where those are CNAMEs. Say that www.example.com is a CNAME of example.com. If
//! both are configured, only example.com is written. If only www.example.com is, `DNS_FOLLOW_WWW` lets example.com take its
//! place. Any other CNAME stays among the owners. It cannot have addresses, so the update later fails with an error for it.

use crate::dns::plan::alias_of;
use crate::dns::records::{Record, Zone};
use crate::dns::settings::Settings;

/// The owners for the configured `names`, given their `records`.
pub fn owners(settings: &Settings, zone: &Zone, names: &[String], records: &[Record]) -> Vec<String> {
    let mut owners = Vec::new();

    for name in names {
        match alias_of(name, records).map(|target| full_target(settings, zone, target)) {
            // The CNAME's target is configured too, and is updated under its own name.
            Some(target) if settings.names.contains(&target) => {}
            // `DNS_FOLLOW_WWW` applies, and the target is in this zone.
            Some(target) if settings.follows(name, &target) && zone.holds(&target) => owners.push(target),
            _ => owners.push(name.clone()),
        }
    }
    owners
}

/// The full name of a CNAME's target. Some APIs give it relative to the zone, and others without the dot at its end.
fn full_target(settings: &Settings, zone: &Zone, target: &str) -> String {
    if let Some(full) = target.strip_suffix('.') {
        full.into()
    } else if zone.holds(target) || settings.names.iter().any(|name| name == target) {
        target.into()
    } else {
        zone.absolute(target)
    }
}
