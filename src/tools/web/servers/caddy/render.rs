//! Renders the files that a Caddyfile imports for the hand-over and the relay.
//!
//! A *transport* is Caddy's set of connections to a peer. It reuses a connection whatever name it was verified for, so
//! connections can only be kept if each name has a transport of its own.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::marks::ANY_APP;
use crate::tools::web::render::hand_over::{
    HandOverInput, IDLE_SECS, KEPT_MAX, Rendered, keeps_connections, one_of,
};
use crate::tools::web::render::relay::TIMEOUT_SECS;
use crate::tools::web::render::template::{Templates, indented, merged, only_if, rows, templates};

/// The key under which `plan.json` stores [`CaddySettings`].
pub const KEY: &str = "caddy";
const TEMPLATES: Templates = templates! {
    "caddy-ask.conf" "caddy-authorities.conf" "caddy-errors.conf" "caddy-list.conf" "caddy-own-server.conf" "caddy-pass.conf"
    "caddy-proxy.conf" "caddy-read-only.conf" "caddy-refuse.conf" "caddy-relay-site.conf" "caddy-relay-step.conf"
    "caddy-relay-transport.conf" "caddy-relay.conf" "caddy-requests.conf" "caddy-sender.conf" "caddy-single-headers.conf"
    "caddy-visitor.conf" "caddy-write.conf" "caddy.conf"
};
/// The most host names for which connections to the peers are kept open. With more names, none are kept. Each name
/// needs rules of its own for that, and every site that imports picored's file gets the rules of all names.
const KEPT_NAMES_MAX: usize = 2;
/// The word that stands for the grant of a host name that needs none. No app has this name.
const UNGUARDED: &str = ".unguarded";

/// The facts about the operator's Caddy that picored's files depend on.
#[derive(Default, Serialize, Deserialize)]
pub struct CaddySettings {
    /// Caddy's version, such as `[2, 7, 6]`. It is empty if it is unknown.
    pub version: Vec<u32>,
    /// The response headers that the operator's Caddyfile sets. After a hand-over, both servers would set them, so that the
    /// visitor would get them twice.
    pub headers: BTreeSet<String>,
}

/// Renders the file for an operator who wants only the relay.
pub fn relay_alone(input: &HandOverInput<'_>) -> Rendered {
    vec![("Caddyfile", TEMPLATES.file("caddy-relay-site.conf", &input.values(json!({}))))]
}

/// Renders the file that picored's line imports, and the files that this imports in turn.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let settings: CaddySettings = input.own.plan.copied.get(KEY).unwrap_or_default();
    let values = values(input, &settings);

    let mut files = vec![("Caddyfile", TEMPLATES.file("caddy.conf", &values))];
    for (name, phase) in [("caddy-requests", "first"), ("caddy-errors", "again")] {
        files.push((
            name,
            TEMPLATES.file(&format!("{name}.conf"), &merged(&values, json!({ "phase": phase }))),
        ));
    }
    files
}

/// The values for Caddy's templates.
fn values(input: &HandOverInput<'_>, settings: &CaddySettings) -> Value {
    let HandOverInput { own, relay, .. } = *input;
    // `own_paths` is a pattern for the paths that picored answers, before the site's redirects and passwords apply. It
    // includes a CA's challenges if picored's line brings the relay.
    let tokens = if relay.is_in_line { "|[.]well-known/acme-challenge/[A-Za-z0-9_-]+$" } else { "" };

    let kept_sites = own.plan.sites.iter().filter(|site| keeps_connections(site));
    let names = Vec::from_iter(kept_sites.flat_map(|site| site.names.clone()));
    // The rules that keep a response header from being sent twice, once by each server.
    let single = TEMPLATES
        .render("caddy-single-headers.conf", &json!({ "headers": rows("header", &settings.headers) }));

    let transports = transports(if names.len() <= KEPT_NAMES_MAX { &names } else { &[] });
    let waiting = |secs: usize| {
        Vec::from_iter(transports.iter().map(|row| merged(row, json!({ "answer_secs": secs }))))
    };

    input.values(json!({
        "own_paths": format!("[.]picored-web/{tokens}"),
        "caddy_2_10": only_if(settings.version >= vec![2, 10]),
        // Only the question has a time limit. 0 is none.
        "asks": waiting(TIMEOUT_SECS),
        "passes": waiting(0),
        "unguarded": UNGUARDED,
        "unknown_grant": if input.guards_all_names() { ANY_APP } else { UNGUARDED },
        "kept": KEPT_MAX,
        "spellings": spellings(&own.plan.sites),
        "single_headers": if settings.headers.is_empty() { String::new() } else { indented(&single, "\t") },
    }))
}

/// The lines of a Caddy `map` that turns a request's host into the first name of its site, and its app. Only the sites with
/// read-only standbys are listed.
///
/// The mark that makes a site refuse writes is a file with that name. Caddy's `{host}` would not always match it,
/// because the visitor may write the host in any letter case, and with a final dot.
fn spellings(sites: &[SharedSite]) -> String {
    let line = |site: &SharedSite| {
        Some(format!("~(?i)^({})[.]?$ {} {}", one_of(site.all_names()), site.names.first()?, site.app))
    };
    Vec::from_iter(sites.iter().filter(|site| site.only_writer.is_some()).filter_map(line)).join("\n\t")
}

/// The template's rows for the transports. Each of the `names` gets one that keeps its connections. A last one, `new`,
/// makes a new connection for each request, and takes all that is left.
///
/// Two values of a row are Caddy matchers. `requests` selects the visitors' requests that use the transport. Only GET
/// and HEAD use a kept connection, because they can be repeated. `names` selects the hosts for which it asks a peer
/// whether that is ready.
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
