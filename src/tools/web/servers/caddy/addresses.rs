//! Finds the places in a Caddyfile that use a connection's address. After a hand-over, that is a server's.

use core::net::IpAddr;

use crate::tools::web::servers::directives::Directive;

/// What Caddy tells an application about a visitor who was handed over.
#[derive(PartialEq)]
pub enum Naming {
    Visitor,
    /// It names the visitor, but `X-Forwarded-For` has the server.
    Both,
    Server,
}

pub fn uses_connection(site: &Directive, peers: &[IpAddr]) -> bool {
    let texts =
        ["remote_ip", "{remote}", "{remote_host}", "{http.request.remote}", "{http.request.remote.host"];
    site.block.iter().filter(|one| one.word(0) != "log").any(|one| {
        let uses = texts.iter().any(|text| one.mentions(text)) && !is_redundant(one, site, peers);
        uses || uses_connection(one, peers)
    })
}

/// Whether a condition exempts no server, and only addresses that its matcher also exempts as visitors. Such a matcher
/// works both with and without the line.
fn is_redundant(condition: &Directive, matcher: &Directive, peers: &[IpAddr]) -> bool {
    let exempted = |one: &Directive, variable| -> Option<Vec<IpAddr>> {
        let words = one.words.strip_prefix(&["not", "vars", variable].map(String::from))?;
        words.iter().map(|word| word.parse().ok()).collect()
    };

    let visitors =
        matcher.block.iter().find_map(|one| exempted(one, "{picored_visitor}")).unwrap_or_default();
    exempted(condition, "{remote_host}")
        .is_some_and(|all| all.iter().all(|addr| visitors.contains(addr) && !peers.contains(addr)))
}

/// One for each application of the site. An authentication service counts, because it may let an address pass.
pub fn proxies(site: &Directive) -> Vec<&Directive> {
    ["reverse_proxy", "php_fastcgi", "forward_auth"].iter().flat_map(|name| site.find(name)).collect()
}

pub fn namings(site: &Directive) -> Vec<Naming> {
    proxies(site).into_iter().map(naming).collect()
}

/// Whether the proxy has this directive for this name.
pub fn sets(proxy: &Directive, directive: &str, name: &str) -> bool {
    proxy.find(directive).iter().any(|one| one.word(1).trim_start_matches('-').eq_ignore_ascii_case(name))
}

pub fn is_fastcgi(proxy: &Directive) -> bool {
    proxy.word(0) == "php_fastcgi" || sets(proxy, "transport", "fastcgi")
}

fn naming(proxy: &Directive) -> Naming {
    if is_fastcgi(proxy) && !sets(proxy, "env", "REMOTE_ADDR") {
        Naming::Server
    } else if sets(proxy, "header_up", "X-Forwarded-For") {
        Naming::Visitor
    } else if is_fastcgi(proxy) || proxy.all().iter().any(|one| one.mentions("{picored_visitor}")) {
        Naming::Both
    } else {
        Naming::Server
    }
}
