//! `picored __records FILE`: tells `scripts/deploy` what DNS answers for the configured names.

use std::path::Path;

use serde::Serialize;

use crate::driver::disk::files;
use crate::encoding::json;
use crate::tools::dns::others::Others;
use crate::tools::dns::{self, Answer, Client, Managed};

pub const RECORDS: &str = "__records";

/// One line of `__records`.
#[derive(Serialize)]
struct Line<'a> {
    name: &'a str,
    /// False for a bare domain, a `www` or a wildcard that no handler has.
    managed: bool,
    handler: &'a str,
    types: &'a str,
    new_ttl: &'a str,
    /// How long a slow provider's name servers may take to show a change, or 0.
    patience_secs: u64,
    /// `null` if no server has answered.
    answer: Option<Answer>,
    #[serde(flatten)]
    others: Others,
    /// The addresses that the file's servers publish.
    servers: &'a [String],
}

/// Returns a line of JSON for each managed name, and for the names that visitors would try instead.
pub fn list(path: &Path) -> Result<String, String> {
    let (config, _) = files::load_staged(path).map_err(|error| error.text(""))?;
    let managed = dns::managed(&config);
    let related = related_names(&managed);
    let servers: Vec<_> = dns::server_addresses(&config).iter().map(ToString::to_string).collect();

    let mut client = Client::default();
    let mut lines = String::new();
    for (index, name) in managed.iter().chain(&related).enumerate() {
        lines += &json::text(&Line {
            name: &name.name,
            managed: index < managed.len(),
            handler: &name.handler.name,
            types: dns::variable(name.handler, "DNS_TYPES"),
            new_ttl: dns::variable(name.handler, "DNS_TTL"),
            patience_secs: dns::providers::patience(name.handler).as_secs(),
            answer: client.look_up(name),
            others: client.others(name),
            servers: &servers,
        });
        lines.push('\n');
    }
    Ok(lines)
}

/// The domains above the managed names, their `www` and their wildcards, that no handler has.
fn related_names<'a>(managed: &[Managed<'a>]) -> Vec<Managed<'a>> {
    let mut related = Vec::new();
    for own in managed {
        for domain in dns::parents(&own.name) {
            if domain.starts_with("www.") || domain.starts_with('*') {
                continue;
            }
            for name in [domain.into(), format!("www.{domain}"), format!("*.{domain}")] {
                if managed.iter().chain(&related).all(|known| known.name != name) {
                    related.push(own.renamed(&name));
                }
            }
        }
    }
    related
}
