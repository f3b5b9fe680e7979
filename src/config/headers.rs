//! Reads the setting `headers`: additional header lines for an HTTP or HTTPS check. Their values may be secrets, so no
//! message repeats one.

use super::file::Kind;
use super::report::Report;
use super::schema::check::{self, Check};
use super::section::Section;

/// The most bytes that all headers may have together. Many web servers refuse more.
const HEADERS_MAX: usize = 8 * 1024;
/// The headers that cannot be set, because picored relies on its own values or on their absence.
const RESERVED: [&str; 5] = ["host", "connection", "content-length", "transfer-encoding", "accept-encoding"];

/// Returns the lines of the request, each with its CRLF. `secrets_allowed` is an error if other users can read the
/// configuration file, and headers are refused then.
pub fn read(
    report: &mut Report,
    section: &Section<'_, Check>,
    secrets_allowed: &Result<(), String>,
) -> Box<str> {
    let Some(spot) = section.spot(&check::HEADERS) else { return "".into() };
    if !matches!(spot.value.kind, Kind::Object(_)) {
        report.at(spot, "must be an object, such as { \"X-Token\": \"secret\" }");
        return "".into();
    }
    if let Err(why) = secrets_allowed {
        report.at(spot, format!("{why}; a file with headers must be readable by its owner only (chmod 600)"));
    }
    // `lines` goes into the request. `names` is for `check-config --show`, which must not print the values.
    let (mut lines, mut names) = (String::new(), String::new());
    for (name, at, header) in section.field(&check::HEADERS).members(report) {
        // The characters that a header's name may have (RFC 9110, 5.6.2).
        let is_token = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
        if name.is_empty() || !name.bytes().all(is_token) {
            let text = "a header's name has letters, digits and hyphens, as in \"X-Token\"";
            report.problem(at, &spot.path, text);
        } else if RESERVED.contains(&&*name.to_ascii_lowercase()) {
            let text = "cannot be set; for the site's name, use \"host\" or the https URL";
            report.problem(at, &header.path, text);
        } else if let Some(value) = header.value.text()
            && !value.contains(char::is_control)
        {
            lines += &format!("{name}: {value}\r\n");
            names += &format!("{name} ");
        } else {
            report.at(&header, "must be a string without a line break or a tab");
        }
    }
    if lines.len() > HEADERS_MAX {
        report.at(spot, format!("may have {HEADERS_MAX} bytes in all"));
    }
    report.show_as("// headers", names + "(values not shown)");
    lines.into()
}
