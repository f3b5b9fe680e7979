//! Finds out whether a cache answers an HTTP health check, instead of the application. Such a check would keep passing
//! after the application has failed.

use super::browser::{TIMEOUT, past_caches};
use crate::check::attempt::HttpTarget;
use crate::tools::host::page::Page;

/// Describes the evidence that a cache answers the check, if there is any.
///
/// The check must have passed just before, so that a cache has stored its page. `directive` is the directive that turns
/// a cache on in the web server's configuration, such as `proxy_cache`, if there is one. It is the weakest evidence,
/// for a cache that shows in no header.
pub fn evidence(check: &HttpTarget, directive: Option<&str>) -> Option<String> {
    let page = Page::fetch(check, TIMEOUT).ok()?;
    if let Some((name, value)) = hit(&page) {
        return Some(format!("a cache answers the check ({name}: {value})"));
    }
    if forbids_caching(&page) {
        return None;
    }

    // Plugins for WordPress save pages as files, which the web server sends unless the request has a query. So it is
    // such a cache if the page looks like a file, and no longer does with a query.
    if is_file(&page) {
        let fresh = Page::fetch(&past_caches(check), TIMEOUT).ok()?;
        if fresh.status == page.status && !is_file(&fresh) {
            return Some("a cache of saved pages answers the check".into());
        }
    }
    directive.map(|directive| format!("a cache may answer the check ({directive})"))
}

/// Whether the page seems to be a static file. A web server sends `Last-Modified` with those, and an application rarely
/// does.
fn is_file(page: &Page) -> bool {
    page.header("last-modified").is_some()
}

/// The header that says that the page is from a cache.
pub fn hit(page: &Page) -> Option<&(String, String)> {
    page.headers.iter().find(|(name, value)| reports_hit(name, value))
}

/// Whether a header reports a cache hit. `Age` is from RFC 9111, and `Cache-Status` from RFC 9211. `X-Cache` and
/// its like follow no standard.
fn reports_hit(name: &str, value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    match name {
        "age" => value != "0",
        "cache-control" => false,
        // After a hit, Varnish sends two IDs: that of this request, and that of the request that has filled the cache.
        "x-varnish" => value.contains(' '),
        _ => {
            name.contains("cache")
                && value.split([' ', ',', ';']).any(|word| ["hit", "stale"].contains(&word))
        }
    }
}

/// Whether the page's `Cache-Control` tells shared caches not to answer with it.
fn forbids_caching(page: &Page) -> bool {
    let rules = page.header("cache-control").unwrap_or_default();
    ["no-store", "no-cache", "private"].iter().any(|rule| rules.contains(rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hit_counts() {
        for (name, hit, miss) in [
            ("x-fastcgi-cache", "HIT", "BYPASS"),
            ("cache-status", "Souin; hit; ttl=9", "Souin; fwd=uri-miss"),
            ("age", "7", "0"),
            ("x-varnish", "5 3", "5"),
        ] {
            assert!(reports_hit(name, hit) && !reports_hit(name, miss), "{name}");
        }
    }
}
