//! Finds the flaws of a `server` block that would harm the hand-over, and that no test request can show.
//!
//! picored's line hands a request over by an `error_page` for status 502, which nginx produces when the application is
//! down. nginx uses the first page for a status, and a block inherits error pages only if it has none of its own. So
//! several flaws are about the operator's error pages hiding picored's, or the reverse.

use core::time::Duration;

use super::error_pages::{page_for, statuses};
use super::settings::{PROTOCOLS, unset_timeouts};
use super::values::{in_effect, is_on, time};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::servers::adapter::present_flaws;
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::{LINE, NAMED_LOCATION};

/// The longest acceptable timeout for connecting to the application. Visitors give up after about twice as long.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// The flaws of one `server` block. Each row of the table has a flaw, and the condition under which the block has it.
/// [`Flaw`] says what each one means.
pub fn of(http: &Directive, server: &Directive) -> Vec<Flaw> {
    let is_on = |name| is_on(http, server, name);
    let is_unbuffered = |one: &Directive| one.word(0).ends_with("_request_buffering") && one.word(1) == "off";
    let above_line = || server.block.iter().take_while(|one| !one.mentions(LINE));

    present_flaws([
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
    ])
}

/// The flaws that the block would have with picored's line at its top.
pub fn with_line(http: &Directive, server: &Directive) -> impl Iterator<Item = Flaw> {
    of(http, server).into_iter().filter(|flaw| ![Flaw::NotFirst, Flaw::PageFirst].contains(flaw))
}

/// Whether a location waits long for a connection to its application.
pub fn connects_slowly(http: &Directive, server: &Directive) -> bool {
    // The protocols for which the operator has no timeout, so that picored's file sets a short one.
    let shortened = unset_timeouts(http);
    for protocol in PROTOCOLS {
        let (pass, timeout) = (format!("{protocol}_pass"), format!("{protocol}_connect_timeout"));
        for location in server.find("location") {
            if location.children(&pass).is_empty() {
                continue;
            }
            // The location's own timeout comes first, and then that of `server` or `http`.
            let is_slow =
                match [location.children(&timeout), in_effect(http, server, &timeout)].concat().first() {
                    Some(setting) => time(setting.word(1)).is_some_and(|time| time > CONNECT_TIME_MAX),
                    // nginx's default is long, so this is slow unless picored's file sets a timeout.
                    None => !shortened.iter().any(|one| one == protocol),
                };
            if is_slow {
                return true;
            }
        }
    }
    false
}

/// Whether the block inherits error pages from `http`. It would lose them with picored's line, which gives the block an
/// `error_page` of its own. A page for 502 alone does not count, because picored's file repeats that one.
pub fn inherits_error_pages(http: &Directive, server: &Directive) -> bool {
    server.children("error_page").is_empty()
        && http.children("error_page").iter().any(|page| statuses(page) != ["502"])
}

/// Whether a location with an application has error pages of its own, and so does not inherit picored's page for 502.
/// That does no harm if the location's own page for 502 leads to picored's [`NAMED_LOCATION`].
fn hides_our_page(location: &Directive) -> bool {
    let pages = location.children("error_page");
    let for_502 = pages.iter().find(|page| statuses(page).contains(&"502".into()));
    let has_application = location.all().iter().any(|one| one.word(0).ends_with("_pass"));
    has_application && !pages.is_empty() && !for_502.is_some_and(|page| page.mentions(NAMED_LOCATION))
}

/// Whether an `error_page` sends requests to the application, as `error_page 404 = /index.php` does.
fn is_front_controller(page: &Directive) -> bool {
    let statuses = statuses(page);
    statuses.iter().any(|status| status.starts_with('4')) && page.word(1 + statuses.len()) == "="
}

/// Whether a rule uses the connection's address, `$realip_remote_addr`. After a hand-over, that is the sending server's
/// and not the visitor's. A variable that a `map` or `geo` table derives from that address counts too.
fn uses_connection(http: &Directive, server: &Directive) -> bool {
    let mut tables = [http.children("map"), http.children("geo")].concat();
    let mut variables = vec!["realip_remote_addr"];
    // If a table uses one of the variables, the variable that it sets joins the list. That variable is the table's last
    // word.
    while let Some(position) = tables.iter().position(|table| uses(table, &variables)) {
        let table = tables.remove(position);
        variables.push(table.word(table.words.len() - 1).trim_start_matches('$'));
    }

    // The block also inherits the simple directives of `http`.
    let inherited = http.block.iter().filter(|one| one.block.is_empty());
    inherited.chain([server]).any(|one| uses(one, &variables))
}

/// Whether the block refers to one of the variables, other than for a log.
fn uses(block: &Directive, variables: &[&str]) -> bool {
    let mut directives = block.all();
    directives.retain(|one| !["log_format", "access_log"].contains(&one.word(0)));

    let mut references =
        directives.iter().flat_map(|one| &one.words).flat_map(|word| word.split('$').skip(1));
    references.any(|text| variables.contains(&leading_name(text.trim_start_matches('{'))))
}

/// The variable name at the start of the text.
fn leading_name(text: &str) -> &str {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next().unwrap_or_default()
}
