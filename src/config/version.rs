//! Reads an app's `version`: the file or page that tells which release of the site a server has.

use super::report::Report;
use super::schema::app::{self, App};
use super::section::Section;
use super::url;
use super::web_check::LocalServer;
use crate::check::attempt::{Body, HttpTarget, Target};
use crate::check::{CheckConfig, version};
use crate::text::passwords::hidden;

/// Returns the file or page as a target, which the daemon reads like a check. Returns `None` if the key is not set, is
/// invalid, or has no effect.
pub fn read(
    report: &mut Report,
    section: &Section<'_, App>,
    checks: &[CheckConfig],
    server: LocalServer<'_>,
) -> Option<Target> {
    let spot = section.spot(&app::VERSION)?;
    let text = section.get(&app::VERSION, report)?;
    // `check-config --show` prints the value without any password.
    report.show(&app::VERSION, hidden(text));

    let target = section.field(&app::VERSION).parsed(report, target(text, checks, server))?;
    // The version is only read after a check has passed.
    if checks.is_empty() {
        report.warn(spot, "has no effect without a check");
        return None;
    }
    Some(target)
}

/// Parses a path or a URL. `server.fill` replaces `{addr}` with the address that this server publishes.
fn target(text: &str, checks: &[CheckConfig], server: LocalServer<'_>) -> Result<Target, String> {
    let mut page = match text.split_once("://") {
        _ if text.starts_with('/') => return Ok(version::file_target(text)),
        Some(("http", _)) => url::http(&server.fill(text)?)?,
        Some(("https", _)) => url::https(&server.fill(text)?)?,
        _ => return Err("must be the absolute path of a file, or an http or https URL".into()),
    };
    // Remember that the host was `{addr}`. Behind NAT, the driver connects to `localhost` instead.
    page.is_published = text.contains("//{addr}");

    if let Some(check) = checks.iter().find_map(|check| request_to_same_site(check, &page)) {
        page = HttpTarget { path: page.path, ..check.clone() };
    }
    Ok(Target::Http(HttpTarget { status: vec![200], body: Body::Version, ..page }.into()))
}

/// Returns the check's request if it goes to the same site as `page`. The page is then requested in the same way, with
/// the check's address, headers and certificates.
fn request_to_same_site<'a>(check: &'a CheckConfig, page: &HttpTarget) -> Option<&'a HttpTarget> {
    let Target::Http(request) = &check.target else { return None };
    // Two HTTPS requests are compared by name, and two HTTP requests by address.
    let is_same = match (&request.tls, &page.tls) {
        (Some(_), Some(_)) => request.host == page.host,
        (None, None) => request.addr == page.addr,
        _ => false,
    };
    is_same.then_some(request)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn parse(version: &str) -> Result<Option<Target>, String> {
        let text = r#"{ "insecure": true, "sites": { "shop": "shop.test" }, "apps": { "{site}": {
            "checks": [{ "https": "https://{host}/", "address": "localhost:8443" }], "version": "VERSION" } } }"#;
        match Config::parse(&text.replace("VERSION", version), "n1", Ok(()), &mut |_| Ok(String::new())) {
            Ok(config) => Ok(config.agent.apps[0].check.version.clone()),
            Err(problems) => Err(problems[0].to_string()),
        }
    }

    #[test]
    fn each_site_gets_its_own_file_or_page() {
        assert_eq!(parse("/srv/{site}/v"), Ok(Some(version::file_target("/srv/shop/v"))));
        assert_eq!(
            parse("https://{host}/v").unwrap().unwrap().to_string(),
            "https://shop.test/v at localhost:8443"
        );
        assert!(parse("1.2").unwrap_err().contains("absolute path"));
    }
}
