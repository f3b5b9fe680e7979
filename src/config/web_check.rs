//! The settings of `http` and `https` checks.

use super::file::Kind;
use super::report::{Report, quoted};
use super::section::{Section, parsed};
use super::{address, units, url};
use crate::check::attempt::{Body, HttpTarget, Target};
use crate::limits::HTTP_BODY_MAX;
use crate::text::passwords::hidden;

pub fn http(report: &mut Report, section: &Section<'_>) -> Option<Target> {
    let host = section.text(report, "host");
    if let (Some(text), Some(spot)) = (host, section.spot("host"))
        && text.bytes().any(|b| !b.is_ascii_graphic() || b == b'/')
    {
        report.at(&spot, format!("{} is not a Host header, as in \"www.example.com\"", quoted(text)));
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
    if let Some(spot) = section.spot("ca_file").filter(|_| any_certificate) {
        report.at(&spot, "cannot be combined with \"any_certificate\"; use only one of them");
    }
    let mut target = request(report, section, "https", url::https)?;
    if let Some(text) = section.text(report, "address") {
        let at = parsed(report, section, "address", address::literal(text, Some(target.addr.port())))?;
        (target.addr, target.is_localhost) = (at.addr, at.is_localhost);
    }
    let url = hidden(section.spot("https")?.value.text()?);
    report.show("https", url);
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
    Some(HttpTarget { status, body, ..parsed(report, section, key, parse(url))? })
}

fn status(report: &mut Report, section: &Section<'_>) -> Vec<u16> {
    let spots = section.list(report, "status");
    let mut codes = Vec::new();
    for spot in &spots {
        let number = if let Kind::Number(digits) = spot.value.kind { units::whole(digits) } else { None };
        match number.and_then(|n| u16::try_from(n).ok()).filter(|n| (100..=599).contains(n)) {
            Some(code) => codes.push(code),
            None => report.wrong_bare_type(spot, "a status code from 100 to 599"),
        }
    }
    if let Some(spot) = section.spot("status")
        && matches!(&spot.value.kind, Kind::List(items) if items.is_empty())
    {
        report.at(&spot, "no status would pass; leave it out for 200 to 299");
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
        let Some(text) = spot.value.text() else {
            report.wrong_type(&spot, "a string in double quotes");
            return None;
        };
        if text.len() > HTTP_BODY_MAX {
            report.at(&spot, format!("is too long: only the first {HTTP_BODY_MAX} bytes of a body are read"));
        }
        report.show(name, text);
        Some(text.into())
    };
    let (contains, equals) = (text("body_contains"), text("body_equals"));
    if let (true, Some(spot)) = (section.is_set("body_contains"), section.spot("body_equals")) {
        report.at(&spot, "cannot be combined with \"body_contains\"; use only one of them");
    }
    match (contains, equals) {
        (Some(text), _) if text.is_empty() => {
            if let Some(spot) = section.spot("body_contains") {
                report.at(&spot, "must not be empty: every body contains that");
            }
            Body::Any
        }
        (Some(text), _) => Body::Contains(text),
        (None, Some(text)) => Body::Equals(text),
        (None, None) => Body::Any,
    }
}
