//! A site's name or URL, as people type it.

use core::net::IpAddr;

use crate::text::{passwords, typed};

/// A site's name or URL, taken apart. A plain name counts as HTTPS, unless it has the port 80.
#[derive(Clone)]
pub struct SiteUrl {
    /// The host name in lower case, without a final dot.
    pub name: String,
    /// The name without `www.` or `*.`.
    pub bare: String,
    pub is_https: bool,
    pub port: u16,
    /// The path with the query. It begins with `/`.
    pub path: String,
}

impl SiteUrl {
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::read(text.trim()).ok_or_else(|| {
            let text = typed(&passwords::hidden(text));
            format!("{text}: write the site's name in ASCII, or a URL such as https://www.example.com/health")
        })
    }

    /// Like [`Self::parse`], without the error message.
    fn read(text: &str) -> Option<Self> {
        let text = text.split('#').next()?;
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let (host, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (name, port) = match host.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok()?)),
            None => (host, None),
        };
        let is_https = match &*scheme.to_ascii_lowercase() {
            "https" => true,
            "http" => false,
            "" => port != Some(80),
            _ => return None,
        };
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let is_label =
            |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let labels = name.trim_prefix("*.");
        // A name needs at least two labels, and must not be an IP address. It may begin with `*.`.
        let is_name =
            labels.contains('.') && labels.split('.').all(is_label) && name.parse::<IpAddr>().is_err();
        let path = format!("/{}", path.trim_prefix('/'));
        let bare = name.strip_prefix("www.").unwrap_or(labels).into();
        is_name.then_some(Self { name, bare, is_https, port: port.unwrap_or(usual_port(is_https)), path })
    }

    /// The port as a URL has it, such as `:8443`. It is empty for the scheme's usual port.
    pub fn port_suffix(&self) -> String {
        if self.port == usual_port(self.is_https) { String::new() } else { format!(":{}", self.port) }
    }
}

fn usual_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
}

/// The URL that gets the health check: the one with a path, or else the first. Wildcards are skipped. For the other
/// names, the daemon tests only the certificates.
pub fn page_to_check(sites: &[SiteUrl]) -> Result<&SiteUrl, &'static str> {
    let mut plain = sites.iter().filter(|site| !site.name.starts_with('*'));
    let mut pages = plain.clone().filter(|site| site.path != "/");
    let page = pages.next();
    if pages.next().is_some() {
        return Err("give only one URL with a path; you can add further checks to the file");
    }
    page.or(plain.next()).ok_or("a wildcard cannot be checked; add a name that it covers")
}
