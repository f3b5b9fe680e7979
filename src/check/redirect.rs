//! The one redirect that a check follows: from a name to its `www`, or back. The second request goes to the same address.

use super::attempt::{HttpTarget, Outcome, Remarks};

/// The request to make next, if the answer would fail only because it redirects to the same page of the other name.
pub fn follow(target: &HttpTarget, outcome: &Outcome, location: Option<&str>) -> Option<HttpTarget> {
    // With `status`, the operator may have asked for the redirect itself.
    let expects_redirect = target.status.iter().any(|code| code / 100 == 3);
    if target.is_redirected || expects_redirect || !matches!(outcome, Outcome::Wrong(_)) {
        return None;
    }

    let (scheme, usual_port) = if target.tls.is_some() { ("https://", ":443") } else { ("http://", ":80") };
    let url = location?.strip_prefix(scheme)?;
    let (host, path) = url.split_once('/').unwrap_or((url, ""));
    let next = of_other_name(target);

    let [host, expected] = [host, &next.host].map(|host| host.strip_suffix(usual_port).unwrap_or(host));
    if !host.eq_ignore_ascii_case(expected) || target.path.strip_prefix('/') != Some(path) {
        return None;
    }
    Some(HttpTarget { is_redirected: true, ..next })
}

/// The same request with `www.` added to its name, or removed from it.
pub fn of_other_name(target: &HttpTarget) -> HttpTarget {
    HttpTarget { host: other_name(&target.host).into(), ..target.clone() }
}

pub fn other_name(name: &str) -> String {
    match name.strip_prefix("www.") {
        Some(bare) => bare.into(),
        None => format!("www.{name}"),
    }
}

/// Marks an outcome that was reached through a redirect, so that the next check can go straight to the other name.
pub fn noted(target: &HttpTarget, outcome: Outcome) -> Outcome {
    if !target.is_redirected {
        return outcome;
    }
    let remarks = Remarks { was_redirected: true, ..outcome.remarks() };
    outcome.with_remarks(remarks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_page_of_the_other_name_is_followed_and_only_once() {
        let moved = Outcome::Wrong("http 301".into());
        let bare = HttpTarget::new(([127, 0, 0, 1], 80).into(), "a.test", "/");
        for location in ["http://www.a.test/", "http://WWW.a.test:80"] {
            let www = follow(&bare, &moved, Some(location)).expect(location);
            assert_eq!((&*www.host, www.addr), ("www.a.test", bare.addr));
            assert_eq!(follow(&www, &moved, Some("http://a.test/")), None, "a loop");
        }
        for location in
            ["https://www.a.test/", "http://www.a.test/login", "http://www.a.test:81/", "http://b.test/", "/"]
        {
            assert_eq!(follow(&bare, &moved, Some(location)), None, "{location}");
        }
    }
}
