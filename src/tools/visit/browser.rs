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
    #[default]
    Bypass,
    Allow,
}

/// One visit. It keeps cookies, and follows the redirects that stay on the site, always at the same address.
#[derive(Clone)]
pub struct Browser<'a> {
    names: &'a [Box<str>],
    /// The current URL, which relative URLs start from.
    place: HttpTarget,
    caches: Caches,
    cookies: BTreeMap<String, String>,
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

    pub fn has_time(&self) -> bool {
        Instant::now() < self.until
    }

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

    fn request(&self, accept: &str) -> HttpTarget {
        let mut request =
            if self.caches == Caches::Bypass { past_caches(&self.place) } else { self.place.clone() };
        let mut cookies = Vec::from_iter(self.cookies.iter().map(|(name, value)| format!("{name}={value}")));
        let mut headers = format!("Accept: {accept}\r\n");

        // RFC 6265, 5.4: all cookies go into one line.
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

/// The same request in a form that bypasses caches. A new query is a new key for most of them. Others step aside for
/// `no-cache`, or for a request with a cookie.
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
