//! Renders the files that a Caddyfile imports for the hand-over and the relay.
//!
//! The templates get their values as JSON. A list of *rows* repeats a part of a template, once for each row. A *transport*
//! is Caddy's set of connections to a *peer*, a server that takes visitors. It reuses a connection whatever name it was
//! verified for, so connections can only be kept if each name has a transport of its own.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::render::hand_over::{
    HandOverInput, IDLE_SECS, KEPT_MAX, Rendered, keeps_connections, one_of,
};
use crate::tools::web::render::relay::RelayInput;
use crate::tools::web::render::template::{Templates, indented, only_if, rows, templates};

/// The plan's key for [`CaddySettings`].
pub const KEY: &str = "caddy";
const TEMPLATES: Templates = templates! {
    "caddy-ask.conf" "caddy-errors.conf" "caddy-pass.conf" "caddy-proxy.conf" "caddy-read-only.conf" "caddy-refuse.conf"
    "caddy-relay-site.conf" "caddy-relay-step.conf" "caddy-relay.conf" "caddy-requests.conf" "caddy-single-headers.conf"
    "caddy-visitor.conf" "caddy-write.conf" "caddy.conf"
};
/// The most names with which connections are kept. Caddy needs rules for each name to do so, and every site gets all of
/// those rules.
const KEPT_NAMES_MAX: usize = 2;

#[derive(Default, Serialize, Deserialize)]
pub struct CaddySettings {
    pub version: Vec<u32>,
    /// The response headers that the operator's Caddyfile sets. After a hand-over, both servers would set them, so that the
    /// visitor would get them twice.
    pub headers: BTreeSet<String>,
}

pub fn relay_alone(relay: &RelayInput) -> Rendered {
    vec![("Caddyfile", TEMPLATES.file("caddy-relay-site.conf", &relay.values(json!({ "port": 443 }))))]
}

pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let settings: CaddySettings = input.own.plan.copied.get(KEY).unwrap_or_default();
    let values = values(input, &settings);

    let mut files = vec![("Caddyfile", TEMPLATES.file("caddy.conf", &values))];
    for name in ["caddy-proxy", "caddy-ask", "caddy-pass", "caddy-requests", "caddy-errors"] {
        files.push((name, for_version(TEMPLATES.file(&format!("{name}.conf"), &values), &settings.version)));
    }
    files
}

fn values(input: &HandOverInput<'_>, settings: &CaddySettings) -> Value {
    let HandOverInput { own, relay, .. } = *input;
    let relay_values = relay.values(json!({ "port": input.port() }));
    let relay_text = indented(&TEMPLATES.render("caddy-relay.conf", &relay_values), "\t\t");
    let tokens = if relay.is_in_line { "|[.]well-known/acme-challenge/[A-Za-z0-9_-]+$" } else { "" };

    let kept_sites = own.plan.sites.iter().filter(|site| keeps_connections(site));
    let names = Vec::from_iter(kept_sites.flat_map(|site| site.names.clone()));
    let single = TEMPLATES
        .render("caddy-single-headers.conf", &json!({ "headers": rows("header", &settings.headers) }));

    input.values(json!({
        "relays": rows("relay", relay.is_in_line.then_some(relay_text.trim())),
        "own_paths": format!("[.]picored-web/{tokens}"),
        "private_ca": only_if(own.trust.private().is_some()),
        "caddy_2_10": only_if(settings.version >= vec![2, 10]),
        "transports": transports(if names.len() <= KEPT_NAMES_MAX { &names } else { &[] }),
        "kept": KEPT_MAX,
        "spellings": spellings(&own.plan.sites),
        "single_headers": if settings.headers.is_empty() { String::new() } else { indented(&single, "\t") },
    }))
}

/// The lines of a `map` from each name of a site with read-only standbys to the site's first name. The read-only mark is a
/// file with that name. Caddy's `{host}` would not always find it, because it is as the visitor has written it: in any
/// letter case, and perhaps with a final dot.
fn spellings(sites: &[SharedSite]) -> String {
    let line = |site: &SharedSite| {
        Some(format!("~(?i)^({})[.]?$ {}", one_of(site.all_names()), site.names.first()?))
    };
    Vec::from_iter(sites.iter().filter(|site| site.only_writer.is_some()).filter_map(line)).join("\n\t")
}

/// Rewrites an import's arguments to the spelling that Caddy had before 2.7, if it is that old.
fn for_version(mut text: String, version: &[u32]) -> String {
    if version < &[2, 7][..] {
        for digit in 0..10 {
            text = text.replace(&format!("{{args[{digit}]}}"), &format!("{{args.{digit}}}"));
        }
    }
    text
}

/// The template's rows for the transports: one for each name, which keeps its connections, and one for all other requests.
fn transports(names: &[String]) -> Vec<Value> {
    let mut transports = Vec::new();
    for name in names {
        transports.push(json!({
            "transport": name,
            "server_name": name,
            "keepalive": format!("{IDLE_SECS}s"),
            "names": format!("host {name}"),
            "requests": format!("host {name}\n\tmethod GET HEAD"),
        }));
    }

    transports.push(json!({
        "transport": "new",
        "server_name": "{host}",
        "keepalive": "off",
        "names": if names.is_empty() { String::new() } else { format!("not host {}", names.join(" ")) },
        "requests": "",
    }));
    transports
}
