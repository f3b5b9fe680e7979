//! Finds the operator's own error pages in nginx's configuration.
//!
//! picored's file has an `error_page` that leads to the hand-over, and so hides an operator's page such as `error_page
//! 502 503 /down.html`. picored's file must therefore repeat the operator's page, to show it when no other server
//! answers either.

use std::collections::{BTreeMap, BTreeSet};

use super::values::in_effect;
use crate::tools::web::servers::directives::Directive;
use crate::tools::web::servers::traces::NAMED_LOCATION;

/// The sites that use each error page. A key is the page's target, such as `/down.html`. Its value has the first
/// `server_name` of each `server` block that uses the page.
pub type ErrorPages = BTreeMap<String, BTreeSet<String>>;

/// The error pages of all `server` blocks for this status.
pub fn of_sites(http: &Directive, status: &str) -> ErrorPages {
    let mut pages = ErrorPages::new();
    for server in http.children("server") {
        let name = server.children("server_name").first().map_or("", |names| names.word(1));
        if let Some(page) =
            in_effect(http, server, "error_page").into_iter().find_map(|page| page_for(page, status))
        {
            pages.entry(page).or_default().insert(name.trim_start_matches('.').to_lowercase());
        }
    }
    pages
}

/// The target of an `error_page`, which is all that follows its statuses. It is `None` unless the directive is an
/// `error_page` for this status. It is also `None` if the page leads to picored's own location, [`NAMED_LOCATION`].
pub fn page_for(page: &Directive, status: &str) -> Option<String> {
    let is_meant = page.word(0) == "error_page"
        && statuses(page).contains(&status.into())
        && !page.mentions(NAMED_LOCATION);
    is_meant.then(|| page.words[1 + statuses(page).len()..].join(" "))
}

/// The statuses that an `error_page` lists.
pub fn statuses(page: &Directive) -> &[String] {
    let count = page.words[1..].iter().take_while(|word| word.parse::<u16>().is_ok()).count();
    &page.words[1..=count]
}
