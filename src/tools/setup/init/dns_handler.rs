//! The entry of `handlers` that `init` writes for the DNS provider.
//!
//! The shipped handlers take their settings from environment variables, so most of this file makes the entry's `"env"`.

use super::provider::Provider;
use super::site::SiteUrl;
use super::{DNS_SECRETS, InitOptions, families, quote};
use crate::text::typed;

/// The entry as JSON text. `app` is the name of the app whose addresses the handler publishes.
pub fn entry(
    options: &InitOptions,
    provider: &Provider<'_>,
    sites: &[SiteUrl],
    app: &str,
) -> Result<String, String> {
    let name = if options.each { "dns-{site}" } else { "dns" };
    let handler = provider.handler;
    let env = env(options, provider, sites)?;
    Ok(format!(
        r#""{name}": {{
      "run": ["/etc/picored/handlers/{handler}"], "apps": ["{app}"], "retest": "1d", "env_file": "{DNS_SECRETS}",
      "env": {{ {env} }}
    }}"#
    ))
}

/// The entries of `"env"` as JSON text. An optional entry is an empty string if it is not needed, and otherwise
/// includes its comma.
fn env(options: &InitOptions, provider: &Provider<'_>, sites: &[SiteUrl]) -> Result<String, String> {
    let mut names: Vec<&str> = Vec::new();
    for site in sites {
        if !names.contains(&&*site.name) {
            names.push(&site.name);
        }
    }

    let zone = zone_variable(options, &names)?;
    let server = server_variable(options, provider)?;
    let types = families::record_types(&options.nodes);
    // `www.example.com` may be a CNAME of `example.com`, which may not be among the names. `DNS_FOLLOW_WWW` lets the
    // handler write the records of `example.com` in that case.
    let lacks_bare =
        names.iter().filter_map(|name| name.strip_prefix("www.")).any(|bare| !names.contains(&bare));
    let follow = if lacks_bare { r#", "DNS_FOLLOW_WWW": "1""# } else { "" };
    let ttl = options.ttl.map(|secs| format!(r#", "DNS_TTL": "{secs}""#)).unwrap_or_default();
    let lower = if options.lowers_ttl { r#", "CLOUDFLARE_LOWER_TTL": "1""# } else { "" };
    // With `--each`, the entry is a template, in which the configuration replaces `{site}` and `{names}` for each site.
    let names = if options.each { "{names}".into() } else { names.join(" ") };
    Ok(format!(r#"{server}{zone}"DNS_NAME": "{names}", "DNS_TYPES": "{types}"{ttl}{lower}{follow}"#))
}

/// `DNS_ZONE`, if `--zone` is given. Otherwise the handler asks the provider for each name's zone.
fn zone_variable(options: &InitOptions, names: &[&str]) -> Result<String, String> {
    let Some(zone) = &options.zone else { return Ok(String::new()) };
    let zone = zone.trim_end_matches('.').to_ascii_lowercase();

    for name in names {
        let is_in_zone = *name == zone || name.ends_with(&format!(".{zone}"));
        if !is_in_zone {
            return Err(format!("--zone {}: {name} is not in this zone", typed(&zone)));
        }
    }
    Ok(format!("\"DNS_ZONE\": \"{zone}\", "))
}

/// The variable that tells the handler which server or provider to talk to, if it needs one.
fn server_variable(options: &InitOptions, provider: &Provider<'_>) -> Result<String, String> {
    match (provider.handler, options.dns_server.as_deref()) {
        ("nsupdate", None) => {
            Err("--dns nsupdate needs --dns-server, the address of the primary name server".into())
        }
        ("powerdns", None) => Err("--dns powerdns needs --dns-server, the URL of its API".into()),
        ("nsupdate", Some(server)) => Ok(format!("\"DNS_SERVER\": {}, ", quote(server))),
        ("powerdns", Some(url)) => Ok(format!("\"POWERDNS_URL\": {}, ", quote(url))),
        (_, Some(_)) => Err(format!("--dns {} takes no --dns-server", provider.handler)),
        (_, None) => {
            // The handler `lexicon` serves many providers, and must be told which.
            Ok(provider.lexicon.map(|name| format!("\"LEXICON_PROVIDER\": \"{name}\", ")).unwrap_or_default())
        }
    }
}
