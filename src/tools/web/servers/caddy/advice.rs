//! Finds all changes that the operator's Caddyfile needs, and writes them as a diff. picored does not make them itself.
//!
//! A site's block needs picored's line, and each *proxy* in it (a directive that passes requests to the application) must
//! pass on the visitor's address. After a hand-over, the connection comes from another server, the *sender*, so the address
//! must be taken from `{picored_visitor}`, which the line defines. A *snippet* is a named block that several sites can import.

use super::addresses::{is_fastcgi, proxies, sets, uses_connection};
use super::diff::{Diff, in_braces};
use super::sites::{serves_only_http, serving, site_blocks};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::render::relay;
use crate::tools::web::servers::adapter::Changes;
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::LINE;

/// picored's line.
const IMPORT: &str = "import /etc/picored-web/Caddyfile";
/// The first half of picored's line, for a block that has its own `handle_errors`.
const IMPORT_REQUESTS: &str = "import /etc/picored-web/caddy-requests";
/// The second half of picored's line, which goes inside that `handle_errors`.
const IMPORT_ERRORS: &str = "import /etc/picored-web/caddy-errors";
const VISITOR: &str = "{picored_visitor}";
const KEEPALIVE_OFF: &str = "keepalive off";
/// Caddy's placeholders for the connection's address.
const SENDERS: [&str; 2] = ["{remote_host}", "{http.request.remote.host}"];

const HAS_STATUSES: &str = "picored's line does not go with a handle_errors for certain statuses. Before you add it, merge \
    the site's handle_errors into one block without statuses, and run `picored install` again";
const HAS_TRUSTED_PROXIES: &str = "{picored_visitor} ignores a proxy's own trusted_proxies, so the application would see \
    your CDN; move that to the global `servers` option, which needs Caddy 2.7";

/// The changes that the Caddyfile `tree` needs for the sites that the `plan` lists.
pub fn changes(tree: &Directive, plan: &HandOverPlan) -> Changes {
    let blocks = site_blocks(tree);
    // The blocks that serve picored's sites.
    let mut ours = Vec::from_iter(plan.sites.iter().flat_map(|site| serving(site, &blocks)));
    ours.retain(|block| needs_line(block, tree));

    // Make each proxy pass on the visitor's address, and replace the sender's address where the operator passes that
    // on.
    let mut diff = Diff::default();
    for proxy in ours.iter().flat_map(|block| proxies(block)) {
        complete_proxy(&mut diff, proxy);
    }
    for header in ours.iter().flat_map(|block| block.all()).filter(|one| names_sender(one)) {
        diff.replace(header, &with_visitor(header).words.join(" "));
    }

    let mut notes = Vec::from_iter(ours.iter().flat_map(|block| notes(block, plan)));
    let mut without_line = Vec::from_iter(blocks.iter().filter(|block| !block.has(LINE)));
    let is_ours = |block: &Directive| ours.iter().any(|one| one.line == block.line);

    // Add picored's line to our blocks that lack it. Any other block needs it too if it imports a snippet that the diff
    // changes, because the changed snippet uses `{picored_visitor}`, which only the line defines.
    while let Some(position) = without_line.iter().position(|block| is_ours(block) || diff.touches(block)) {
        let block = without_line.remove(position);
        // picored's line cannot be combined with a block such as `handle_errors 404`, so no diff is offered then.
        let handles_statuses = block.children("handle_errors").iter().any(|errors| errors.words.len() > 1);
        if handles_statuses {
            notes.push(HAS_STATUSES.into());
            return Changes { diff: Vec::new(), notes };
        }
        add_imports(&mut diff, block);
    }
    Changes { diff: diff.text(), notes }
}

/// Whether a block that serves one of picored's sites needs picored's line.
fn needs_line(block: &Directive, tree: &Directive) -> bool {
    // A block that only redirects has no application to hand over. It needs the line only for the relay, and not even
    // for that in two cases. A block for plain HTTP redirects a CA's challenge to the HTTPS block, which has the relay.
    // And if the Caddyfile imports the relay's own file, that comes before any redirect.
    let challenges_reach_relay = serves_only_http(block) || tree.has(relay::FOLDER);
    !(only_redirects(block) && challenges_reach_relay)
}

/// Whether the block has a redirect, and serves neither an application nor files.
fn only_redirects(block: &Directive) -> bool {
    !block.find("redir").is_empty() && proxies(block).is_empty() && block.find("file_server").is_empty()
}

/// Describes the problems of a block that the diff does not fix. Once the block has picored's line, the test of the
/// hand-over reports them instead.
fn notes(block: &Directive, plan: &HandOverPlan) -> Vec<String> {
    if block.has(LINE) {
        return Vec::new();
    }
    let peers = Vec::from_iter(plan.peers.iter().map(|peer| peer.addr));
    let mut notes = Vec::new();
    // The block is judged as it will be after the diff.
    if uses_connection(&with_visitor(block), &peers) {
        notes.push(Flaw::RuleForPeer.text().into());
    }
    if block.has("client_auth") {
        notes.push(Flaw::ClientCertificates.text().into());
    }
    if proxies(block).iter().any(|proxy| proxy.has("trusted_proxies")) {
        notes.push(HAS_TRUSTED_PROXIES.into());
    }
    notes
}

/// Adds what a proxy lacks to pass on the visitor's address, and to keep no connections to the application.
fn complete_proxy(diff: &mut Diff, proxy: &Directive) {
    let mut missing = Vec::new();
    if !sets(proxy, "header_up", "X-Forwarded-For") {
        missing.push(format!("header_up X-Forwarded-For {VISITOR}"));
    }

    let transport = proxy.children("transport").pop();
    if is_fastcgi(proxy) && !sets(proxy, "env", "REMOTE_ADDR") {
        let variable = format!("env REMOTE_ADDR {VISITOR}");
        match transport {
            Some(transport) => diff.add_inside(transport, &[variable]),
            None => missing.push(variable),
        }
    }
    // Suppose that a GET on a kept connection crashes the application. Caddy would repeat it, find the port closed, and
    // hand it over to another server. Without kept connections, Caddy does not repeat it.
    if proxy.word(0) == "reverse_proxy" {
        match transport {
            Some(transport) if transport.word(1) == "http" => end_keepalive(diff, transport),
            Some(_) => {}
            None => missing.extend(in_braces("transport http", &[KEEPALIVE_OFF.into()])),
        }
    }
    diff.add_inside(proxy, &missing);
}

/// Makes sure that the transport has `keepalive off`.
fn end_keepalive(diff: &mut Diff, transport: &Directive) {
    match transport.children("keepalive").pop() {
        Some(own) if own.word(1) == "off" => {}
        Some(own) => diff.replace(own, KEEPALIVE_OFF),
        None => diff.add_inside(transport, &[KEEPALIVE_OFF.into()]),
    }
}

/// Adds picored's line to a block.
///
/// If the block has its own `handle_errors`, the line is added in two halves, and the second goes inside that. Its
/// content is wrapped as `route { import …; handle { … } }`. `route` keeps picored's import first, and inside `handle`
/// Caddy still sorts the operator's directives as before.
fn add_imports(diff: &mut Diff, block: &Directive) {
    // `last_line` is the line of a directive's closing brace, if it has braces.
    let errors = block.children("handle_errors").into_iter().find(|one| one.last_line.is_some());
    diff.add_below(block, &[if errors.is_some() { IMPORT_REQUESTS } else { IMPORT }.into()]);

    let Some(errors) = errors else { return };
    diff.add_below(errors, &["route {".into(), format!("    {IMPORT_ERRORS}"), "    handle {".into()]);
    diff.set_hunk(&errors.last_line, ["+         }", "+     }", "  }"].map(String::from).into());
}

/// Whether the directive puts the connection's address into a header or a variable for the application.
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
