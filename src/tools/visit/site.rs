//! Where a site's visitors arrive on this server, and how a browser gets from there to a page.

use core::net::{Ipv4Addr, Ipv6Addr};
use core::time::Duration;
use std::collections::BTreeMap;
use std::time::Instant;

use crate::agent::AppConfig;
use crate::check::attempt::{HttpTarget, Target, Tls};
use crate::check::{self, redirect};
use crate::config::{Config, Server};
use crate::driver::os::clock;
use crate::tools::host::page::Page;

/// The time for a page, its redirects and its assets together.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS_MAX: usize = 8;
/// How many other servers a page is compared with.
pub const OTHERS_MAX: usize = 3;

/// An app's website on one server.
pub struct Website<'a> {
    pub app: &'a check::Config,
    /// A request that reaches the website there as a visitor's does.
    request: HttpTarget,
}

/// Whether a cache may answer a visit.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Caches {
    #[default]
    Bypass,
    Allow,
}

impl<'a> Website<'a> {
    /// The app's website on this server. It is `None` if this server does not serve the app, or the app is no website.
    pub fn of(config: &Config, app: &'a AppConfig) -> Option<Self> {
        let request = match app.check.site_check() {
            Some((_, request)) => request.clone(),
            None if app.check.checks.is_empty() => return None,
            None => at_web_port(config, app).or_else(|| health_pages(&app.check).next().cloned())?,
        };
        Some(Self { app: &app.check, request })
    }

    /// The same site on a few other servers.
    pub fn elsewhere(&self, config: &Config) -> Vec<Self> {
        let others = config.servers.iter().filter(|server| *server.name != *config.agent.membership.node);

        others.filter_map(|server| self.on(server)).take(OTHERS_MAX).collect()
    }

    /// The same site on another server, or `None` if that server does not have the site.
    pub fn on(&self, server: &Server) -> Option<Self> {
        let mut request = HttpTarget { is_localhost: false, is_published: false, ..self.request.clone() };
        request.addr.set_ip(*server.addresses(&self.app.name).first()?);
        Some(Self { app: self.app, request })
    }

    /// The same site at the loopback address, if the web server has it there.
    pub fn at_loopback(&self) -> Option<Self> {
        let mut request = HttpTarget { is_published: false, ..self.request.clone() };
        request.addr.set_ip(if request.addr.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });

        let status = |request| Page::fetch(request, TIMEOUT / 4).ok().map(|page| page.status);
        let is_same = status(&request)? == status(&self.request)?;
        is_same.then_some(Self { app: self.app, request })
    }

    pub fn browser(&self, caches: Caches) -> Browser<'_> {
        Browser {
            names: &self.app.names.published,
            place: self.request.clone(),
            caches,
            cookies: BTreeMap::new(),
            until: Instant::now() + TIMEOUT,
        }
    }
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

impl Browser<'_> {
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

/// The requests of the app's `http` and `https` checks.
pub fn health_pages(app: &check::Config) -> impl Iterator<Item = &HttpTarget> {
    app.checks.iter().filter_map(|check| match &check.target {
        Target::Http(request) => Some(&**request),
        _ => None,
    })
}

/// The same request in a form that bypasses caches. A new query is a new key for most of them. Others step aside for
/// `no-cache`, or for a request with a cookie.
pub fn past_caches(request: &HttpTarget) -> HttpTarget {
    let mut request = request.clone();
    let mark = format!("nocache=picored{}", clock::unix_now().as_micros());
    let separator = if request.path.contains('?') { '&' } else { '?' };

    request.path = format!("{}{separator}{mark}", request.path).into();
    request.extras.headers = format!(
        "{}Cache-Control: no-cache\r\nPragma: no-cache\r\nCookie: {mark}\r\n",
        request.extras.headers
    )
    .into();
    request
}

/// A request to port 443 or 80, whichever answers first. It is for an app whose checks do not ask for its published name.
fn at_web_port(config: &Config, app: &AppConfig) -> Option<HttpTarget> {
    let name = app.check.names.tested().find(|name| !name.starts_with('*'))?;
    let addr = *app.publish.first().or(config.agent.publish.first())?;

    let plain = HttpTarget { is_published: true, ..HttpTarget::new((addr, 80).into(), name, "/") };
    [with_tls(plain.clone()), plain].into_iter().find(|request| Page::fetch(request, TIMEOUT / 4).is_ok())
}

/// The same request over HTTPS. It accepts any certificate, because the checks judge that.
fn with_tls(mut request: HttpTarget) -> HttpTarget {
    request.addr.set_port(443);
    HttpTarget { tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()), ..request }
}

/// The request that follows a redirect, or `None` if `location` leaves the site with these `names`.
fn redirected(request: &HttpTarget, location: &str, names: &[Box<str>]) -> Option<HttpTarget> {
    let location = location.split('#').next()?;
    let mut next = request.clone();

    let Some(url) = ["https://", "http://", "//"].iter().find_map(|scheme| location.strip_prefix(scheme))
    else {
        next.path = resolved(&request.path, location)?.into();
        return Some(next);
    };

    let (host, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    next.host = host.to_ascii_lowercase().into();
    next.path = format!("/{}", path.trim_start_matches('/')).into();
    if location.starts_with("https:") && request.tls.is_none() {
        next = with_tls(next);
    }

    let is_own = next.host == request.host || *next.host == redirect::other_name(&request.host);
    (is_own || names.contains(&next.host)).then_some(next)
}

/// Resolves a reference without a host against the path `base` (RFC 3986, 5.2). Returns `None` if the reference has a
/// scheme, such as `data:`.
fn resolved(base: &str, mut reference: &str) -> Option<String> {
    let path = base.split('?').next()?;
    match reference.split(['/', '?']).next()? {
        "" if reference.starts_with('/') => return Some(reference.into()),
        "" => return Some(format!("{path}{reference}")),
        first if first.contains(':') => return None,
        _ => {}
    }

    let (mut folder, _) = path.rsplit_once('/')?;
    while let Some((dots @ ("." | ".."), rest)) = reference.split_once('/') {
        if dots == ".." {
            folder = folder.rsplit_once('/').map_or("", |(parent, _)| parent);
        }
        reference = rest;
    }
    Some(format!("{folder}/{reference}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_followed_only_within_the_site() {
        let request = HttpTarget::new(([127, 0, 0, 1], 80).into(), "a.test", "/en/x?to=/y");
        for (location, expected) in [
            ("/app#top", Some("a.test:80/app")),
            ("./../../a.css", Some("a.test:80/a.css")),
            ("?b", Some("a.test:80/en/x?b")),
            ("data:text/css,a", None),
            ("home", Some("a.test:80/en/home")),
            ("https://WWW.a.test?x", Some("www.a.test:443/?x")),
            ("//shop.test/", Some("shop.test:80/")),
            ("https://login.test/a.test", None),
        ] {
            let next = redirected(&request, location, &["shop.test".into()]);
            let place = next.map(|next| format!("{}:{}{}", next.host, next.addr.port(), next.path));
            assert_eq!(place.as_deref(), expected);
        }
    }
}
