//! Works out the request that follows a link or a redirect, as long as that stays on the same site.
//!
//! The new request goes to the same IP address as the old one, so that a visit never leaves the server that is being tested.

use crate::check::attempt::{HttpTarget, Tls};
use crate::check::redirect;

/// The request that follows a redirect, or `None` if `location` leaves the site with these `names`.
pub fn redirected(request: &HttpTarget, location: &str, names: &[Box<str>]) -> Option<HttpTarget> {
    let location = location.split('#').next()?;
    let mut next = request.clone();

    // A location without a host is relative to the request's path.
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

    // The `other_name` of a host is the same name with or without `www.`.
    let is_own = next.host == request.host || *next.host == redirect::other_name(&request.host);
    (is_own || names.contains(&next.host)).then_some(next)
}

/// The same request over HTTPS. It accepts any certificate, because the checks judge that.
pub fn with_tls(mut request: HttpTarget) -> HttpTarget {
    request.addr.set_port(443);
    HttpTarget { tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()), ..request }
}

/// Resolves a reference without a host against the path `base` (RFC 3986, 5.2). Returns `None` if the reference has a
/// scheme, such as `data:`.
fn resolved(base: &str, mut reference: &str) -> Option<String> {
    let path = base.split('?').next()?;
    // The first segment is empty for an absolute path, and for a reference that is only a query or empty.
    match reference.split(['/', '?']).next()? {
        "" if reference.starts_with('/') => return Some(reference.into()),
        "" => return Some(format!("{path}{reference}")),
        first if first.contains(':') => return None,
        _ => {}
    }

    // The reference is relative to the base's folder. Each leading `../` goes up by one folder.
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
