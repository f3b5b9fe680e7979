//! An app's `verify` setting, and what it takes from the app's checks.
//!
//! `verify` is the request with which other nodes test a failed member's app at its public address. An open port proves
//! little, because a dead server's address may have gone to a stranger. So the request copies what it can from the app's
//! own checks. For example, if an HTTPS check expects a text on port 443, `tcp://{addr}:443` becomes that same request, and
//! expects that text.
//!
//! *Extras* are a request's additional headers and its use of the PROXY protocol. The *site's name* is the name in the
//! request's Host header.

use super::report::Report;
use super::schema::app::{self, App};
use super::section::Section;
use super::spot::word_position;
use super::{address, url};
use crate::check::CheckConfig;
use crate::check::attempt::{Extras, HttpTarget, Target, Tls};
use crate::safety::Verify;

/// The error for an `https://` endpoint when no check gives the site's name, which TLS needs.
const NO_SITE: &str = "https takes the site's name from an \"https\" check, and this app has none; test the \
    connection instead: \"tcp://{addr}:443\"";

/// Reads `verify`, which is `off` or an endpoint. The default is the port of the first check that has one.
pub fn read(report: &mut Report, section: &Section<'_, App>, checks: &[CheckConfig]) -> Option<Verify> {
    match section.get(&app::VERIFY, report) {
        Some(text) if word_position(&["off"], text).is_some() => None,
        Some(text) => {
            let verify = url::verify(text).and_then(|verify| match tighten(verify, checks) {
                Verify::Http { host: None, tls: Some(_), .. } => Err(NO_SITE.into()),
                verify => Ok(verify),
            });
            section.field(&app::VERIFY).parsed(report, verify)
        }
        None => default_verify(report, section, checks),
    }
}

/// The endpoint for an app that does not set `verify`. Warns if there is none, or if its port is probably not public.
fn default_verify(report: &mut Report, section: &Section<'_, App>, checks: &[CheckConfig]) -> Option<Verify> {
    let port = checks.iter().find_map(|check| public_port(&check.target));
    if port.is_none() {
        let text = "is not set and no check here has a port, so a failed node is removed without testing whether \
             it still serves; set it to something like \"tcp://{addr}:443\", or to \"off\"";
        report.note(section.at, &section.field(&app::VERIFY).path(), text);
    }
    // A check of loopback at a port other than 80 or 443 suggests an app behind a proxy. Other servers could not reach
    // that port.
    let checks_loopback =
        checks.iter().filter_map(|check| check.target.addr()).any(|addr| addr.ip().is_loopback());
    if let Some(port) = port
        && checks_loopback
        && ![80, 443].contains(&port)
    {
        let text = format!(
            "is not set: while picored is down here, this server stays published only if port {port} of \
             its public address answers; if visitors use another port, set it, for example \
             \"tcp://{{addr}}:443\""
        );
        report.note(section.at, &section.field(&app::VERIFY).path(), text);
    }
    port.map(|port| tighten(Verify::Tcp { port }, checks))
}

/// The port at which other servers would reach what the check tests. `None` for a program or a Unix socket.
fn public_port(target: &Target) -> Option<u16> {
    match target {
        Target::Http(http) if http.tls.is_some() => Some(url::public_port(http)),
        _ => target.addr().map(|addr| addr.port()),
    }
}

/// Makes `verify` as strict as the app's HTTP or HTTPS check, because a dead server's address may have been
/// reassigned.
///
/// A `tcp://` endpoint takes over the whole request and the expected response from a check with the same port. An
/// `http://` or `https://` endpoint does so from a check with the same scheme and path. If no check has its path, it
/// only copies the site's name, the extras and the TLS settings, without which a strict server would refuse the
/// request.
fn tighten(verify: Verify, checks: &[CheckConfig]) -> Verify {
    let mut web_checks = checks.iter().filter_map(WebCheck::of);
    match verify {
        Verify::Tcp { port } => match web_checks.find(|check| check.public_port == port) {
            Some(check) => repeat_check(port, check.http),
            None => verify,
        },
        Verify::Http { port, path, status, body, tls, .. } => {
            let same_scheme = web_checks.clone().filter(|check| check.http.tls.is_some() == tls.is_some());
            let same_path = same_scheme.clone().filter(|check| check.http.path == path);
            // Among the checks of this path, one with the same port is preferred.
            if let Some(check) = same_path.min_by_key(|check| check.public_port != port) {
                return repeat_check(port, check.http);
            }

            // No check has this path. Take the extras from a check with the same port. Its scheme must match too, so
            // that the headers of an HTTPS check are never sent unencrypted.
            let same_port = same_scheme.clone().find(|check| check.public_port == port);
            let extras = same_port.map(|check| extras_at(port, check.http)).unwrap_or_default();

            // The site's name and its TLS settings come from the first check with a name, preferably of the same scheme.
            let named =
                same_scheme.chain(web_checks).map(|check| check.http).find(|http| site_name(http).is_some());
            let named_tls = named.and_then(|http| http.tls.as_deref());
            let tls = tls.map(|own| tls_for_other_server(named_tls.unwrap_or(&own)));
            Verify::Http { port, host: named.and_then(site_name), path, status, body, extras, tls }
        }
    }
}

/// An HTTP or HTTPS check of the app.
struct WebCheck<'a> {
    http: &'a HttpTarget,
    /// The port at which other servers reach what the check tests.
    public_port: u16,
}

impl<'a> WebCheck<'a> {
    fn of(check: &'a CheckConfig) -> Option<Self> {
        let Target::Http(http) = &check.target else { return None };
        Some(Self { http, public_port: public_port(&check.target)? })
    }
}

/// Returns a `verify` that makes the check's request at `port`, and expects the same response.
fn repeat_check(port: u16, http: &HttpTarget) -> Verify {
    Verify::Http {
        port,
        host: site_name(http),
        path: http.path.clone(),
        status: http.status.clone(),
        body: http.body.clone(),
        extras: extras_at(port, http),
        tls: http.tls.as_deref().map(tls_for_other_server),
    }
}

/// Returns the check's extras for a request to `port`. The PROXY protocol is only used at the port that the check
/// connects to.
fn extras_at(port: u16, http: &HttpTarget) -> Extras {
    Extras { proxy_protocol: http.extras.proxy_protocol && port == http.addr.port(), ..http.extras.clone() }
}

/// Returns a check's TLS settings for a request to another server.
///
/// The password is dropped if the check accepts any certificate, because it could go to a stranger. Otherwise it is kept,
/// because even a healthy server would answer 401 without it.
fn tls_for_other_server(tls: &Tls) -> Box<Tls> {
    let credentials = tls.credentials.clone().filter(|_| !tls.any_certificate);
    Box::new(Tls { credentials, is_probe: true, ..tls.clone() })
}

/// Returns the check's Host header, unless it is an IP address or `localhost`.
fn site_name(http: &HttpTarget) -> Option<Box<str>> {
    address::literal(&http.host, Some(http.addr.port())).is_err().then(|| http.host.clone())
}

/// Formats the endpoint for `check-config --show`.
pub fn show(verify: Option<&Verify>) -> String {
    match verify {
        None => "off".into(),
        Some(Verify::Tcp { port }) => format!("tcp://{{addr}}:{port}"),
        Some(Verify::Http { port, path, tls, .. }) => {
            format!("{}://{{addr}}:{port}{path}", if tls.is_some() { "https" } else { "http" })
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::check::attempt::{Body, Target};
    use crate::config::Config;
    use crate::safety::Verify;

    /// Returns the effective `verify` of an app with these checks and settings.
    fn verify(checks: &str, more: &str) -> Option<Verify> {
        let text =
            format!(r#"{{ "insecure": true, "apps": {{ "web": {{ "checks": [{checks}] {more} }} }} }}"#);
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into()));
        let config = config.unwrap_or_else(|problems| panic!("{problems:?}"));
        config.agent.apps[0].policy.verify.as_deref().cloned()
    }

    #[test]
    fn verify_copies_the_check_with_the_same_port_or_path() {
        let http = r#"{ "http": "http://127.0.0.1:8080/health", "host": "www.example.com", "status": [204], "body_contains": "OK" }"#;
        let as_check = |port| {
            let (host, body) = (Some("www.example.com".into()), Body::Contains("OK".into()));
            Some(Verify::Http {
                port,
                host,
                path: "/health".into(),
                status: vec![204],
                body,
                extras: Default::default(),
                tls: None,
            })
        };
        assert_eq!(verify(http, ""), as_check(8080));
        assert_eq!(verify(http, r#", "verify": "http://{addr}/health""#), as_check(80));
        assert_eq!(verify(http, r#", "verify": "tcp://{addr}:8080""#), as_check(8080));
        assert_eq!(verify(http, r#", "verify": "tcp://{addr}:443""#), Some(Verify::Tcp { port: 443 }));
        assert_eq!(verify(&format!(r#"{{ "tcp": "127.0.0.1:8080" }}, {http}"#), ""), as_check(8080));
        // For a different path, only the Host header is copied.
        let other = Verify::Http {
            extras: Default::default(),
            port: 80,
            host: Some("www.example.com".into()),
            path: "/".into(),
            status: vec![],
            body: Body::Any,
            tls: None,
        };
        assert_eq!(verify(http, r#", "verify": "http://{addr}/""#), Some(other));
        let Some(Verify::Http { host: None, .. }) = verify(r#"{ "http": "http://localhost/" }"#, "") else {
            panic!("an address is no site's name")
        };
    }

    #[test]
    fn an_https_check_is_repeated_at_the_visitors_port() {
        let asked = |check: &str, more: &str| {
            let target = verify(check, more).unwrap().target([192, 0, 2, 1].into());
            let Target::Http(http) = &target else { return (target.to_string(), false) };
            (target.to_string(), http.tls.as_ref().is_some_and(|tls| tls.credentials.is_some()))
        };
        let check = r#"{ "https": "https://a:b@www.example.com/health", "address": "127.0.0.1:8443" }"#;
        for (more, shown, has_password) in [
            ("", "https://www.example.com/health at 192.0.2.1:443", true),
            (r#", "verify": "tcp://{addr}:443""#, "https://www.example.com/health at 192.0.2.1:443", true),
            (r#", "verify": "https://{addr}:444/""#, "https://www.example.com/ at 192.0.2.1:444", true),
            (r#", "verify": "http://{addr}/health""#, "http://192.0.2.1:80/health", false),
            (r#", "verify": "tcp://{addr}:22""#, "tcp 192.0.2.1:22", false),
        ] {
            assert_eq!(asked(check, more), (shown.into(), has_password), "{more}");
        }
        let unverified = r#"{ "https": "https://a:b@www.example.com/", "any_certificate": true }"#;
        assert!(!asked(unverified, "").1, "a stranger would get the password");
    }
}
