//! Finds the faults that a passing check can hide:
//!
//! - A cache answers the check, so the application could fail unnoticed.
//! - No check looks at the page's text, so an error page with status 200 would pass.
//! - The application still runs an old release.
//! - Visitors can download private files.

use super::report::{DoctorReport, Test};
use crate::check;
use crate::check::attempt::Body;
use crate::config::Config;
use crate::limits::HTTP_BODY_MAX;
use crate::tools::host::page::Page;
use crate::tools::visit::{
    PublishedFolder, RunningRelease, STALE_ADVICE, TIMEOUT, cache_evidence, health_pages,
};
use crate::tools::web::WebServers;

/// Prints a note for each such fault of the apps in `passed`, whose checks have passed.
pub fn all(report: &mut DoctorReport, config: &Config, passed: &[&check::Config]) {
    let web_servers = WebServers::find(None);
    for app in passed {
        report.begin(Test::Page, &app.name);

        if let Some(evidence) = cache_before_every_page(app, &web_servers) {
            report.note(&format!(
                "{evidence}, so a failed application would go unnoticed. Check a health page that sends \
                 \"Cache-Control: no-store\", or exempt it from the cache; see checks.md"
            ));
        }

        if let Some(required) = text_to_require(app) {
            let text = match required {
                RequiredText::ClosingTag(tag) => &format!("\"{tag}\" to the check"),
                RequiredText::OperatorsChoice => {
                    "\"TEXT\" to the check, with a late part of the page that never changes"
                }
            };
            report.note(&format!(
                "no check looks at the page's text, so an error with status 200 would go unnoticed, such as a fatal error \
                 of PHP. Add \"body_contains\": {text}"
            ));
        }

        // The last two tests are only for an app that is released with `deploy --publish`.
        let Some(folder) = PublishedFolder::of(app) else { continue };
        if let Err(exposure) = folder.test_private_files(config) {
            report.note(&exposure);
        }
        if let RunningRelease::Other(id) = folder.running(app) {
            report.note(&format!("the application still runs release {id}. {STALE_ADVICE}"));
        }
    }
}

/// The text that a check should look for with `body_contains`.
pub enum RequiredText {
    /// The tag that ends the page, such as `</html>`.
    ClosingTag(&'static str),
    /// The operator must choose a text, because the page is not HTML or could outgrow what a check reads.
    OperatorsChoice,
}

/// Proposes a text for `body_contains` that only a complete page has. `None` if a check looks for a text already, or if
/// there is no page to look at.
pub fn text_to_require(app: &check::Config) -> Option<RequiredText> {
    if health_pages(app).any(|request| request.body != Body::Any) {
        return None;
    }

    let page = Page::fetch_whole(health_pages(app).next()?, TIMEOUT).ok()?;
    if page.body.trim_ascii().is_empty() {
        return None;
    }

    // A check reads at most `HTTP_BODY_MAX` bytes, so it would miss the closing tag of a page that has grown beyond
    // that.
    let has_room_to_grow = page.body.len() < HTTP_BODY_MAX / 4;
    let text = String::from_utf8_lossy(&page.body);
    match ["</html>", "</HTML>"].into_iter().find(|tag| text.contains(tag)) {
        Some(tag) if has_room_to_grow => Some(RequiredText::ClosingTag(tag)),
        _ => Some(RequiredText::OperatorsChoice),
    }
}

/// If a cache answers every HTTP check of the app, returns the evidence for that as a text. `None` if even one check
/// reaches the application.
fn cache_before_every_page(app: &check::Config, web_servers: &WebServers) -> Option<String> {
    let mut evidence = None;
    for request in health_pages(app) {
        // The web server's setting that caches this site's pages, if it has one. It counts only if the check asks for
        // one of the site's own names.
        let directive = web_servers.page_cache(&request.host).filter(|_| app.names.is_asked_by(request));
        evidence = Some(cache_evidence(request, directive)?);
    }
    evidence
}
