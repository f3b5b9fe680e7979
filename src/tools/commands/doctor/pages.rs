//! Finds what a passing check hides: a page cache, an old release that still runs, and private files that are served.

use super::report::{Report, Test};
use crate::check;
use crate::config::Config;
use crate::tools::hand_over::WebServers;
use crate::tools::visit::cache;
use crate::tools::visit::release::{Folder, Running, STALE_ADVICE};
use crate::tools::visit::site::health_pages;

pub fn all(report: &mut Report, config: &Config, passed: &[&check::Config]) {
    let web_servers = WebServers::read();
    for app in passed {
        report.begin(Test::Page, &app.name);

        if let Some(evidence) = cache_before_every_page(app, &web_servers) {
            report.note(&format!(
                "{evidence}, so a failed application would go unnoticed. Check a health page that sends \
                 \"Cache-Control: no-store\", or exempt it from the cache; see checks.md"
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

/// One check that reaches the application is enough.
fn cache_before_every_page(app: &check::Config, web_servers: &WebServers) -> Option<String> {
    let mut evidence = None;
    for request in health_pages(app) {
        let directive = web_servers.page_cache(&request.host).filter(|_| app.names.is_asked_by(request));
        evidence = Some(cache::evidence(request, directive)?);
    }
    evidence
}
