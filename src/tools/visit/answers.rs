//! Compares what the sites answer before and after a reload of the web server.

use core::time::Duration;

use super::browser::TIMEOUT;
use super::home_page::{Grade, HomePage};
use super::site::Website;
use crate::check::attempt::HttpTarget;
use crate::config::Config;
use crate::tools::host::page::Page;
use crate::tools::web::HandOverPlan;

/// The time to wait after reloading a web server. Some finish the reload only after the command has returned.
pub const RELOAD_TIME: Duration = Duration::from_secs(1);

/// What visitors get from this server before a reload, for the comparison after it.
pub struct SiteAnswers<'a> {
    /// Each site with its home page.
    pages: Vec<(Website<'a>, HomePage)>,
    /// A plain HTTP request to port 80 for each name, with its status, which is usually a redirect. `None` if no answer
    /// came.
    plain: Vec<(HttpTarget, Option<u16>)>,
}

impl<'a> SiteAnswers<'a> {
    /// Visits the sites now.
    pub fn of(config: Option<&'a Config>, plan: Option<&HandOverPlan>) -> Self {
        let mut pages = Vec::new();
        if let Some(config) = config {
            for site in config.agent.apps.iter().filter_map(|app| Website::of(config, app)) {
                let page = HomePage::visit(&site);
                pages.push((site, page));
            }
        }

        let mut plain = Vec::new();
        for site in plan.iter().flat_map(|plan| &plan.sites) {
            for name in &site.names {
                // `is_published` lets the request go to localhost if this server is behind NAT.
                let request =
                    HttpTarget { is_published: true, ..HttpTarget::new((site.addr, 80).into(), name, "/") };
                let status = status_of(&request);
                plain.push((request, status));
            }
        }
        Self { pages, plain }
    }

    /// Fetches the pages again once the reload has taken effect. Fails if one now answers differently.
    pub fn compare(&self) -> Result<(), String> {
        std::thread::sleep(RELOAD_TIME);
        // A page that gave an error before cannot get worse. Any other must have lost nothing, and still look like the same
        // site.
        for (site, before) in self.pages.iter().filter(|(_, page)| page.grade != Grade::Error) {
            let after = HomePage::visit(site);
            if let Some(loss) =
                after.loss_since(before, &site.app.name).or(after.mismatch(before, &site.app.name))
            {
                return Err(loss.text);
            }
        }
        match self.plain.iter().find(|(request, before)| before.is_some() && status_of(request) != *before) {
            Some((request, _)) => Err(format!("http://{} has answered with another status", request.host)),
            None => Ok(()),
        }
    }
}

fn status_of(request: &HttpTarget) -> Option<u16> {
    Page::fetch(request, TIMEOUT).ok().map(|page| page.status)
}
