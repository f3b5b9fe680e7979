//! What a `server` block means for the hand-over, where no request can show it.

use core::time::Duration;

use super::settings::{PROTOCOLS, in_effect, is_on, page_for, statuses, time, unset_timeouts};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::{LINE, NAMED_LOCATION};

/// Visitors give up after about twice as long.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

pub fn of(http: &Directive, server: &Directive) -> [(Flaw, bool); 9] {
    let is_on = |name| is_on(http, server, name);
    let is_unbuffered = |one: &Directive| one.word(0).ends_with("_request_buffering") && one.word(1) == "off";
    let above_line = || server.block.iter().take_while(|one| !one.mentions(LINE));

    [
        (Flaw::NotFirst, above_line().any(|one| one.word(0) == "rewrite")),
        (Flaw::PageFirst, above_line().any(|one| page_for(one, "502").is_some())),
        (Flaw::LocationPages, server.find("location").into_iter().any(hides_our_page)),
        (Flaw::HiddenPages, inherits_error_pages(http, server)),
        (
            Flaw::FrontController,
            server.find("error_page").into_iter().any(is_front_controller) && !is_on("recursive_error_pages"),
        ),
        (Flaw::FileCache, is_on("open_file_cache")),
        (Flaw::UnbufferedBody, server.all().into_iter().chain(&http.block).any(is_unbuffered)),
        (Flaw::ClientCertificates, is_on("ssl_verify_client")),
        (Flaw::RuleForPeer, uses_connection(http, server)),
    ]
}

/// Those that the block would have with the line at its top.
pub fn with_line(http: &Directive, server: &Directive) -> impl Iterator<Item = Flaw> {
    let found = of(http, server).into_iter().filter_map(|(flaw, is_there)| is_there.then_some(flaw));
    found.filter(|flaw| ![Flaw::NotFirst, Flaw::PageFirst].contains(flaw))
}

/// Whether a location waits long for a connection to its application.
pub fn connects_slowly(http: &Directive, server: &Directive) -> bool {
    let shortened = unset_timeouts(http);
    let is_slow = |location: &Directive, protocol: &str| {
        let name = format!("{protocol}_connect_timeout");
        match [location.children(&name), in_effect(http, server, &name)].concat().first() {
            Some(own) => time(own.word(1)).is_some_and(|timeout| timeout > CONNECT_TIME_MAX),
            None => !shortened.iter().any(|one| one == protocol),
        }
    };

    PROTOCOLS.into_iter().any(|protocol| {
        let passes = |location: &&Directive| !location.children(&format!("{protocol}_pass")).is_empty();
        server.find("location").into_iter().filter(passes).any(|location| is_slow(location, protocol))
    })
}

/// The line has an `error_page`, so the block would no longer inherit any.
pub fn inherits_error_pages(http: &Directive, server: &Directive) -> bool {
    server.children("error_page").is_empty()
        && http.children("error_page").iter().any(|page| statuses(page) != ["502"])
}

fn hides_our_page(location: &Directive) -> bool {
    let pages = location.children("error_page");
    let for_502 = pages.iter().find(|page| statuses(page).contains(&"502".into()));
    let has_application = location.all().iter().any(|one| one.word(0).ends_with("_pass"));
    has_application && !pages.is_empty() && !for_502.is_some_and(|page| page.mentions(NAMED_LOCATION))
}

fn is_front_controller(page: &Directive) -> bool {
    let statuses = statuses(page);
    statuses.iter().any(|status| status.starts_with('4')) && page.word(1 + statuses.len()) == "="
}

/// After a hand-over, the connection comes from a server. This follows its address
/// through the variables of `map` and `geo`, which all sites share. A log may have it.
fn uses_connection(http: &Directive, server: &Directive) -> bool {
    let mut tables = [http.children("map"), http.children("geo")].concat();
    let mut variables = vec!["realip_remote_addr"];
    while let Some(position) = tables.iter().position(|table| uses(table, &variables)) {
        let table = tables.remove(position);
        variables.push(table.word(table.words.len() - 1).trim_start_matches('$'));
    }

    let inherited = http.block.iter().filter(|one| one.block.is_empty());
    inherited.chain([server]).any(|one| uses(one, &variables))
}

fn uses(block: &Directive, variables: &[&str]) -> bool {
    let mut directives = block.all();
    directives.retain(|one| !["log_format", "access_log"].contains(&one.word(0)));

    let mut references =
        directives.iter().flat_map(|one| &one.words).flat_map(|word| word.split('$').skip(1));
    references.any(|text| variables.contains(&leading_name(text.trim_start_matches('{'))))
}

fn leading_name(text: &str) -> &str {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next().unwrap_or_default()
}
