//! Finds the places in a Caddyfile that use a connection's address. After a hand-over, that is a server's.
//!
//! So a rule such as `remote_ip` would judge the sending server instead of the visitor, and an application would get the
//! wrong address. picored's line defines the placeholder `{picored_visitor}`, which has the visitor's address in either
//! case. The *peers* are the other servers of the site.

use core::net::IpAddr;

use crate::tools::web::servers::directives::Directive;

/// The address that an application sees for a visitor who was handed over.
#[derive(PartialEq)]
pub enum SeenAddress {
    Visitor,
    /// The application gets the visitor's address, but `X-Forwarded-For` has the sending server's.
    Both,
    Server,
}

/// Whether a directive of the site, other than `log`, uses the connection's address.
pub fn uses_connection(site: &Directive, peers: &[IpAddr]) -> bool {
    let texts =
        ["remote_ip", "{remote}", "{remote_host}", "{http.request.remote}", "{http.request.remote.host"];
    site.block.iter().filter(|one| one.word(0) != "log").any(|one| {
        let uses = texts.iter().any(|text| one.mentions(text)) && !is_redundant(one, site, peers);
        uses || uses_connection(one, peers)
    })
}

/// Whether a condition on the connection's address is harmless. That is so in a matcher that has both `not vars
/// {remote_host} 192.0.2.9` and `not vars {picored_visitor} 192.0.2.9`, if that address is no peer's. The second condition
/// exempts the same visitor after a hand-over, and the first exempts nobody else. Such a matcher works both with and
/// without picored's line.
fn is_redundant(condition: &Directive, matcher: &Directive, peers: &[IpAddr]) -> bool {
    let visitors =
        matcher.block.iter().find_map(|one| exempted(one, "{picored_visitor}")).unwrap_or_default();
    exempted(condition, "{remote_host}")
        .is_some_and(|all| all.iter().all(|addr| visitors.contains(addr) && !peers.contains(addr)))
}

/// The addresses in a condition `not vars VARIABLE ADDRESS...`. Returns `None` for any other directive.
fn exempted(condition: &Directive, variable: &str) -> Option<Vec<IpAddr>> {
    let words = condition.words.strip_prefix(&["not", "vars", variable].map(String::from))?;
    words.iter().map(|word| word.parse().ok()).collect()
}

/// The directives that pass requests to an application. An authentication service counts, because it may admit by address.
pub fn proxies(site: &Directive) -> Vec<&Directive> {
    ["reverse_proxy", "php_fastcgi", "forward_auth"].iter().flat_map(|name| site.find(name)).collect()
}

pub fn seen_addresses(site: &Directive) -> Vec<SeenAddress> {
    proxies(site).into_iter().map(seen_address).collect()
}

/// Whether the proxy has this directive for this name.
pub fn sets(proxy: &Directive, directive: &str, name: &str) -> bool {
    proxy.find(directive).iter().any(|one| one.word(1).trim_start_matches('-').eq_ignore_ascii_case(name))
}

pub fn is_fastcgi(proxy: &Directive) -> bool {
    proxy.word(0) == "php_fastcgi" || sets(proxy, "transport", "fastcgi")
}

fn seen_address(proxy: &Directive) -> SeenAddress {
    if is_fastcgi(proxy) && !sets(proxy, "env", "REMOTE_ADDR") {
        SeenAddress::Server
    } else if sets(proxy, "header_up", "X-Forwarded-For") {
        SeenAddress::Visitor
    } else if is_fastcgi(proxy) || proxy.all().iter().any(|one| one.mentions("{picored_visitor}")) {
        SeenAddress::Both
    } else {
        SeenAddress::Server
    }
}
