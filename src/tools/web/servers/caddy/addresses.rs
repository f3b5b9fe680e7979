//! Finds the places in a Caddyfile that use a connection's address. After a hand-over, the connection comes from the
//! server that has sent the request on, and not from the visitor.
//!
//! So a rule such as `remote_ip` would judge the sending server instead of the visitor, and an application would get the
//! wrong address. picored's line defines the placeholder `{picored_visitor}`, which has the visitor's address in either
//! case. The *peers* are the other servers of the site.

use core::net::IpAddr;

use crate::tools::web::servers::directives::Directive;

/// The address that an application sees for a visitor who was handed over.
#[derive(PartialEq)]
pub enum SeenAddress {
    /// The application gets only the visitor's address.
    Visitor,
    /// The application gets the visitor's address, but `X-Forwarded-For` has the sending server's.
    Both,
    /// The application gets only the sending server's address.
    Server,
}

/// Whether a directive in the block `site`, at any depth, uses the connection's address. `log` does not count.
pub fn uses_connection(site: &Directive, peers: &[IpAddr]) -> bool {
    let texts =
        ["remote_ip", "{remote}", "{remote_host}", "{http.request.remote}", "{http.request.remote.host"];
    site.block.iter().filter(|one| one.word(0) != "log").any(|one| {
        let uses = texts.iter().any(|text| one.mentions(text)) && !is_redundant(one, site, peers);
        uses || uses_connection(one, peers)
    })
}

/// Whether a `condition` on the connection's address is harmless, because its `matcher` has the same condition on the
/// visitor's.
///
/// For example, a matcher may exempt the operator's office with both `not vars {remote_host} 192.0.2.9` and `not vars
/// {picored_visitor} 192.0.2.9`. The first condition works without picored's line, and the second after a hand-over.
/// The address must not be a peer's, or the first would exempt every visitor whom that peer hands over.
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

/// The *proxies* of a site: the directives that pass requests to an application. An authentication service counts as
/// one, because it may admit visitors by their address.
pub fn proxies(site: &Directive) -> Vec<&Directive> {
    ["reverse_proxy", "php_fastcgi", "forward_auth"].iter().flat_map(|name| site.find(name)).collect()
}

/// The address that the application behind each of the site's proxies would see.
pub fn seen_addresses(site: &Directive) -> Vec<SeenAddress> {
    proxies(site).into_iter().map(seen_address).collect()
}

/// Whether the proxy's block has a line `DIRECTIVE NAME …`, such as `header_up X-Forwarded-For …`. A `-` before the
/// name, which deletes a header, counts too.
pub fn sets(proxy: &Directive, directive: &str, name: &str) -> bool {
    proxy.find(directive).iter().any(|one| one.word(1).trim_start_matches('-').eq_ignore_ascii_case(name))
}

/// Whether the proxy talks FastCGI to its application.
pub fn is_fastcgi(proxy: &Directive) -> bool {
    proxy.word(0) == "php_fastcgi" || sets(proxy, "transport", "fastcgi")
}

/// The address that the application behind one proxy would see. By default, Caddy puts the connection's address into
/// `X-Forwarded-For`, and for FastCGI also into `REMOTE_ADDR`. A proxy that sets one of them is assumed to give it the
/// visitor's.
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
