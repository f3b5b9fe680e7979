//! Renders the files that nginx includes for the hand-over and the relay.
//!
//! A *pool* is an `upstream` for one host name and one peer. A *kept* pool leaves idle connections open, and an
//! *unkept* one does not. nginx also sends requests to itself, for example to try the peers after its application has
//! failed. Those use the *own* pools, one for each host name, and come from the loopback address [`HOP`].

use serde_json::{Value, json};

use super::error_pages::ErrorPages;
use super::settings::{self, NginxSettings};
use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::facts::trust::HASHED_FOLDER;
use crate::tools::web::marks::in_url;
use crate::tools::web::render::hand_over::{
    HOP, HandOverInput, KEPT_MAX, ODD, Rendered, escaped, keeps_connections, one_of, patterns,
};
use crate::tools::web::render::template::{Templates, merged, only_if, rows, templates};
use crate::tools::web::servers::adapter::outside_of;
use crate::tools::web::servers::directives::Directive;

/// The key under which `plan.json` stores nginx's version.
pub const VERSION_KEY: &str = "nginx_version";
/// The first version of nginx with `proxy_ssl_conf_command`. It needs that to use the system's *hashed folder*, which
/// has a file for each trusted CA, so that only the necessary ones are loaded.
const HASHED_FOLDER_VERSION: [u32; 3] = [1, 19, 4];
const TEMPLATES: Templates = templates! {
    "nginx-guarded.conf" "nginx-http.conf" "nginx-proxy.conf" "nginx-relay-alone.conf" "nginx-relay.conf"
    "nginx-restore-captures.conf" "nginx-save-captures.conf" "nginx-verify.conf" "nginx-webroots.conf" "nginx.conf"
};
/// The variables that [`VISITOR_PATTERN`] is matched against.
const VISITOR_FACTS: &str =
    "$https $server_port $ssl_client_verify $picored_sender $http_x_forwarded_for|$http_user_agent";
/// The pattern that tells a visitor's request from others. `PORT` is replaced when it is rendered. It
/// demands that
/// - the request comes by HTTPS to the site's port, without a client certificate;
/// - it does not come from one of our servers, unless it has X-Forwarded-For, as a request through a tunnel does;
/// - its User-Agent does not begin with `picored`, as that of a health check does.
const VISITOR_PATTERN: &str = r"on\sPORT\sNONE\s(?!known\s\|)[^|]*\|(?!picored)";
/// The most idle connections in all pools together. nginx counts them against `worker_connections`, which is often 768.
const ALL_KEPT_MAX: usize = 256;

/// Renders the file for an operator who wants only the relay.
pub fn relay_alone(input: &HandOverInput<'_>) -> Rendered {
    render(input, values(input), &[("nginx.conf", "nginx-relay-alone.conf")])
}

/// Renders the file that picored's line includes, and the files that go with it.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    // A block may have both lines, so the relay's locations get other names here.
    let values = merged(&values(input), json!({ "label": "picored_web" }));
    render(input, values, &["nginx-proxy.conf", "nginx-http.conf", "nginx.conf"].map(|name| (name, name)))
}

/// Renders each file from its template, and adds the certificates that they refer to.
fn render(input: &HandOverInput<'_>, mut values: Value, templates: &[(&'static str, &str)]) -> Rendered {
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
    files.extend(templates.iter().map(|&(file, template)| (file, TEMPLATES.file(template, &values))));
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

    let pooled = input.pooled();
    let kept_pools = pools(input, &keeps_connections);
    let own_pools = Vec::from_iter(own.plan.sites.iter().flat_map(SharedSite::all_names));
    // The idle connections are shared out among the pools. An own pool counts twice, because nginx has both ends of its
    // connections.
    let kept = ALL_KEPT_MAX / (kept_pools.len() + 2 * own_pools.len()).max(1);

    // The peers with pools, as in `1=192.0.2.1 2=192.0.2.2 `.
    let numbered = (1..).zip(pooled).map(|(number, peer)| format!("{number}={} ", in_url(peer.addr)));
    // In the regular expression for a site's list, the secret and two groups for each earlier place come first.
    let places = input.places().into_iter().zip((2..).step_by(2));
    let places = places
        .map(|(place, group)| merged(&place, json!({ "host_group": group, "address_group": group + 1 })));
    // The addresses that may name a visitor in a header: nginx itself, our servers, and the proxies that the operator
    // trusts anyway.
    let senders = outside_of(&Vec::from_iter(copied.trusted.clone()), &input.fixed_senders());
    let trusted = [HOP.into()].into_iter().chain(senders.clone()).chain(copied.trusted.clone());
    let timeout_pages = copied.timeouts.as_ref().map(|timeouts| timeouts.pages.clone()).unwrap_or_default();

    input.values(json!({
        "pools": kept_pools,
        "unkept_pools": pools(input, &|site| !keeps_connections(site)),
        "own_pools": rows("name", own_pools),
        "kept": kept.clamp(1, KEPT_MAX),
        "places": Value::from_iter(places),
        "fixed_senders": rows("pattern", patterns(senders)),
        "pooled_hosts": String::from_iter(numbered),
        "hop": HOP,
        "hop_pattern": escaped(HOP),
        // The address at which nginx reaches itself. If some `listen` names an address, an own pool serves only this
        // one.
        "local": own.local,
        "local_pattern": if copied.has_bound_listener { escaped(&own.local.to_string()) } else { ".*".into() },
        // Matches half of the visitors' addresses. Those visitors try the second peer first.
        "odd": ODD,
        "visitor_facts": VISITOR_FACTS,
        "visitor_pattern": VISITOR_PATTERN.replace("PORT", &port),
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
        "captures": captures(copied.captures),
    }))
}

/// The template's rows for the pools of connections: one for each name and peer of the chosen sites.
fn pools(input: &HandOverInput<'_>, is_chosen: &dyn Fn(&SharedSite) -> bool) -> Vec<Value> {
    let mut pools = Vec::new();
    for name in input.own.plan.sites.iter().filter(|site| is_chosen(site)).flat_map(SharedSite::all_names) {
        let peers = (1..).zip(input.pooled());
        pools.extend(
            peers.map(|(number, peer)| json!({ "name": name, "number": number, "host": in_url(peer.addr) })),
        );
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
