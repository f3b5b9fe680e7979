//! The file that `init` writes for a given site. It is ready to install, and needs no edit.
//!
//! It has one app with one health check, a handler for DNS, and the handlers for alerts that the options ask for. With
//! `--each`, that app and the DNS handler are templates, which the configuration repeats for each entry of `sites`.

use core::net::IpAddr;

use super::earlier::SiteNames;
use super::provider::Provider;
use super::settings::{app_settings, node_entries, standby_settings};
use super::site::{SiteUrl, page_to_check};
use super::{DNS_SECRETS, InitOptions, NewFile, dns_handler, families, quote, separate_sites};
use crate::text::typed;

/// The advice for a file with a status page.
const PAGE_HINT: &str = r#"The status page says "Site 1" and "Server 1". To show the names, write in "status_page":
  "show": ["apps", "servers"]
"#;

/// Makes the file. `keys` is the JSON list with the gossip key. `earlier` gives the site of each DNS name in the file
/// that is replaced, so that the sites keep their names.
pub(super) fn file(options: &InitOptions, keys: &str, earlier: &SiteNames) -> Result<NewFile, String> {
    // Check the options.
    let dns = options.dns.as_deref().unwrap_or_default().to_ascii_lowercase();
    let provider = Provider::named(dns.trim())?;
    if options.nodes.is_empty() {
        return Err("--nodes must list the servers, as in --nodes fra1=203.0.113.10,par1=198.51.100.7".into());
    }
    let sites = options.names.iter().map(|name| SiteUrl::parse(name)).collect::<Result<Vec<_>, _>>()?;
    if options.each && options.refuse {
        return Err("with --each, --refuse would close the port for all sites".into());
    }

    // `sites_setting` is the text of the setting `sites`, which only `--each` needs. `checked` is the URL that the
    // health check requests.
    let (sites_setting, checked) = if options.each {
        let separate = separate_sites::group(&sites, earlier)?;
        (separate.setting, separate.page)
    } else {
        (String::new(), page_to_check(&sites)?.clone())
    };
    let app_name = if options.each { "{site}" } else { "web" };
    let mut handlers = vec![dns_handler::entry(options, &provider, &sites, app_name)?];
    handlers.extend(optional_handlers(options, checked.port)?);
    let handlers = handlers.join(",\n    ");

    // Make the other parts, and put the text together.
    let nodes = node_entries(&options.nodes);
    let mut app = app_settings(&checked, options) + &standby_settings(options)?;
    if let Some(count) = options.chosen_publish_max() {
        app += &format!(", \"publish_max\": {count}");
    }
    let status_page = status_page_setting(options);
    let name_server: Option<IpAddr> = options.dns_server.as_ref().and_then(|server| server.parse().ok());
    let witnesses = families::witnesses(&options.nodes, name_server);
    let text = format!(
        r#"{{
  "nodes": {{
    {nodes}
  }},
  "keys": {keys},{sites_setting}
  "apps": {{
    "{app_name}": {{ {app} }}
  }},
  "handlers": {{
    {handlers}
  }},
  "safety": {{ "witness": [{witnesses}] }},{status_page}
  "log": {{ "file": "/var/log/picored.log" }}
}}
"#
    );

    let warnings = families::warnings(&options.nodes, name_server);
    Ok(NewFile { text, advice: warnings + &next_steps(options, &provider, &sites, &checked) })
}

/// The entries of `handlers` for `--refuse`, `--mail` and `--chat`. The handler `refuse` closes the site's `port` while
/// the app fails.
fn optional_handlers(options: &InitOptions, port: u16) -> Result<Vec<String>, String> {
    let mut handlers = Vec::new();
    if options.refuse {
        handlers.push(format!(
            r#""refuse": {{ "run": ["/etc/picored/handlers/refuse", "{port}"], "mode": "fence", "apps": ["web"], "retest": "1d" }}"#
        ));
    }
    if !options.mail.is_empty() {
        handlers.push(mail_handler(&options.mail)?);
    }
    if let Some(chat) = &options.chat {
        handlers.push(chat.handler()?);
    }
    Ok(handlers)
}

/// The entry of `handlers` that sends alerts to these mail addresses.
fn mail_handler(recipients: &[String]) -> Result<String, String> {
    for recipient in recipients {
        let is_plain =
            recipient.chars().all(|letter| letter.is_ascii_alphanumeric() || "@._+=-".contains(letter));
        if recipient.starts_with('-') || !is_plain {
            return Err(format!("--mail {}: not a mail address", typed(recipient)));
        }
    }
    Ok(format!(
        r#""mail": {{
      "run": ["/etc/picored/handlers/mail", "{}"],
      "mode": "event", "quorum": "off", "group": "20s", "remind": "1d", "retest": "1d"
    }}"#,
        recipients.join("\", \"")
    ))
}

/// The line with `status_page`, or nothing without `--status-page`.
fn status_page_setting(options: &InitOptions) -> String {
    let Some(folder) = &options.status_page else { return String::new() };
    let folder = quote(folder.trim_end_matches('/'));
    format!("\n  \"status_page\": {{ \"folder\": {folder}, \"show\": [] }},")
}

/// The text that tells the operator what the new file has, and how to install it.
fn next_steps(
    options: &InitOptions,
    provider: &Provider<'_>,
    sites: &[SiteUrl],
    checked: &SiteUrl,
) -> String {
    // `secrets` has the lines for dns.env, and `source` describes what the operator must fill in.
    let Provider { secrets, source, .. } = provider;
    let name = if options.each { "each site" } else { &checked.name };
    let servers = options.nodes.len();
    let servers = if servers == 1 { "only one server".into() } else { format!("{servers} servers") };
    let save = if options.output.is_none() { " Save it as picored.json." } else { "" };
    // `bare` is a name without `www.` or `*.`.
    let has_other_domains = !options.each && sites.iter().any(|site| site.bare != checked.bare);
    let hint = if has_other_domains { " If the other names are separate sites, add --each." } else { "" };
    let page_hint = if options.status_page.is_some() { PAGE_HINT } else { "" };
    let spares_hint = match options.chosen_publish_max() {
        Some(count) => format!(
            "Only {count} servers are in DNS at a time, and the others are spares. If the load needs more, raise \"publish_max\".\n"
        ),
        None => String::new(),
    };
    format!(
        "The file has {servers}, and checks {name}.{hint}{save}\n{spares_hint}{page_hint}Beside it, write the file dns.env with {source}:\n  \
         {secrets}\nThen run on each server: picored install {0}\nOr for all at once: scripts/deploy {0}\n\
         Both copy dns.env to {DNS_SECRETS}.\n",
        options.output.as_deref().unwrap_or("picored.json")
    )
}
