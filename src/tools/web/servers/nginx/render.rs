//! Renders the files that nginx includes for the hand-over and the relay.
//!
//! The templates get their values as JSON. A list of *rows* repeats a part of a template, once for each row. A *peer* is a
//! server that takes this one's visitors, and a *pool* is an `upstream` for one host name and one peer. The *kept* pools
//! leave idle connections open. nginx also sends requests to itself, through the *own* pools and from the loopback address
//! [`HOP`]. [`ODD`] matches half of the visitors' addresses, which try the second peer first. `copied` has the operator's
//! own settings that picored's files must repeat.

use serde_json::{Value, json};

use super::error_pages::ErrorPages;
use super::settings::{self, NginxSettings};
use crate::tools::web::facts::plan::{Copied, SharedSite};
use crate::tools::web::facts::trust::HASHED_FOLDER;
use crate::tools::web::render::hand_over::{
    HOP, HandOverInput, KEPT_MAX, ODD, Rendered, escaped, keeps_connections, one_of,
};
use crate::tools::web::render::relay::RelayInput;
use crate::tools::web::render::template::{Templates, merged, only_if, rows, templates};
use crate::tools::web::servers::directives::Directive;

/// The plan's key for nginx's version.
pub const VERSION_KEY: &str = "nginx_version";
/// The first version of nginx with `proxy_ssl_conf_command`, which it needs to use the hashed folder of certificates.
const HASHED_FOLDER_VERSION: [u32; 3] = [1, 19, 4];
const TEMPLATES: Templates = templates! {
    "nginx-http.conf" "nginx-peer.conf" "nginx-proxy.conf" "nginx-relay-alone.conf" "nginx-relay.conf"
    "nginx-restore-captures.conf" "nginx-save-captures.conf" "nginx.conf"
};
/// The variables that [`VISITOR_PATTERN`] is matched against.
const VISITOR_FACTS: &str =
    "$https $server_port $ssl_client_verify $realip_remote_addr $http_x_forwarded_for|$http_user_agent";
/// The pattern for a visitor's request: it comes by HTTPS to the site's port without a client certificate, and is neither a
/// check nor a server's. A request from a server counts if it has X-Forwarded-For, as a tunnel's does.
const VISITOR_PATTERN: &str = r"on\sPORT\sNONE\s(?!(?:SERVERS)\s\|)[^|]*\|(?!picored)";
/// The most idle connections in all pools together. nginx counts them against `worker_connections`, which is often 768.
const ALL_KEPT_MAX: usize = 256;
/// The longest silence in a GET's first attempt. With the connections that then fail, a visitor waits less than 15 s.
const FIRST_ATTEMPT_SECS: usize = 10;

pub fn relay_alone(relay: &RelayInput, copied: &Copied) -> Rendered {
    let settings: NginxSettings = copied.get(settings::KEY).unwrap_or_default();
    let values = relay.values(json!({ "captures": captures(settings.captures) }));
    vec![("nginx.conf", TEMPLATES.file("nginx-relay-alone.conf", &values))]
}

pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let mut values = values(input);
    let mut files = Rendered::new();

    let version: Vec<u32> = input.own.plan.copied.get(VERSION_KEY).unwrap_or_default();
    if let Some(pem) = input.own.trust.unhashed()
        && *version >= HASHED_FOLDER_VERSION[..]
    {
        values["ca_file"] = format!("{}/unhashed.pem", input.folder).into();
        values["hashed_folders"] = rows("hashed_folder", [HASHED_FOLDER]);
        files.push(("unhashed.pem", pem.into()));
    }
    files.extend(
        ["nginx-proxy.conf", "nginx-http.conf", "nginx.conf"]
            .map(|name| (name, TEMPLATES.file(name, &values))),
    );
    files
}

/// The values for nginx's templates. The files in `templates/` show what each is for.
fn values(input: &HandOverInput<'_>) -> Value {
    let own = input.own;
    let copied =
        own.plan.copied.get(settings::KEY).unwrap_or_else(|| NginxSettings::of(&Directive::default(), false));
    let port = input.port().to_string();

    let kept_pools = pools(input, &keeps_connections);
    let own_pools = Vec::from_iter(own.plan.sites.iter().flat_map(SharedSite::all_names));
    // A connection from nginx to itself counts at both ends.
    let kept = ALL_KEPT_MAX / (kept_pools.len() + 2 * own_pools.len()).max(1);

    let numbered = input.hosts().into_iter().zip(1..).map(|(host, number)| format!("{number}={host} "));
    let trusted = [HOP.into()].into_iter().chain(input.senders()).chain(copied.trusted.clone());
    let timeout_pages = copied.timeouts.as_ref().map(|timeouts| timeouts.pages.clone()).unwrap_or_default();
    let relay = input.relay.values(json!({ "label": "picored_web", "captures": captures(copied.captures) }));

    input.values(json!({
        "pools": kept_pools,
        "unkept_pools": pools(input, &|site| !keeps_connections(site)),
        "own_pools": rows("name", own_pools),
        "kept": kept.clamp(1, KEPT_MAX),
        "first_attempt": FIRST_ATTEMPT_SECS,
        "all_peers": String::from_iter(numbered),
        "hop": HOP,
        "hop_pattern": escaped(HOP),
        "local": own.local,
        "local_pattern": if copied.has_bound_listener { escaped(&own.local.to_string()) } else { ".*".into() },
        "odd": ODD,
        "visitor_facts": VISITOR_FACTS,
        "visitor_pattern": VISITOR_PATTERN.replace("PORT", &port).replace("SERVERS", &one_of(&input.servers())),
        "trusted": rows("network", trusted),
        "address_headers": rows("header", &copied.address_headers),
        "resets": rows("directive", &copied.resets),
        "hashed_folders": [],
        "body_max": copied.body_max,
        "pages": page_rows(&copied.pages),
        "timeout_pages": page_rows(&timeout_pages),
        "pages_pattern": one_of(copied.pages.values().chain(timeout_pages.values()).flatten()),
        "in_container": only_if(copied.timeouts.is_some()),
        "unset_timeouts": rows("protocol", copied.timeouts.iter().flat_map(|timeouts| &timeouts.unset)),
        "relay": TEMPLATES.render("nginx-relay.conf", &relay),
        "captures": captures(copied.captures),
    }))
}

/// The template's rows for the pools of connections: one for each name and peer of the chosen sites.
fn pools(input: &HandOverInput<'_>, is_chosen: &dyn Fn(&SharedSite) -> bool) -> Vec<Value> {
    let peers = input.peers();
    let mut pools = Vec::new();
    for site in input.own.plan.sites.iter().filter(|site| is_chosen(site)) {
        for name in site.all_names() {
            let of_site = site.peers.iter().filter_map(|&position| peers.get(position));
            pools.extend(of_site.map(|peer| merged(peer, json!({ "name": name }))));
        }
    }
    pools
}

/// The template's rows for the operator's error pages, each with a pattern for the names that use it.
fn page_rows(pages: &ErrorPages) -> Value {
    pages.iter().map(|(page, names)| json!({ "page": page, "names_pattern": one_of(names) })).collect()
}

/// The rows that save and restore `$1` to `$COUNT`. A `server_name` may have set those, and any regular expression in
/// picored's file would clear them. They are saved as one text, and `pattern` matches that to set them again.
fn captures(count: usize) -> Value {
    if count == 0 {
        return json!([]);
    }
    let saved = Vec::from_iter((1..=count).map(|number| format!("${number}")));
    json!([{ "saved": saved.join(" "), "pattern": vec!["(.*)"; count].join(" ") }])
}
