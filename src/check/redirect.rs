//! The one redirect that a check follows: from `example.com` to `www.example.com`, or back. Each of the two is the
//! *other name* of its counterpart. The second request goes to the same IP address.

use super::attempt::{HttpTarget, Outcome, Remarks};

/// Returns the request to make next, if the response is a redirect to the same page under the other name. `location` is
/// the response's Location header. Returns `None` if `outcome` is final.
pub fn follow(target: &HttpTarget, outcome: &Outcome, location: Option<&str>) -> Option<HttpTarget> {
    // If the check's setting `status` lists a 3xx code, the operator wants to test the redirect itself.
    let expects_redirect = target.status.iter().any(|code| code / 100 == 3);
    let has_wrong_status = matches!(outcome, Outcome::Wrong(_));
    // `is_redirected` says that one redirect has been followed already.
    if target.is_redirected || expects_redirect || !has_wrong_status {
        return None;
    }

    // The new URL must have the same scheme and path, and the other name as its host.
    let (scheme, usual_port) = if target.tls.is_some() { ("https://", ":443") } else { ("http://", ":80") };
    let url = location?.strip_prefix(scheme)?;
    let (host, path) = url.split_once('/').unwrap_or((url, ""));
    let next = of_other_name(target);

    let [host, expected] = [host, &next.host].map(|host| host.trim_suffix(usual_port));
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

/// Adds the remark `was_redirected` to the outcome if a redirect has led to `target`. The check's next run can then go
/// straight to the other name.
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
