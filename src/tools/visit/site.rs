//! Where a site's visitors arrive on this server, and on the other servers.
//!
//! A [`Website`] is a request that reaches the site there. It comes from one of the app's checks, or from trying the ports 443
//! and 80. `browser.rs` starts its visits from that request.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::browser::{Browser, Caches, TIMEOUT};
use super::links::with_tls;
use super::outline::Outline;
use crate::agent::AppConfig;
use crate::check;
use crate::check::attempt::{HttpTarget, Target};
use crate::config::{Config, Server};
use crate::tools::host::page::Page;

/// How many other servers a page is compared with.
pub const OTHERS_MAX: usize = 3;

/// An app's website on one server.
pub struct Website<'a> {
    /// The app's checks and names.
    pub app: &'a check::Config,
    /// A request that reaches the website there as a visitor's does.
    request: HttpTarget,
}

impl<'a> Website<'a> {
    /// The app's website on this server. It is `None` if this server does not serve the app, or the app is no website.
    pub fn of(config: &Config, app: &'a AppConfig) -> Option<Self> {
        // The best request is that of a check which asks for one of the site's host names. Without one, ports 443 and
        // 80 are tried, and last any other HTTP check.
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

        others
            .filter(|server| !server.is_absent)
            .filter_map(|server| self.on(server))
            .take(OTHERS_MAX)
            .collect()
    }

    /// The same site on another server, or `None` if that server does not have the site.
    pub fn on(&self, server: &Server) -> Option<Self> {
        Some(self.at(*server.addresses(&self.app.name).first()?))
    }

    /// The same site at another server's address.
    pub fn at(&self, addr: IpAddr) -> Self {
        // Both flags would let the request fall back to a local address of this server, so they are cleared.
        let mut request = HttpTarget { is_localhost: false, is_published: false, ..self.request.clone() };
        request.addr.set_ip(addr);
        Self { app: self.app, request }
    }

    /// The same site at the loopback address, if the web server has it there. That is assumed if the site's request
    /// gets the same status at both addresses.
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

    /// The outline of the home page as visitors get it, or `None` if the answer is no page with content.
    pub fn outline(&self) -> Result<Option<Outline>, String> {
        let page = self.browser(Caches::Allow).open("/")?;
        let has_content = page.status == 200 && !page.body.trim_ascii().is_empty();
        Ok(has_content.then(|| Outline::of(&String::from_utf8_lossy(&page.body))))
    }

    /// Begins a visit to this website.
    pub fn browser(&self, caches: Caches) -> Browser<'_> {
        Browser::new(&self.app.names.published, self.request.clone(), caches)
    }
}

/// The requests of the app's `http` and `https` checks.
pub fn health_pages(app: &check::Config) -> impl Iterator<Item = &HttpTarget> {
    app.checks.iter().filter_map(|check| match &check.target {
        Target::Http(request) => Some(&**request),
        _ => None,
    })
}

/// A request for the home page at port 443, or at port 80 if only that answers. It is for an app whose checks do not
/// ask for any of the site's host names.
fn at_web_port(config: &Config, app: &AppConfig) -> Option<HttpTarget> {
    // `tested` leaves out the names that the operator has listed in `untested_names`.
    let name = app.check.names.tested().find(|name| !name.starts_with('*'))?;
    let addr = *app.publish.first().or(config.agent.publish.first())?;

    // `is_published` says that the address is this server's in DNS. Behind NAT, the request then goes to localhost
    // instead.
    let plain = HttpTarget { is_published: true, ..HttpTarget::new((addr, 80).into(), name, "/") };
    [with_tls(plain.clone()), plain].into_iter().find(|request| Page::fetch(request, TIMEOUT / 4).is_ok())
}
