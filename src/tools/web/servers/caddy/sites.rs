//! Finds the blocks of a Caddyfile that serve one of picored's sites. `advice.rs` then looks at those.
//!
//! A site block begins with its addresses, such as `example.org, http://www.example.org`. Only ports 80 and 443 count. If a name
//! has no HTTPS block of its own, a wildcard such as `*.example.org` may serve it, or else a block for any host, such as `:443`.

use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::servers::directives::Directive;

/// The Caddyfile's site blocks. If it has one site without braces, a block is made for that.
pub fn site_blocks(tree: &Directive) -> Vec<Directive> {
    // `last_line` is the line of a directive's closing brace. If the first directive after the imports has no braces,
    // it is the address of the only site, and all that follows is that site's block.
    let mut top = tree.block.iter().skip_while(|one| one.word(0) == "import").cloned().peekable();
    match top.next_if(|first| first.last_line.is_none()) {
        Some(first) => vec![Directive { block: top.collect(), ..first }],
        None => top.filter(|one| one.last_line.is_some()).collect(),
    }
}

/// The blocks that serve any of the site's names.
pub fn serving<'a>(site: &SharedSite, blocks: &'a [Directive]) -> Vec<&'a Directive> {
    let mut found = Vec::new();
    for name in site.all_names() {
        let named = with_host(blocks, |host| host.eq_ignore_ascii_case(name));
        let lacks_https = named.iter().all(|block| serves_only_http(block));
        found.extend(named);
        // `all_names` also has each name with `www.` added or removed. Those need not be served, so they get no
        // fallback.
        if lacks_https && site.names.contains(name) {
            found.extend(fallbacks(name, blocks));
        }
    }
    found
}

/// The blocks that may serve a name which has no HTTPS block of its own. Those are the blocks with a wildcard for the
/// name. If there are none, they are the HTTPS blocks for any host, and those whose host is a variable such as
/// `{$DOMAIN}`.
fn fallbacks<'a>(name: &str, blocks: &'a [Directive]) -> Vec<&'a Directive> {
    if let Some((_, parent)) = name.split_once('.') {
        let wildcards = with_host(blocks, |host| host.strip_prefix("*.") == Some(parent));
        if !wildcards.is_empty() {
            return wildcards;
        }
    }
    let mut general = with_host(blocks, |host| host.is_empty() || host.contains('{'));
    general.retain(|block| !serves_only_http(block));
    general
}

/// The blocks that have a matching host at port 80 or 443.
fn with_host(blocks: &[Directive], matches: impl Fn(&str) -> bool) -> Vec<&Directive> {
    blocks.iter().filter(|block| hosts(block).into_iter().any(&matches)).collect()
}

/// The addresses before the block's opening brace.
fn addresses(block: &Directive) -> impl Iterator<Item = &str> {
    let words = block.words.iter().flat_map(|word| word.split(','));
    words.map(|word| word.trim_matches('"')).filter(|word| !word.is_empty())
}

/// The hosts of the block's addresses that have port 80 or 443, or name no port. The host is empty for an address such
/// as `:443`, which matches any.
fn hosts(block: &Directive) -> Vec<&str> {
    let mut hosts = Vec::new();
    for address in addresses(block) {
        let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
        let socket = rest.split('/').next().unwrap_or_default();
        match socket.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()) {
            Some((host, "80" | "443")) => hosts.push(host),
            Some(_) => {}
            None => hosts.push(socket),
        }
    }
    hosts
}

/// Whether all the block's addresses are for plain HTTP.
pub fn serves_only_http(block: &Directive) -> bool {
    addresses(block).all(|address| address.starts_with("http://") || address.ends_with(":80"))
}
