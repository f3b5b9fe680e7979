//! Finds all changes that the operator's Caddyfile needs, and writes them as a diff. picored does not make them itself.
//!
//! A site's block needs picored's line, and each *proxy* in it (a directive that passes requests to the application) must
//! pass on the visitor's address. After a hand-over, the connection comes from another server, the *sender*, so the address
//! must be taken from `{picored_visitor}`, which the line defines. A *snippet* is a named block that several sites can
//! import, and a *plain* block serves only HTTP.

use std::collections::BTreeMap;

use super::addresses::{is_fastcgi, proxies, sets, uses_connection};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::render::relay;
use crate::tools::web::servers::adapter::Changes;
use crate::tools::web::servers::directives::{Directive, FileLine};
use crate::tools::web::servers::traces::LINE;

const IMPORT: &str = "import /etc/picored-web/Caddyfile";
const IMPORT_REQUESTS: &str = "import /etc/picored-web/caddy-requests";
const IMPORT_ERRORS: &str = "import /etc/picored-web/caddy-errors";
const VISITOR: &str = "{picored_visitor}";
const KEEPALIVE_OFF: &str = "keepalive off";
/// Caddy's placeholders for the connection's address.
const SENDERS: [&str; 2] = ["{remote_host}", "{http.request.remote.host}"];

const HAS_STATUSES: &str = "picored's line does not go with a handle_errors for certain statuses. Before you add it, merge \
    the site's handle_errors into one block without statuses, and run `picored install` again";
const HAS_TRUSTED_PROXIES: &str = "{picored_visitor} ignores a proxy's own trusted_proxies, so the application would see \
    your CDN; move that to the global `servers` option, which needs Caddy 2.7";

/// The changes by the line at which they are made. So a snippet's line is changed once, however many sites import it.
#[derive(Default)]
struct Diff(BTreeMap<FileLine, Vec<String>>);

/// The changes that the Caddyfile `tree` needs. `own` are the blocks that serve the plan's sites.
pub fn changes(tree: &Directive, plan: &HandOverPlan) -> Changes {
    let blocks = site_blocks(tree);
    let mut own = Vec::from_iter(plan.sites.iter().flat_map(|site| serving(site, &blocks)));
    // A block that only redirects needs no line if the CA's challenges still reach the relay. They do if the block is
    // plain, because its redirect leads to the HTTPS block, which has the relay. They also do if the Caddyfile imports the
    // relay by itself, because that comes before any redirect.
    own.retain(|block| !(only_redirects(block) && (is_plain(block) || tree.has(relay::FOLDER))));

    let mut diff = Diff::default();
    for proxy in own.iter().flat_map(|block| proxies(block)) {
        diff.complete_proxy(proxy);
    }
    for header in own.iter().flat_map(|block| block.all()).filter(|one| names_sender(one)) {
        diff.replace(header, &with_visitor(header).words.join(" "));
    }

    let mut notes = Vec::from_iter(own.iter().flat_map(|block| notes(block, plan)));
    let mut lacking = Vec::from_iter(blocks.iter().filter(|block| !block.has(LINE)));
    let is_own = |block: &Directive| own.iter().any(|one| one.line == block.line);

    // Another site that shares a changed snippet needs the line too, which defines what the changes refer to.
    while let Some(position) = lacking.iter().position(|block| is_own(block) || diff.touches(block)) {
        let block = lacking.remove(position);
        if block.children("handle_errors").iter().any(|errors| errors.words.len() > 1) {
            notes.push(HAS_STATUSES.into());
            return Changes { diff: Vec::new(), notes };
        }
        diff.add_imports(block);
    }
    Changes { diff: diff.text(), notes }
}

/// Describes the problems of a block that the diff does not fix. Once the block has picored's line, the test of the
/// hand-over reports them instead.
fn notes(block: &Directive, plan: &HandOverPlan) -> Vec<String> {
    if block.has(LINE) {
        return Vec::new();
    }
    let peers = Vec::from_iter(plan.peers.iter().map(|peer| peer.addr));
    let possible = [
        (Flaw::RuleForPeer.text(), uses_connection(&with_visitor(block), &peers)),
        (Flaw::ClientCertificates.text(), block.has("client_auth")),
        (HAS_TRUSTED_PROXIES, proxies(block).iter().any(|proxy| proxy.has("trusted_proxies"))),
    ];
    possible.into_iter().filter(|(_, is_there)| *is_there).map(|(text, _)| text.into()).collect()
}

/// The Caddyfile's site blocks. If it has one site without braces, a block is made for that.
fn site_blocks(tree: &Directive) -> Vec<Directive> {
    let mut top = tree.block.iter().skip_while(|one| one.word(0) == "import").cloned().peekable();
    match top.next_if(|first| first.last_line.is_none()) {
        Some(first) => vec![Directive { block: top.collect(), ..first }],
        None => top.filter(|one| one.last_line.is_some()).collect(),
    }
}

/// The blocks that serve the site at port 80 or 443. A name without a block of its own may be served by a wildcard or a
/// variable.
fn serving<'a>(site: &SharedSite, blocks: &'a [Directive]) -> Vec<&'a Directive> {
    let mut found = Vec::new();
    for name in site.all_names() {
        let mut named = with_host(blocks, |host| host.eq_ignore_ascii_case(name));
        if named.iter().all(|block| is_plain(block)) && site.names.contains(name) {
            let parent = name.split_once('.').map(|(_, parent)| parent);
            let mut others = with_host(blocks, |host| parent.is_some() && host.strip_prefix("*.") == parent);
            if others.is_empty() {
                others = with_host(blocks, |host| host.is_empty() || host.contains('{'));
                others.retain(|block| !is_plain(block));
            }
            named.extend(others);
        }
        found.extend(named);
    }
    found
}

/// The blocks that have a matching host at port 80 or 443.
fn with_host(blocks: &[Directive], matches: impl Fn(&str) -> bool) -> Vec<&Directive> {
    blocks.iter().filter(|block| hosts(block).into_iter().any(&matches)).collect()
}

fn addresses(block: &Directive) -> impl Iterator<Item = &str> {
    let words = block.words.iter().flat_map(|word| word.split(','));
    words.map(|word| word.trim_matches('"')).filter(|word| !word.is_empty())
}

/// The hosts of the block's addresses with port 80 or 443. A host is empty if the address matches any.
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

/// Whether the block serves only plain HTTP.
fn is_plain(block: &Directive) -> bool {
    addresses(block).all(|address| address.starts_with("http://") || address.ends_with(":80"))
}

fn only_redirects(block: &Directive) -> bool {
    !block.find("redir").is_empty() && proxies(block).is_empty() && block.find("file_server").is_empty()
}

/// Whether the directive passes the connection's address to the application.
fn names_sender(directive: &Directive) -> bool {
    ["header_up", "request_header", "env"].contains(&directive.word(0))
        && SENDERS.iter().any(|sender| directive.mentions(sender))
}

/// A copy of the directive and its block that passes the visitor's address to the application, instead of the connection's.
fn with_visitor(directive: &Directive) -> Directive {
    let mut words = directive.words.clone();
    if names_sender(directive) {
        for word in &mut words {
            *word = word.replace(SENDERS[0], VISITOR).replace(SENDERS[1], VISITOR);
        }
    }
    Directive { words, block: directive.block.iter().map(with_visitor).collect(), ..Directive::default() }
}

fn in_braces(head: &str, lines: &[String]) -> Vec<String> {
    let inner = lines.iter().map(|line| format!("    {line}"));
    [format!("{head} {{")].into_iter().chain(inner).chain(["}".into()]).collect()
}

impl Diff {
    /// Adds what a proxy lacks to pass on the visitor's address, and to keep no connections to the application.
    fn complete_proxy(&mut self, proxy: &Directive) {
        let mut missing = Vec::new();
        if !sets(proxy, "header_up", "X-Forwarded-For") {
            missing.push(format!("header_up X-Forwarded-For {VISITOR}"));
        }

        let transport = proxy.children("transport").pop();
        if is_fastcgi(proxy) && !sets(proxy, "env", "REMOTE_ADDR") {
            let variable = format!("env REMOTE_ADDR {VISITOR}");
            match transport {
                Some(transport) => self.add_inside(transport, &[variable]),
                None => missing.push(variable),
            }
        }
        // Suppose that a GET on a kept connection crashes the application. Caddy would repeat it, find the port closed, and
        // hand it over to another server. Without kept connections, Caddy does not repeat it.
        if proxy.word(0) == "reverse_proxy" {
            match transport {
                Some(transport) if transport.word(1) == "http" => self.end_keepalive(transport),
                Some(_) => {}
                None => missing.extend(in_braces("transport http", &[KEEPALIVE_OFF.into()])),
            }
        }
        self.add_inside(proxy, &missing);
    }

    /// Makes sure that the transport has `keepalive off`.
    fn end_keepalive(&mut self, transport: &Directive) {
        match transport.children("keepalive").pop() {
            Some(own) if own.word(1) == "off" => {}
            Some(own) => self.replace(own, KEEPALIVE_OFF),
            None => self.add_inside(transport, &[KEEPALIVE_OFF.into()]),
        }
    }

    /// Adds picored's line to a block, in two parts if the block has its own `handle_errors`. There, `route` keeps
    /// picored's part first, and Caddy still sorts the operator's directives inside `handle`.
    fn add_imports(&mut self, block: &Directive) {
        let errors = block.children("handle_errors").into_iter().find(|one| one.last_line.is_some());
        self.add_below(block, &[if errors.is_some() { IMPORT_REQUESTS } else { IMPORT }.into()]);

        let Some(errors) = errors else { return };
        self.add_below(errors, &["route {".into(), format!("    {IMPORT_ERRORS}"), "    handle {".into()]);
        self.set(&errors.last_line, ["+         }", "+     }", "  }"].map(String::from).into());
    }

    /// Adds lines to a directive's block, and gives it braces if it has none.
    fn add_inside(&mut self, directive: &Directive, lines: &[String]) {
        if lines.is_empty() {
            return;
        }
        if directive.last_line.is_some() {
            return self.add_below(directive, lines);
        }
        self.replace(directive, &in_braces(&directive.words.join(" "), lines).join("\n"));
    }

    /// Adds lines right after the directive's own line.
    fn add_below(&mut self, directive: &Directive, lines: &[String]) {
        let brace = if directive.last_line.is_some() { " {" } else { "" };
        let head = format!("  {}{brace}", directive.words.join(" "));
        let added = lines.iter().map(|line| format!("+     {line}"));
        self.set(&directive.line, [head].into_iter().chain(added).collect());
    }

    fn replace(&mut self, directive: &Directive, text: &str) {
        let removed = format!("- {}", directive.words.join(" "));
        let added = text.lines().map(|line| format!("+ {line}"));
        self.set(&directive.line, [removed].into_iter().chain(added).collect());
    }

    fn set(&mut self, line: &Option<FileLine>, text: Vec<String>) {
        if let Some(line) = line {
            self.0.insert(line.clone(), text);
        }
    }

    /// Whether the diff changes a line of this block, or of a snippet that it imports.
    fn touches(&self, block: &Directive) -> bool {
        block.all().iter().filter_map(|one| one.line.as_ref()).any(|line| self.0.contains_key(line))
    }

    fn text(self) -> Vec<String> {
        let mut text = Vec::new();
        for (FileLine { file, number }, lines) in self.0 {
            text.push(format!("{}, line {number}:", file.display()));
            text.extend(lines);
        }
        if !text.is_empty() {
            text.insert(0, "Caddy: add the lines with +, and remove those with -.".into());
        }
        text
    }
}
