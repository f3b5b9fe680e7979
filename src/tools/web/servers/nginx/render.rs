//! Renders the files that nginx includes for the hand-over and the relay.
//!
//! The templates get their values as JSON. A list of *rows* repeats a part of a template, once for each row, and
//! `only_if` keeps or drops a part. A *peer* is a server that takes this one's visitors.
//!
//! A *pool* is an `upstream` for one host name and one peer. A *kept* pool leaves idle connections open, and an
//! *unkept* one does not. nginx also sends requests to itself, for example to try the peers after its application has
//! failed. Those use the *own* pools, one for each host name, and come from the loopback address [`HOP`].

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

/// The key under which `plan.json` stores nginx's version.
pub const VERSION_KEY: &str = "nginx_version";
/// The first version of nginx with `proxy_ssl_conf_command`. It needs that to use the system's *hashed folder*, which
/// has a file for each trusted CA, so that only the necessary ones are loaded.
const HASHED_FOLDER_VERSION: [u32; 3] = [1, 19, 4];
const TEMPLATES: Templates = templates! {
    "nginx-http.conf" "nginx-peer.conf" "nginx-proxy.conf" "nginx-relay-alone.conf" "nginx-relay.conf"
    "nginx-restore-captures.conf" "nginx-save-captures.conf" "nginx.conf"
};
/// The variables that [`VISITOR_PATTERN`] is matched against.
const VISITOR_FACTS: &str =
    "$https $server_port $ssl_client_verify $realip_remote_addr $http_x_forwarded_for|$http_user_agent";
/// The pattern that tells a visitor's request from others. `PORT` and `SERVERS` are replaced when it is rendered. It
/// demands that
/// - the request comes by HTTPS to the site's port, without a client certificate;
/// - it does not come from one of our servers, unless it has X-Forwarded-For, as a request through a tunnel does;
/// - its User-Agent does not begin with `picored`, as that of a health check does.
///
/// `SERVERS` has only the first of the servers' patterns. For a request from the other servers, the template drops the
/// facts before it tests them.
const VISITOR_PATTERN: &str = r"on\sPORT\sNONE\s(?!(?:SERVERS)\s\|)[^|]*\|(?!picored)";
/// The most idle connections in all pools together. nginx counts them against `worker_connections`, which is often 768.
const ALL_KEPT_MAX: usize = 256;
/// How long nginx waits for a peer's answer in its first attempt at a GET. If the peer is dead, new connections to it
/// fail next, and the visitor has waited less than 15 s in all.
const FIRST_ATTEMPT_SECS: usize = 10;

/// Renders the file for an operator who wants only the relay. `copied` has the settings that were copied from his
/// configuration.
pub fn relay_alone(relay: &RelayInput, copied: &Copied) -> Rendered {
    let settings: NginxSettings = copied.get(settings::KEY).unwrap_or_default();
    let values = relay.values(json!({ "captures": captures(settings.captures) }));
    vec![("nginx.conf", TEMPLATES.file("nginx-relay-alone.conf", &values))]
}

/// Renders the file that picored's line includes, and the files that go with it.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let mut values = values(input);
    let mut files = Rendered::new();

    let version: Vec<u32> = input.own.plan.copied.get(VERSION_KEY).unwrap_or_default();
    // If possible, nginx verifies the peers with the hashed folder. `pem` has the trusted certificates that this folder
    // lacks.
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
    // The operator's own settings that picored's files must repeat. If none were copied, those of an empty
    // configuration apply.
    let copied =
        own.plan.copied.get(settings::KEY).unwrap_or_else(|| NginxSettings::of(&Directive::default(), false));
    let port = input.port().to_string();

    let kept_pools = pools(input, &keeps_connections);
    let own_pools = Vec::from_iter(own.plan.sites.iter().flat_map(SharedSite::all_names));
    // The idle connections are shared out among the pools. An own pool counts twice, because nginx has both ends of its
    // connections.
    let kept = ALL_KEPT_MAX / (kept_pools.len() + 2 * own_pools.len()).max(1);

    // All peers with their numbers, as in `1=192.0.2.1 2=192.0.2.2 `.
    let numbered = input.hosts().into_iter().zip(1..).map(|(host, number)| format!("{number}={host} "));
    // The addresses that may name a visitor in a header: nginx itself, our servers, and the proxies that the operator
    // trusts.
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
        // The address at which nginx reaches itself. If some `listen` names an address, an own pool serves only this
        // one.
        "local": own.local,
        "local_pattern": if copied.has_bound_listener { escaped(&own.local.to_string()) } else { ".*".into() },
        // Matches half of the visitors' addresses. Those visitors try the second peer first.
        "odd": ODD,
        "visitor_facts": VISITOR_FACTS,
        "visitor_pattern": VISITOR_PATTERN.replace("PORT", &port).replace("SERVERS", &input.server_patterns()[0]),
        "trusted": rows("network", trusted),
        "address_headers": rows("header", &copied.address_headers),
        // The directives that keep a filter or a limit of the operator's from applying twice.
        "resets": rows("directive", &copied.resets),
        "hashed_folders": [],
        "body_max": copied.body_max,
        "pages": page_rows(&copied.pages),
        "timeout_pages": page_rows(&timeout_pages),
        "pages_pattern": one_of(copied.pages.values().chain(timeout_pages.values()).flatten()),
        // The settings have `timeouts` only for a container.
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

/// The rows that save and restore nginx's variables `$1` to `$COUNT`. There is one row, or none if `count` is 0.
///
/// A regular expression in the operator's `server_name` may have set those variables, and any regular expression in
/// picored's file would clear them. So `saved` joins them into one text, and matching that against `pattern` sets them
/// again.
fn captures(count: usize) -> Value {
    if count == 0 {
        return json!([]);
    }
    let saved = Vec::from_iter((1..=count).map(|number| format!("${number}")));
    json!([{ "saved": saved.join(" "), "pattern": vec!["(.*)"; count].join(" ") }])
}
