//! Finds the caches in nginx's configuration that can hide a change: that of open files, and that of the application's pages.
//!
//! `mod.rs` passes the `http` block, and the `server` blocks of one site.

use core::time::Duration;

use super::values::{in_effect, is_on, time};
use crate::tools::web::servers::directives::Directive;

/// nginx's default for `open_file_cache_valid`.
const FILE_CACHE_DEFAULT: Duration = Duration::from_mins(1);
/// The directives that cache an application's pages.
const PAGE_CACHES: [&str; 3] = ["fastcgi_cache", "proxy_cache", "uwsgi_cache"];

/// The longest time for which `open_file_cache` lets one of nginx's processes remember whether a file exists. A new
/// mark may go unnoticed for that long.
pub fn file_cache_time(http: &Directive, servers: &[&Directive]) -> Duration {
    let mut longest = Duration::ZERO;
    for server in servers.iter().filter(|server| is_on(http, server, "open_file_cache")) {
        let configured =
            in_effect(http, server, "open_file_cache_valid").first().and_then(|valid| time(valid.word(1)));
        longest = longest.max(configured.unwrap_or(FILE_CACHE_DEFAULT));
    }
    longest
}

/// The directive with which one of the blocks caches the application's pages.
pub fn page_cache(http: &Directive, servers: &[&Directive]) -> Option<&'static str> {
    PAGE_CACHES.into_iter().find(|cache| servers.iter().any(|server| uses_cache(http, server, cache)))
}

/// Whether the cache is switched on anywhere inside the `server` block, or for the whole of it.
fn uses_cache(http: &Directive, server: &Directive, cache: &str) -> bool {
    let directives = [server.find(cache), in_effect(http, server, cache)].concat();
    directives.iter().any(|directive| directive.word(1) != "off")
}
