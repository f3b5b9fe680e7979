//! `picored __records FILE`: tells `scripts/deploy` what DNS answers for the configured names.

mod advice;

use std::path::Path;

use crate::config::Config;
use crate::encoding::json;
use crate::tools::lookup::{self, DnsClient, Managed};
use crate::tools::roster;
pub use advice::{Record, TTL_GOOD};

pub const RECORDS: &str = "__records";

/// Looks up the names of the configuration at `path`, and returns a line of JSON for each.
pub fn list(path: &Path) -> Result<String, String> {
    let (config, _) = roster::load_staged(path).map_err(|error| error.text(""))?;
    Ok(look_up(&config).iter().map(|record| json::text(record) + "\n").collect())
}

/// Asks DNS for each *managed* name, which is one that a handler writes, and for the related names that visitors may
/// try instead. Each record comes with the warnings about it.
pub fn look_up(config: &Config) -> Vec<Record> {
    let managed = lookup::managed(config);
    let related = related_names(&managed);
    let servers: Vec<_> = lookup::server_addresses(config).iter().map(ToString::to_string).collect();

    let mut client = DnsClient::default();
    let mut records = Vec::new();
    for (index, name) in managed.iter().chain(&related).enumerate() {
        records.push(Record {
            name: name.name.clone(),
            managed: index < managed.len(),
            handler: name.handler.name.to_string(),
            types: lookup::variable(name.handler, "DNS_TYPES").into(),
            new_ttl: lookup::variable(name.handler, "DNS_TTL").into(),
            patience_secs: lookup::providers::patience(name.handler).as_secs(),
            answer: client.look_up(name),
            others: client.others(name),
            servers: servers.clone(),
            advice: Vec::new(),
        });
    }
    advice::add(&mut records);
    records
}

/// The names that visitors may try and that no handler has: the domains above the managed names, with their `www` names
/// and wildcards.
fn related_names<'a>(managed: &[Managed<'a>]) -> Vec<Managed<'a>> {
    let mut related = Vec::new();
    for own in managed {
        for domain in lookup::parents(&own.name) {
            if domain.starts_with("www.") || domain.starts_with('*') {
                continue;
            }
            for name in [domain.into(), format!("www.{domain}"), format!("*.{domain}")] {
                if managed.iter().chain(&related).all(|known| known.name != name) {
                    // The related name is looked up with the handler and settings of the managed one.
                    related.push(own.renamed(&name));
                }
            }
        }
    }
    related
}
