//! The settings of the operator's nginx that picored's included file must know.
//!
//! An nginx block inherits a directive such as `error_page` or `set_real_ip_from` only if it has none of its own. picored's
//! file brings some, and so would hide the operator's unless it repeats them. Besides, nginx hands a request over by
//! sending it to itself and then to another server. A filter or a limit could thus apply twice, unless a *reset* turns it
//! off.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::error_pages::{self, ErrorPages};
use super::values::bytes;
use crate::tools::web::servers::directives::Directive;

/// The key under which `plan.json` stores [`NginxSettings`].
pub const KEY: &str = "nginx";
/// The protocols in which nginx talks to applications. Each has the directives `_pass` and `_connect_timeout`.
pub const PROTOCOLS: [&str; 5] = ["proxy", "fastcgi", "uwsgi", "scgi", "grpc"];
/// nginx's default for `client_max_body_size`, in bytes.
const BODY_DEFAULT: u64 = 1 << 20;
/// The directives that must not apply twice, each with the directive that turns it off in a location. A reset is written
/// only if the operator uses the directive, because nginx may otherwise lack the module.
const RESETS: [(&str, &str); 8] = [
    ("add_header_inherit", "add_header_inherit on"),
    ("mirror", "mirror off"),
    ("limit_req", "limit_req_dry_run on"),
    ("limit_conn", "limit_conn_dry_run on"),
    ("sub_filter", "sub_filter picored-unused picored-unused"),
    ("ssi", "ssi off"),
    ("add_before_body", "add_before_body ''"),
    ("add_after_body", "add_after_body ''"),
];

/// The settings that were found in the operator's configuration.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NginxSettings {
    /// The networks of the proxies that may name a visitor's address: each `set_real_ip_from` in the `http` block.
    pub trusted: BTreeSet<String>,
    /// The headers from which nginx may take a visitor's address: each `real_ip_header`, and the default.
    pub address_headers: BTreeSet<String>,
    /// Directives that keep a filter or a limit from applying twice.
    pub resets: Vec<String>,
    /// The largest `client_max_body_size`, in bytes. 0 is no limit.
    pub body_max: u64,
    /// The sites' own error pages for status 502.
    pub pages: ErrorPages,
    /// An upper limit for how many of `$1` to `$9` come from a `server_name`. picored's regular expressions would clear
    /// those, so its file saves and restores them.
    pub captures: usize,
    /// Set if a `listen` names an IPv4 address or a host. nginx may then have other sites at each of its addresses.
    pub has_bound_listener: bool,
    /// The settings about timeouts. `None` unless nginx runs in a container. There, a stopped application's address
    /// vanishes, so a connection to it times out instead of being refused.
    pub timeouts: Option<Timeouts>,
}

/// What picored's file needs to hand a request over after a timeout.
#[derive(PartialEq, Serialize, Deserialize)]
pub struct Timeouts {
    /// The protocols in use for which the operator has no connect timeout. picored's file sets one only for these,
    /// because nginx refuses a duplicate.
    pub unset: Vec<String>,
    /// The sites' own error pages for status 504.
    pub pages: ErrorPages,
}

impl NginxSettings {
    /// Collects the settings from nginx's `http` block.
    pub fn of(http: &Directive, is_in_container: bool) -> Self {
        let mut address_headers = first_arguments(http.find("real_ip_header"));
        address_headers.insert("x-real-ip".into());

        let used = RESETS.iter().filter(|(name, _)| !http.find(name).is_empty());
        Self {
            resets: used.map(|(_, reset)| reset.to_string()).collect(),
            trusted: first_arguments(http.children("set_real_ip_from")),
            address_headers,
            body_max: body_max(http),
            pages: error_pages::of_sites(http, "502"),
            captures: http.find("server_name").into_iter().map(captures).max().unwrap_or_default(),
            has_bound_listener: first_arguments(http.find("listen")).iter().any(|addr| is_bound(addr)),
            timeouts: is_in_container
                .then(|| Timeouts { unset: unset_timeouts(http), pages: error_pages::of_sites(http, "504") }),
        }
    }
}

/// The first argument of each directive, in lower case.
fn first_arguments(directives: Vec<&Directive>) -> BTreeSet<String> {
    directives.iter().map(|directive| directive.word(1).to_lowercase()).collect()
}

/// See [`NginxSettings::body_max`]. The result is never below nginx's default, unless it is 0.
fn body_max(http: &Directive) -> u64 {
    let sizes = first_arguments(http.find("client_max_body_size"));
    let limits = Vec::from_iter(sizes.iter().filter_map(|size| bytes(size)));
    if limits.contains(&0) { 0 } else { limits.into_iter().fold(BODY_DEFAULT, u64::max) }
}

/// The protocols in use for which neither `http` nor any `server` block sets a connect timeout.
pub fn unset_timeouts(http: &Directive) -> Vec<String> {
    let unset = PROTOCOLS.into_iter().filter(|protocol| lacks_timeout(http, protocol));
    unset.map(String::from).collect()
}

/// Whether the protocol is in use, and neither `http` nor any `server` block sets its connect timeout.
fn lacks_timeout(http: &Directive, protocol: &str) -> bool {
    let is_used = !http.find(&format!("{protocol}_pass")).is_empty();
    let name = format!("{protocol}_connect_timeout");
    let mut blocks = http.children("server").into_iter().chain([http]);
    is_used && blocks.all(|block| block.children(&name).is_empty())
}

/// Whether the argument of a `listen` names an IPv4 address or a host. A bare port, a wildcard, an IPv6 address and a
/// Unix socket do not count.
fn is_bound(listen: &str) -> bool {
    listen.parse::<u16>().is_err()
        && !["*", "0.0.0.0", "[", "unix:"].iter().any(|start| listen.starts_with(start))
}

/// An upper limit for the groups in the regular expressions of a `server_name`. nginx has only `$1` to `$9`.
fn captures(names: &Directive) -> usize {
    names.words.iter().map(|name| name.matches('(').count().min(9)).max().unwrap_or_default()
}
