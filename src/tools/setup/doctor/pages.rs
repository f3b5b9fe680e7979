//! Finds what a passing check hides: a page cache, a page that is cut short, an old release that still runs, and private
//! files that are served.

use super::report::{Report, Test};
use crate::check;
use crate::check::attempt::Body;
use crate::config::Config;
use crate::limits::HTTP_BODY_MAX;
use crate::tools::host::page::Page;
use crate::tools::visit::cache;
use crate::tools::visit::release::{Folder, Running, STALE_ADVICE};
use crate::tools::visit::site::{TIMEOUT, health_pages};
use crate::tools::web::servers::WebServers;

pub fn all(report: &mut Report, config: &Config, passed: &[&check::Config]) {
    let web_servers = WebServers::find(None);
    for app in passed {
        report.begin(Test::Page, &app.name);

        if let Some(evidence) = cache_before_every_page(app, &web_servers) {
            report.note(&format!(
                "{evidence}, so a failed application would go unnoticed. Check a health page that sends \
                 \"Cache-Control: no-store\", or exempt it from the cache; see checks.md"
            ));
        }

        if let Some(proposal) = text_to_require(app) {
            let text = match proposal {
                Some(end) => &format!("\"{end}\" to the check"),
                None => "\"TEXT\" to the check, with a late part of the page that never changes",
            };
            report.note(&format!(
                "no check looks at the page's text, so an error with status 200 would go unnoticed, such as a fatal error \
                 of PHP. Add \"body_contains\": {text}"
            ));
        }

        let Some(folder) = Folder::of(app) else { continue };
        if let Err(exposure) = folder.test_private_files(config) {
            report.note(&exposure);
        }
        if let Running::Other(id) = folder.running(app) {
            report.note(&format!("the application still runs release {id}. {STALE_ADVICE}"));
        }
    }
}

/// Proposes a text that only a whole page has. `None` if a check has one already, or if none asks for a page.
/// The proposal itself is `None` for a page that is not HTML, or that could outgrow the limit of a check.
pub fn text_to_require(app: &check::Config) -> Option<Option<&'static str>> {
    if health_pages(app).any(|request| request.body != Body::Any) {
        return None;
    }

    let page = Page::fetch_whole(health_pages(app).next()?, TIMEOUT).ok()?;
    if page.body.trim_ascii().is_empty() {
        return None;
    }

    let has_room_to_grow = page.body.len() < HTTP_BODY_MAX / 4;
    let text = String::from_utf8_lossy(&page.body);
    Some(["</html>", "</HTML>"].into_iter().find(|end| has_room_to_grow && text.contains(end)))
}

/// One check that reaches the application is enough.
fn cache_before_every_page(app: &check::Config, web_servers: &WebServers) -> Option<String> {
    let mut evidence = None;
    for request in health_pages(app) {
        let directive = web_servers.page_cache(&request.host).filter(|_| app.names.is_asked_by(request));
        evidence = Some(cache::evidence(request, directive)?);
    }
    evidence
}
