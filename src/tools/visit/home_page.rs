//! Grades a site's home page, so that two visits can be compared. A site need not have a home page, so only a
//! grade that has got worse is a fault.
//!
//! For example, a page that answers 404 both before and after a release is fine, but one that goes from 200 to 404 is not.
//! Such a change is a *loss*. Within one grade, a new fatal error, a page that is cut short, or more missing *assets*
//! (style sheets and scripts) are losses too.

use serde::{Deserialize, Serialize};

use super::assets::{Assets, is_local};
use super::browser::{Browser, Caches};
use super::cache;
use super::outline::Outline;
use super::site::Website;
use crate::limits::HTTP_BODY_MAX;
use crate::text::shortened;
use crate::tools::host::page::Page;

/// The kind of answer that the home page has given. The worst comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Grade {
    /// A 5xx, or no complete answer.
    #[default]
    Error,
    /// A 4xx.
    Refusal,
    /// A 200 with an empty body, as after a fatal error that the application hides.
    Blank,
    /// A page with content, or a redirect to another site.
    Page,
}

/// What one visit to the home page has found.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HomePage {
    pub grade: Grade,
    /// The answer in words, such as `http 500`.
    pub text: String,
    /// Set if a header says that the page came from a cache.
    pub is_cached: bool,
    /// The HTTP status. `None` if there was no complete answer.
    status: Option<u16>,
    /// Whether this visit let caches answer. A later visit does the same, so that the two can be compared.
    #[serde(skip)]
    caches: Caches,
    /// Whether the page has `</html>`. `None` for a redirect, and for a page that is too long to tell.
    has_end: Option<bool>,
    /// Set if the page shows one of PHP's [`FATAL_ERRORS`].
    has_fatal_error: bool,
    /// The page's title and words, which tell whether two pages are of the same site.
    outline: Outline,
    /// The URLs of the site's own style sheets and scripts that do not load. They may change with each release.
    missing: Vec<String>,
    /// The number of style sheets and scripts for which there was no time or no answer.
    untested: usize,
}

/// How a page has got worse.
pub struct Loss {
    /// The loss in words, for the operator.
    pub text: String,
    /// Set if the operator may have wanted this change, as with a page that now needs a login.
    pub may_be_intended: bool,
}

impl HomePage {
    /// Visits the home page. It bypasses the caches, unless the site refuses a query that it does not know.
    pub fn visit(site: &Website<'_>) -> Self {
        let fresh = Self::load(site, Caches::Bypass);
        if fresh.grade == Grade::Refusal { Self::load(site, Caches::Allow) } else { fresh }
    }

    /// Visits the page again in the same way, and says how it has got worse, if it has.
    pub fn worsened(&self, site: &Website<'_>) -> Option<Loss> {
        if self.grade == Grade::Error {
            return None;
        }
        Self::load(site, self.caches).loss_since(self, &site.app.name)
    }

    /// Says how this page is worse than the one `before`, if it is.
    pub fn loss_since(&self, before: &Self, app: &str) -> Option<Loss> {
        // A 429 is no loss. It comes from a rate limit for each client, which hits our requests while visitors get
        // their pages. A better grade is no loss either.
        if self.status == Some(429) || self.grade > before.grade {
            return None;
        }

        if self.grade < before.grade {
            let text = format!("{} at the home page of {app}, instead of {}", self.text, before.text);
            return Some(Loss { text, may_be_intended: self.grade != Grade::Error });
        }
        if self.has_fatal_error && !before.has_fatal_error {
            let text = format!("the home page of {app} shows a fatal error of PHP");
            return Some(Loss { text, may_be_intended: false });
        }
        if self.has_end == Some(false) && before.has_end == Some(true) {
            let text = format!("the home page of {app} ends before its </html>");
            return Some(Loss { text, may_be_intended: true });
        }
        // Only the numbers are compared, because the names change. An asset that was not tested before may have been
        // missing then too.
        if self.missing.len() > before.missing.len() + before.untested {
            let names = self.missing.join(", ");
            let text = format!("the home page of {app} cannot load {}", shortened(&names, NAMES_WIDTH_MAX));
            return Some(Loss { text, may_be_intended: true });
        }
        None
    }

    /// Says why a server with this home page must not get the site's visitors, if there is a reason. `live` is the home
    /// page of a server that has them now. The reason is a worse grade, or a page that plainly belongs to another site.
    pub fn mismatch(&self, live: &Self, app: &str) -> Option<Loss> {
        if self.grade != Grade::Page || live.grade != Grade::Page {
            // Without two real pages, there is no content to compare, so only a worse grade counts.
            return self.loss_since(live, app).filter(|_| self.grade < live.grade);
        }

        let text = format!(
            "{} at the home page of {app}, instead of {}",
            self.outline.describe(),
            live.outline.describe()
        );
        self.outline.is_unlike(&live.outline).then_some(Loss { text, may_be_intended: true })
    }

    /// Requests the home page and grades it. If its status is 200, this also examines its HTML and requests its assets.
    fn load(site: &Website<'_>, caches: Caches) -> Self {
        let mut browser = site.browser(caches);
        let page = match browser.open("/") {
            Ok(page) => page,
            Err(text) => return Self { text, caches, ..Self::default() },
        };

        let grade = match page.status {
            500.. => Grade::Error,
            400.. => Grade::Refusal,
            200 if page.body.trim_ascii().is_empty() => Grade::Blank,
            _ => Grade::Page,
        };
        let text =
            if grade == Grade::Blank { "an empty page".into() } else { format!("http {}", page.status) };
        let is_cached = cache::hit(&page).is_some();

        let mut home = Self { grade, text, is_cached, status: Some(page.status), caches, ..Self::default() };
        if page.status == 200 {
            let html = String::from_utf8_lossy(&page.body);
            home.has_end =
                (page.body.len() < HTTP_BODY_MAX).then(|| html.to_ascii_lowercase().contains("</html>"));
            home.has_fatal_error = FATAL_ERRORS.iter().any(|text| html.contains(text));
            home.outline = Outline::of(&html);
            home.load_assets(&browser, Assets::of(&html));
        }
        home
    }

    /// Requests the page's assets that belong to the site itself, and records those that are missing or untested.
    fn load_assets(&mut self, browser: &Browser<'_>, assets: Assets) {
        // `at` resolves a URL, and returns `None` if it leads to another site.
        let Some(base) = browser.at(&assets.base.unwrap_or_default()) else { return };
        // An asset at `localhost` is missing for every visitor, unless the site itself is requested by that name.
        for url in &assets.urls {
            if is_local(url) && base.at(url).is_none() {
                self.missing.push(url.clone());
            }
        }

        let own = assets.urls.into_iter().filter_map(|url| Some((base.at(&url)?, url)));
        for (mut asset, url) in own.take(ASSETS_MAX) {
            if !asset.has_time() {
                self.untested += 1;
                continue;
            }
            match asset.load("*/*") {
                // 429 and 503 may come from a rate limit, such as nginx's `limit_req`, and then say nothing about the
                // asset.
                Err(_) | Ok(Page { status: 429 | 503, .. }) => self.untested += 1,
                Ok(answer) if is_missing(&answer) => self.missing.push(url),
                Ok(_) => {}
            }
        }
    }
}

/// Whether the answer for a style sheet or script means that it is missing. Besides an error status, an HTML page means
/// that too: many applications answer every unknown path with one of their pages.
fn is_missing(answer: &Page) -> bool {
    let is_page = answer.header("content-type").is_some_and(|kind| kind.starts_with("text/html"))
        && answer.body.trim_ascii().starts_with(b"<");
    answer.status >= 400 || (answer.status == 200 && is_page)
}

/// The most assets that are requested for one page.
const ASSETS_MAX: usize = 40;
/// The width to which a message's list of missing assets is shortened.
const NAMES_WIDTH_MAX: usize = 120;
/// The beginnings of PHP's fatal errors, as `php_error_cb` prints them with `display_errors`.
const FATAL_ERRORS: [&str; 2] = ["<b>Fatal error</b>:  ", "<b>Parse error</b>:  "];
