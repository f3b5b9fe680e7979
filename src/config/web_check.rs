//! Reads the settings of `http` and `https` checks: the URL, the headers, and the expected status and body.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`). A *spot* is a
//! value with its place in the file.

use core::net::IpAddr;

use super::field::Field;
use super::key::Range;
use super::report::{Report, quoted};
use super::schema::check::{self, Check};
use super::section::Section;
use super::setting::{Setting, Text};
use super::{address, headers, url};
use crate::check::attempt::{Body, Extras, HttpTarget, Target};
use crate::text::passwords::hidden;

/// The placeholder for the first address that this server publishes, so that all servers can share one file.
pub const ADDR: &str = "{addr}";

/// The server that makes a check.
#[derive(Clone, Copy)]
pub struct LocalServer<'a> {
    /// The first address that the server publishes for the app, if the file gives one.
    pub addr: Option<IpAddr>,
    /// An error, with the reason, if other users can read the configuration file. It must hold no secrets then.
    pub secrets_allowed: &'a Result<(), String>,
}

impl LocalServer<'_> {
    /// Replaces `{addr}`. An IPv6 address gets brackets in a URL and before a port.
    pub fn fill(self, text: &str) -> Result<String, String> {
        let Some((before, after)) = text.split_once(ADDR) else { return Ok(text.into()) };
        let missing = "{addr} needs this server's address; set \"publish\", or list it in \"nodes\"";
        let addr = self.addr.ok_or(missing)?;
        let has_brackets = addr.is_ipv6() && (before.ends_with("//") || after.starts_with(':'));
        let (open, close) = if has_brackets { ("[", "]") } else { ("", "") };
        Ok(format!("{before}{open}{addr}{close}{}", after.replace(ADDR, &addr.to_string())))
    }
}

/// Reads an `http` check. Its key `host` replaces the Host header from the URL.
pub fn http(report: &mut Report, section: &Section<'_, Check>, server: LocalServer<'_>) -> Option<Target> {
    let host = section.get(&check::HOST, report);
    if let Some(text) = host.filter(|text| text.bytes().any(|b| !b.is_ascii_graphic() || b == b'/')) {
        let text = format!("{} is not a Host header, as in \"www.example.com\"", quoted(text));
        section.field(&check::HOST).reject(report, &text);
    }
    let mut target = request(report, section, server, &check::HTTP, url::http)?;
    target.host = host.map_or(target.host, Into::into);
    report.show(&check::HTTP, format!("http://{}{}", place(&target), target.path));
    report.show(&check::HOST, &*target.host);
    Some(Target::Http(target.into()))
}

/// Reads an `https` check. Its key `address` says where to connect, in place of the default from the URL.
pub fn https(report: &mut Report, section: &Section<'_, Check>, server: LocalServer<'_>) -> Option<Target> {
    let ca_file = section.get(&check::CA_FILE, report).map(Into::into);
    let client_cert = section.get(&check::CLIENT_CERT, report).map(Into::into);
    let any_certificate = section.get(&check::ANY_CERTIFICATE, report);
    if any_certificate {
        let text = "cannot be combined with \"any_certificate\"; use only one of them";
        section.field(&check::CA_FILE).reject(report, text);
    }
    let mut target = request(report, section, server, &check::HTTPS, url::https)?;
    if let Some(text) = section.get(&check::ADDRESS, report) {
        let at = server.fill(text).and_then(|text| address::literal(&text, Some(target.addr.port())));
        let at = section.field(&check::ADDRESS).parsed(report, at)?;
        target.addr = at.addr;
        target.is_localhost = at.is_localhost;
        // Remember that the address was `{addr}`. Behind NAT, the driver connects to `localhost` instead.
        target.is_published = text.contains(ADDR);
    }
    report.show(&check::HTTPS, hidden(section.field(&check::HTTPS).written()));
    report.show(&check::ADDRESS, place(&target));
    let tls = target.tls.as_mut()?;
    tls.ca_file = ca_file;
    tls.client_cert = client_cert;
    tls.any_certificate = any_certificate;
    Some(Target::Http(target.into()))
}

/// Reads what both kinds of check have: the URL at `key`, the headers, and the expected response. `parse` parses the
/// URL.
fn request(
    report: &mut Report,
    section: &Section<'_, Check>,
    server: LocalServer<'_>,
    key: &'static Setting<Check, Option<Text>>,
    parse: fn(&str) -> Result<HttpTarget, String>,
) -> Option<HttpTarget> {
    let (status, body) = (status(report, section), body(report, section));
    let url = section.get(key, report)?;
    let headers = headers::read(report, section, server.secrets_allowed);
    let extras =
        Extras { headers, proxy_protocol: section.get(&check::PROXY_PROTOCOL, report), is_post: false };
    let plain = section.field(key).parsed(report, server.fill(url).and_then(|url| parse(&url)))?;
    Some(HttpTarget { status, body, extras, is_published: url.contains("//{addr}"), ..plain })
}

/// The address and port that the check connects to, as the operator would write them.
fn place(target: &HttpTarget) -> String {
    if target.is_published { format!("{ADDR}:{}", target.addr.port()) } else { target.place() }
}

/// Reads `status`, the codes that pass. An empty result means the default.
fn status(report: &mut Report, section: &Section<'_, Check>) -> Vec<u16> {
    let Range { min: from, max: to } = check::STATUS.of.element().range();
    let mut codes = Vec::new();
    for spot in section.field(&check::STATUS).list(report) {
        match spot.value.whole().filter(|code| (from..=to).contains(code)) {
            Some(code) => codes.push(code as u16),
            None => report.wrong_bare_type(&spot, &format!("a status code from {from} to {to}")),
        }
    }
    if section.field(&check::STATUS).is_empty_list() {
        section.field(&check::STATUS).reject(report, "no status would pass; leave it out for 200 to 299");
    }
    codes.sort_unstable();
    codes.dedup();
    if !codes.is_empty() {
        report.show(&check::STATUS, codes.as_slice());
    }
    codes
}

/// Reads `body_contains` or `body_equals`.
fn body_text(report: &mut Report, field: Field<'_, '_, Option<Text>>) -> Option<Box<str>> {
    let spot = field.spot()?;
    let (text, max) = (spot.string(report)?, field.key.of.length_max());
    if text.len() > max {
        report.at(spot, format!("is too long: only the first {max} bytes of a body are read"));
    }
    report.show(field.key, text);
    Some(text.into())
}

/// Reads what the body must be like. At most one of the two keys may be set.
fn body(report: &mut Report, section: &Section<'_, Check>) -> Body {
    let contains = body_text(report, section.field(&check::BODY_CONTAINS));
    let equals = body_text(report, section.field(&check::BODY_EQUALS));
    if section.is_set(&check::BODY_CONTAINS)
        && let Some(spot) = section.spot(&check::BODY_EQUALS)
    {
        report.at(spot, "cannot be combined with \"body_contains\"; use only one of them");
    }
    if contains.as_deref() == Some("") {
        section.field(&check::BODY_CONTAINS).reject(report, "must not be empty: every body contains that");
    }
    contains.map(Body::Contains).or(equals.map(Body::Equals)).unwrap_or(Body::Any)
}

#[cfg(test)]
mod tests {
    use crate::check::attempt::{Extras, Target};
    use crate::config::Config;

    fn parse(more: &str, app: &str) -> Result<Config, String> {
        let text = format!(r#"{{ "insecure": true, {more} "apps": {{ "web": {{ {app} }} }} }}"#);
        let parsed = Config::parse(&text, "n1", Ok(()), &mut |_| Ok(String::new()));
        parsed.map_err(|problems| problems.iter().map(|problem| format!("{problem}\n")).collect())
    }

    #[test]
    fn every_kind_of_check_takes_the_own_address() {
        let app = r#""checks": [{ "http": "http://{addr}/" }, { "tcp": "{addr}:5" }, { "exec": ["/c", "{addr}"] }]"#;
        let config =
            parse(r#""nodes": { "n1": { "publish": ["2001:db8::1"] }, "n2": { "apps": [] } },"#, app)
                .unwrap();
        let targets =
            Vec::from_iter(config.agent.apps[0].check.checks.iter().map(|it| it.target.to_string()));
        assert_eq!(targets, ["http://[2001:db8::1]:80/", "tcp [2001:db8::1]:5", "exec /c 2001:db8::1"]);
        assert_eq!(parse("", app).err().unwrap().matches("set \"publish\"").count(), 3);
    }

    #[test]
    fn a_wrong_check_or_verify_is_not_blamed_on_outside() {
        for (wrong, path) in [
            (r#""checks": [{ "https": "https://a.test/", "address": "a b" }]"#, "checks[0].address"),
            (r#""checks": [{ "tcp": "127.0.0.1:80" }], "verify": "udp://x""#, "verify"),
        ] {
            let said = parse("", &format!(r#""outside": "auto", {wrong}"#)).err().unwrap();
            assert!(said.lines().count() == 1 && said.contains(path), "{said}");
        }
    }

    #[test]
    fn a_word_may_have_capitals_and_spaces_around_it() {
        let policy = |setting: String| {
            let app = format!(r#""checks": [{{ "tcp": "127.0.0.1:80" }}], {setting}"#);
            parse("", &app).unwrap().agent.apps.remove(0).policy
        };
        for (key, word) in [("outside", "auto"), ("verify", "off"), ("all_down", "keep")] {
            let expected = policy(format!(r#""{key}": "{word}""#));
            for written in [word.to_uppercase(), format!(" {word} ")] {
                assert_eq!(policy(format!(r#""{key}": "{written}""#)), expected, "{key}: {written:?}");
            }
        }
    }

    #[test]
    fn wrong_headers_are_refused_and_not_repeated() {
        let long = format!(r#"{{ "A": "{}" }}"#, "hush".repeat(3_000));
        for headers in [
            r#"{ "A": "hush\r\nB: c" }"#,
            r#""A: hush""#,
            r#"{ "A: hush": "" }"#,
            r#"{ "Host": "hush" }"#,
            &long,
        ] {
            let app = format!(r#""checks": [{{ "https": "https://a.test/", "headers": {headers} }}]"#);
            let said = parse("", &app).err().unwrap();
            assert!(said.contains("headers") && !said.contains("hush"), "{said}");
        }
    }

    #[test]
    fn a_probe_gets_the_headers_only_with_the_checks_scheme_and_the_proxy_line_only_at_its_port() {
        let check = r#"{ "https": "https://a.test/", "address": "localhost:8443", "headers": { "A": "b" }, "proxy_protocol": true }"#;
        for (verify, headers, proxy_protocol) in [
            ("tcp://{addr}:443", "A: b\r\n", false),
            ("https://{addr}/other", "A: b\r\n", false),
            ("https://{addr}:8443/", "A: b\r\n", true),
            ("http://{addr}/", "", false),
        ] {
            let config = parse("", &format!(r#""checks": [{check}], "verify": "{verify}""#)).unwrap();
            let probe = config.agent.apps[0].policy.verify.as_ref().unwrap().target([192, 0, 2, 1].into());
            assert!(
                matches!(probe, Target::Http(http) if http.extras == Extras { headers: headers.into(), proxy_protocol, is_post: false }),
                "{verify}"
            );
        }
    }

    #[test]
    fn a_mistake_that_all_nodes_share_is_said_once() {
        let nodes = Vec::from_iter((1..=64).map(|n| format!(r#""n{n}": {{ "publsh": [] }}"#))).join(",");
        let said = parse(&format!(r#""nodes": {{ {nodes}, "x": {{ "tgs": 1 }} }},"#), r#""checks": []"#)
            .err()
            .unwrap();
        assert!(said.lines().count() == 2 && said.contains("63 more places"), "{said}");
    }
}
