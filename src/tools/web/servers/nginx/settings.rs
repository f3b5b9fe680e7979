//! The settings of the operator's nginx that picored's included file must know.
//!
//! An nginx block inherits a directive such as `error_page` or `set_real_ip_from` only if it has none of its own. picored's
//! file brings some, and so would hide the operator's unless it repeats them. Besides, nginx hands a request over by
//! sending it to itself and then to another server. A filter or a limit could thus apply twice, unless a *reset* turns it
//! off.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::tools::web::facts::FOLDER;
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::NAMED_LOCATION;

/// The plan's key for [`NginxSettings`].
pub const KEY: &str = "nginx";
/// The protocols in which nginx talks to applications. Each has the directives `_pass` and `_connect_timeout`.
pub const PROTOCOLS: [&str; 5] = ["proxy", "fastcgi", "uwsgi", "scgi", "grpc"];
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

/// Each target of an `error_page`, with the first names of its server blocks.
pub type ErrorPages = BTreeMap<String, BTreeSet<String>>;

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NginxSettings {
    /// `set_real_ip_from` in the `http` block.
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
    /// Set if a `listen` names an IPv4 address or a host.
    pub has_bound_listener: bool,
    /// The settings about timeouts, which only a container needs. There, a stopped application does not refuse connections,
    /// because its address vanishes.
    pub timeouts: Option<Timeouts>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct Timeouts {
    /// The protocols in use that have no connect timeout. picored sets only these, because nginx would refuse a second one.
    pub unset: Vec<String>,
    /// The sites' own error pages for status 504.
    pub pages: ErrorPages,
}

impl NginxSettings {
    pub fn of(http: &Directive, is_in_container: bool) -> Self {
        let values =
            |found: Vec<&Directive>| BTreeSet::from_iter(found.iter().map(|one| one.word(1).to_lowercase()));

        let mut address_headers = values(http.find("real_ip_header"));
        address_headers.insert("x-real-ip".into());

        let limits =
            Vec::from_iter(values(http.find("client_max_body_size")).iter().filter_map(|text| bytes(text)));
        let body_max = if limits.contains(&0) { 0 } else { limits.into_iter().fold(BODY_DEFAULT, u64::max) };

        let used = RESETS.iter().filter(|(name, _)| !http.find(name).is_empty());
        Self {
            resets: used.map(|(_, reset)| reset.to_string()).collect(),
            trusted: values(http.children("set_real_ip_from")),
            address_headers,
            body_max,
            pages: pages(http, "502"),
            captures: http.find("server_name").into_iter().map(captures).max().unwrap_or_default(),
            has_bound_listener: values(http.find("listen")).iter().any(|addr| is_bound(addr)),
            timeouts: is_in_container
                .then(|| Timeouts { unset: unset_timeouts(http), pages: pages(http, "504") }),
        }
    }
}

fn pages(http: &Directive, status: &str) -> ErrorPages {
    let mut pages = ErrorPages::new();
    for server in http.children("server") {
        let name = server.children("server_name").first().map_or("", |names| names.word(1));
        if let Some(page) =
            in_effect(http, server, "error_page").into_iter().find_map(|page| page_for(page, status))
        {
            pages.entry(page).or_default().insert(name.trim_start_matches('.').to_lowercase());
        }
    }
    pages
}

/// The protocols in use for which neither `http` nor any `server` block sets a connect timeout.
pub fn unset_timeouts(http: &Directive) -> Vec<String> {
    let is_unset = |protocol: &&str| {
        let name = format!("{protocol}_connect_timeout");
        let mut blocks = http.children("server").into_iter().chain([http]);
        !http.find(&format!("{protocol}_pass")).is_empty()
            && blocks.all(|block| block.children(&name).is_empty())
    };
    PROTOCOLS.into_iter().filter(is_unset).map(String::from).collect()
}

fn is_bound(listen: &str) -> bool {
    listen.parse::<u16>().is_err()
        && !["*", "0.0.0.0", "[", "unix:"].iter().any(|start| listen.starts_with(start))
}

/// The path for a new file that defines the *pools*, the connections to other servers that nginx keeps open. They must
/// stand in the `http` block, so the file goes into a folder such as `conf.d` that this block includes. `None` unless nginx
/// has picored's line, and lacks the pools.
pub fn pools_file(http: &Directive, folder: &Path) -> Option<PathBuf> {
    let includes = http.children("include");
    if !http.has(FOLDER) || includes.iter().any(|one| one.mentions(FOLDER)) {
        return None;
    }

    let patterns = includes.iter().map(|one| one.word(1).trim_end_matches(".conf"));
    let included =
        patterns.filter_map(|pattern| pattern.strip_suffix("/*")).find(|name| name.ends_with(".d"))?;
    Some(folder.join(included).join("picored.conf"))
}

/// Whether the directive is in effect for the `server` block, with a value other than `off`.
pub fn is_on(http: &Directive, server: &Directive, name: &str) -> bool {
    in_effect(http, server, name).iter().any(|one| one.word(1) != "off")
}

/// The directives of this name that apply to the `server` block: its own, or else those of `http`.
pub fn in_effect<'a>(http: &'a Directive, server: &'a Directive, name: &str) -> Vec<&'a Directive> {
    let own = server.children(name);
    if own.is_empty() { http.children(name) } else { own }
}

/// The words after the statuses, if the directive is an `error_page` for this status that does not lead to picored.
pub fn page_for(page: &Directive, status: &str) -> Option<String> {
    let is_meant = page.word(0) == "error_page"
        && statuses(page).contains(&status.into())
        && !page.mentions(NAMED_LOCATION);
    is_meant.then(|| page.words[1 + statuses(page).len()..].join(" "))
}

/// The statuses that an `error_page` lists.
pub fn statuses(page: &Directive) -> &[String] {
    let count = page.words[1..].iter().take_while(|word| word.parse::<u16>().is_ok()).count();
    &page.words[1..=count]
}

/// An upper limit for the groups in a `server_name`.
fn captures(names: &Directive) -> usize {
    names.words.iter().map(|name| name.matches('(').count().min(9)).max().unwrap_or_default()
}

/// Parses one of nginx's durations, such as `90` or `1m30s`.
pub fn time(text: &str) -> Option<Duration> {
    let units = [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400), ("", 1)];
    let seconds = |part: &str| {
        units.iter().find_map(|(suffix, unit)| {
            Some(u64::from(part.strip_suffix(suffix)?.parse::<u32>().ok()?) * unit)
        })
    };
    text.split_inclusive(char::is_alphabetic).map(seconds).sum::<Option<u64>>().map(Duration::from_secs)
}

fn bytes(size: &str) -> Option<u64> {
    let units = [("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("", 1)];
    units.iter().find_map(|(suffix, unit)| size.strip_suffix(suffix)?.parse::<u64>().ok()?.checked_mul(*unit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::host::place::Place;
    use crate::tools::web::servers::directives::Syntax;
    use crate::tools::web::servers::reading::ConfigReading;

    #[test]
    fn the_pools_go_into_a_folder_of_the_http_block_once_nginx_has_the_line() {
        let file = std::env::temp_dir().join(format!("picored-pools-{}", std::process::id()));
        for (http, expected) in [
            (
                "include sites/*; include conf.d/*.conf; server { LINE }",
                Some("/etc/nginx/conf.d/picored.conf"),
            ),
            ("include conf.d/*.conf; server { }", None),
            ("server { LINE include default.d/*.conf; }", None),
            ("include conf.d/*.conf; include /etc/picored-web/nginx-http.conf; server { LINE }", None),
        ] {
            std::fs::write(&file, http.replace("LINE", "include /etc/picored-web/nginx.conf;")).unwrap();
            let http = Directive::read(&mut ConfigReading::new(&Place::Host), &file, Syntax::Nginx);
            assert_eq!(pools_file(&http, "/etc/nginx".as_ref()), expected.map(PathBuf::from));
        }
        std::fs::remove_file(file).unwrap();
    }
}
