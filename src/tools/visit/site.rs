//! Where a site's visitors arrive on this server, and how a browser gets from there to a page.

use core::time::Duration;
use std::time::Instant;

use crate::agent::AppConfig;
use crate::check::attempt::{HttpTarget, Target, Tls};
use crate::check::{self, redirect};
use crate::config::Config;
use crate::driver::os::clock;
use crate::tools::page::Page;

/// For a page and its redirects together.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS_MAX: usize = 8;
/// How many other servers a page is compared with.
const OTHERS_MAX: usize = 3;

pub struct Site<'a> {
    pub app: &'a check::Config,
    request: HttpTarget,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Caches {
    Bypass,
    Allow,
}

impl<'a> Site<'a> {
    /// `None` if this server does not serve the app, or it is no website.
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

        let mut sites = Vec::new();
        for &addr in others.filter_map(|server| server.addresses(&self.app.name).first()).take(OTHERS_MAX) {
            let mut request = HttpTarget { is_localhost: false, is_published: false, ..self.request.clone() };
            request.addr.set_ip(addr);
            sites.push(Self { app: self.app, request });
        }
        sites
    }

    /// Follows the redirects that stay on the site, always at the same address.
    pub fn get(&self, path: &str, mut caches: Caches) -> Result<Page, String> {
        let began = Instant::now();
        let mut request = HttpTarget { path: path.into(), ..self.request.clone() };

        for _ in 0..=REDIRECTS_MAX {
            let sent = if caches == Caches::Bypass { past_caches(&request) } else { request.clone() };
            let page =
                Page::fetch(&sent, TIMEOUT.saturating_sub(Duration::from_secs(began.elapsed().as_secs())))?;

            let location = page.header("location").filter(|_| page.status / 100 == 3);
            match location.and_then(|location| redirected(&request, location, &self.app.names.published)) {
                // The site removes a query that it does not know.
                Some(next) if next == request => caches = Caches::Allow,
                Some(next) => request = next,
                None => return Ok(page),
            }
        }
        Err("endless redirects".into())
    }
}

/// The requests of the app's `http` and `https` checks.
pub fn health_pages(app: &check::Config) -> impl Iterator<Item = &HttpTarget> {
    app.checks.iter().filter_map(|check| match &check.target {
        Target::Http(request) => Some(&**request),
        _ => None,
    })
}

/// A new query is a new key for most caches. Others step aside for these headers, or for a request with a cookie.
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

/// For an app whose checks do not ask for its name: the first of the usual ports that answers.
fn at_web_port(config: &Config, app: &AppConfig) -> Option<HttpTarget> {
    let name = app.check.names.tested().find(|name| !name.starts_with('*'))?;
    let addr = *app.publish.first().or(config.agent.publish.first())?;

    let plain = HttpTarget { is_published: true, ..HttpTarget::new((addr, 80).into(), name, "/") };
    [with_tls(plain.clone()), plain].into_iter().find(|request| Page::fetch(request, TIMEOUT / 4).is_ok())
}

/// The checks judge the certificate.
fn with_tls(mut request: HttpTarget) -> HttpTarget {
    request.addr.set_port(443);
    HttpTarget { tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()), ..request }
}

/// `None` if `location` leaves the site with these `names`.
fn redirected(request: &HttpTarget, location: &str, names: &[Box<str>]) -> Option<HttpTarget> {
    let location = location.split('#').next()?;
    let mut next = request.clone();

    let Some(url) = ["https://", "http://", "//"].iter().find_map(|scheme| location.strip_prefix(scheme))
    else {
        let (folder, _) = request.path.split('?').next()?.rsplit_once('/')?;
        next.path =
            if location.starts_with('/') { location.into() } else { format!("{folder}/{location}").into() };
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_followed_only_within_the_site() {
        let request = HttpTarget::new(([127, 0, 0, 1], 80).into(), "a.test", "/en/x?to=/y");
        for (location, expected) in [
            ("/app#top", Some("a.test:80/app")),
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
