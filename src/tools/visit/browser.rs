//! Loads a site's pages as a visitor's browser would: with cookies, and following redirects.
//!
//! `site.rs` makes a browser for each visit. It normally bypasses the site's caches, so that the answer comes from the
//! application that runs now.

use core::time::Duration;
use std::collections::BTreeMap;
use std::time::Instant;

use super::links::redirected;
use crate::check::attempt::HttpTarget;
use crate::driver::os::clock;
use crate::tools::host::page::Page;

/// The time for a page, its redirects and its assets together.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS_MAX: usize = 8;

/// Whether a cache may answer a visit.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Caches {
    /// Each request is changed so that no cache answers it. See [`past_caches`].
    #[default]
    Bypass,
    /// The requests are sent as they are.
    Allow,
}

/// One visit. It keeps cookies, and follows the redirects that stay on the site. All its requests go to the same IP
/// address.
#[derive(Clone)]
pub struct Browser<'a> {
    /// The site's host names. A link to another host is not followed.
    names: &'a [Box<str>],
    /// The current URL, which relative URLs start from.
    place: HttpTarget,
    caches: Caches,
    /// The value of each cookie that the site has set, by its name.
    cookies: BTreeMap<String, String>,
    /// When the visit's [`TIMEOUT`] ends.
    until: Instant,
}

impl<'a> Browser<'a> {
    /// Begins a visit at `place`, on the site with these host `names`.
    pub fn new(names: &'a [Box<str>], place: HttpTarget, caches: Caches) -> Self {
        Self { names, place, caches, cookies: BTreeMap::new(), until: Instant::now() + TIMEOUT }
    }

    /// A browser that is about to load `url`, or `None` if that belongs to another site.
    pub fn at(&self, url: &str) -> Option<Self> {
        Some(Self { place: redirected(&self.place, url, self.names)?, ..self.clone() })
    }

    /// Whether the visit has time left for another request.
    pub fn has_time(&self) -> bool {
        Instant::now() < self.until
    }

    /// Loads the HTML page at this path of the site.
    pub fn open(&mut self, path: &str) -> Result<Page, String> {
        self.place.path = path.into();
        self.load("text/html,*/*;q=0.8")
    }

    /// Loads the current URL and follows its redirects. `accept` is the value of the `Accept` header.
    pub fn load(&mut self, accept: &str) -> Result<Page, String> {
        for _ in 0..=REDIRECTS_MAX {
            let secs_left = self.until.saturating_duration_since(Instant::now()).as_secs() + 1;
            let page = Page::fetch_whole(&self.request(accept), Duration::from_secs(secs_left))?;
            let known_cookies = self.cookies.len();
            self.keep_cookies(&page);

            let location = page.header("location").filter(|_| page.status / 100 == 3);
            match location.and_then(|location| redirected(&self.place, location, self.names)) {
                // A redirect to the same page, without a new cookie, means that the site removes the query with which we
                // bypass its caches. Ask without it.
                Some(next) if next == self.place && self.cookies.len() == known_cookies => {
                    self.caches = Caches::Allow
                }
                Some(next) => self.place = next,
                None => return Ok(page),
            }
        }
        Err("endless redirects".into())
    }

    /// The request for the current URL, with the `Accept` header and the visit's cookies.
    fn request(&self, accept: &str) -> HttpTarget {
        let mut request =
            if self.caches == Caches::Bypass { past_caches(&self.place) } else { self.place.clone() };
        let mut cookies = Vec::from_iter(self.cookies.iter().map(|(name, value)| format!("{name}={value}")));
        let mut headers = format!("Accept: {accept}\r\n");

        // The request may bring headers of its own. Its cookies join the visit's, because all cookies must go into one
        // line (RFC 6265, 5.4). Its `Accept` is replaced.
        for (name, value) in request.extras.headers.lines().filter_map(|line| line.split_once(':')) {
            match &*name.to_ascii_lowercase() {
                "cookie" => cookies.push(value.trim().into()),
                "accept" => {}
                _ => headers += &format!("{name}:{value}\r\n"),
            }
        }
        if !cookies.is_empty() {
            headers += &format!("Cookie: {}\r\n", cookies.join("; "));
        }
        request.extras.headers = headers.into();
        request
    }

    /// Stores the cookies that the page sets. Their attributes, such as an expiry, are ignored.
    fn keep_cookies(&mut self, page: &Page) {
        for (_, line) in page.headers.iter().filter(|(name, _)| name == "set-cookie") {
            if let Some((name, value)) =
                line.split([';', '\r', '\n']).next().and_then(|pair| pair.split_once('='))
            {
                self.cookies.insert(name.trim().into(), value.trim().into());
            }
        }
    }
}

/// The same request in a form that bypasses caches. It gets a unique query, under which no cache has stored a page. For
/// the caches that ignore queries, it also gets `no-cache` and a cookie, which usually make them pass a request on.
pub fn past_caches(request: &HttpTarget) -> HttpTarget {
    let mut request = request.clone();
    let unique_pair = format!("nocache=picored{}", clock::unix_now().as_micros());
    let separator = if request.path.contains('?') { '&' } else { '?' };

    request.path = format!("{}{separator}{unique_pair}", request.path).into();
    request.extras.headers = format!(
        "{}Cache-Control: no-cache\r\nPragma: no-cache\r\nCookie: {unique_pair}\r\n",
        request.extras.headers
    )
    .into();
    request
}
