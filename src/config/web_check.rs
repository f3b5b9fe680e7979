//! The settings of `http` and `https` checks.

use super::key::Type;
use super::report::{Report, quoted};
use super::section::Section;
use super::{address, url};
use crate::check::attempt::{Body, HttpTarget, Target};
use crate::text::passwords::hidden;

pub fn http(report: &mut Report, section: &Section<'_>) -> Option<Target> {
    let host = section.text(report, "host");
    if let Some(text) = host.filter(|text| text.bytes().any(|b| !b.is_ascii_graphic() || b == b'/')) {
        section.reject(
            report,
            "host",
            &format!("{} is not a Host header, as in \"www.example.com\"", quoted(text)),
        );
    }
    let mut target = request(report, section, "http", url::http)?;
    target.host = host.map_or(target.host, Into::into);
    report.show("http", format!("http://{}{}", target.place(), target.path));
    report.show("host", &*target.host);
    Some(Target::Http(Box::new(target)))
}

pub fn https(report: &mut Report, section: &Section<'_>) -> Option<Target> {
    let [ca_file, client_cert] =
        ["ca_file", "client_cert"].map(|key| section.text(report, key).map(Into::into));
    let any_certificate = section.flag(report, "any_certificate");
    if any_certificate {
        section.reject(
            report,
            "ca_file",
            "cannot be combined with \"any_certificate\"; use only one of them",
        );
    }
    let mut target = request(report, section, "https", url::https)?;
    if let Some(text) = section.text(report, "address") {
        let at = section.parsed(report, "address", address::literal(text, Some(target.addr.port())))?;
        (target.addr, target.is_localhost) = (at.addr, at.is_localhost);
    }
    report.show("https", hidden(section.written("https")));
    report.show("address", target.place());
    let tls = target.tls.as_mut()?;
    (tls.ca_file, tls.client_cert, tls.any_certificate) = (ca_file, client_cert, any_certificate);
    Some(Target::Http(Box::new(target)))
}

/// Reads the URL at `key`, and the expected answer.
fn request(
    report: &mut Report,
    section: &Section<'_>,
    key: &str,
    parse: fn(&str) -> Result<HttpTarget, String>,
) -> Option<HttpTarget> {
    let (status, body) = (status(report, section), body(report, section));
    let url = section.text(report, key)?;
    Some(HttpTarget { status, body, ..section.parsed(report, key, parse(url))? })
}

fn status(report: &mut Report, section: &Section<'_>) -> Vec<u16> {
    let &Type::Whole(from, to) = section.key("status").of.element() else { return Vec::new() };
    let mut codes = Vec::new();
    for spot in section.list(report, "status") {
        match spot.value.whole().filter(|code| (from..=to).contains(code)) {
            Some(code) => codes.push(code as u16),
            None => report.wrong_bare_type(&spot, &format!("a status code from {from} to {to}")),
        }
    }
    if section.is_empty_list("status") {
        section.reject(report, "status", "no status would pass; leave it out for 200 to 299");
    }
    codes.sort_unstable();
    codes.dedup();
    if !codes.is_empty() {
        report.show("status", codes.as_slice());
    }
    codes
}

fn body(report: &mut Report, section: &Section<'_>) -> Body {
    let mut text = |name| -> Option<Box<str>> {
        let spot = section.spot(name)?;
        let (text, max) = (spot.string(report)?, section.key(name).of.length_max());
        if text.len() > max {
            report.at(&spot, format!("is too long: only the first {max} bytes of a body are read"));
        }
        report.show(name, text);
        Some(text.into())
    };
    let (contains, equals) = (text("body_contains"), text("body_equals"));
    if let (true, Some(spot)) = (section.is_set("body_contains"), section.spot("body_equals")) {
        report.at(&spot, "cannot be combined with \"body_contains\"; use only one of them");
    }
    if contains.as_deref() == Some("") {
        section.reject(report, "body_contains", "must not be empty: every body contains that");
    }
    contains.map(Body::Contains).or(equals.map(Body::Equals)).unwrap_or(Body::Any)
}
