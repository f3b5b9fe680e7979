//! Compares a page that was handed over with the same page straight from the peer.
//!
//! The *peer* is the other server, which answers both requests. The `direct` pages were requested from it, and the `handed`
//! ones through this server's web server. Only the status and the headers are compared, to find what the hand-over loses or
//! doubles.

use std::collections::BTreeSet;

use crate::text::visible;
use crate::tools::host::page::Page;

/// The headers that any proxy may change.
const TRANSPORT: [&str; 10] = [
    "accept-ranges",
    "alt-svc",
    "connection",
    "content-length",
    "keep-alive",
    "server",
    "transfer-encoding",
    "upgrade",
    "vary",
    "via",
];
/// The headers whose values differ from one response to the next. Only their presence is compared.
const CHANGING: [&str; 6] = ["age", "date", "etag", "expires", "last-modified", "set-cookie"];
/// The prefixes of the headers that browsers reject if they come twice.
const SINGLE: [&str; 2] = ["access-control-allow-", "cross-origin-"];

/// Describes how the `handed` pages differ from the `direct` ones, in words that follow "the home page". Only a
/// difference that all `handed` pages have counts. A header whose value varies among the `direct` pages, such as a
/// nonce, is not compared.
pub fn difference(direct: &[Page], handed: &[Page]) -> Option<String> {
    let (first, status) = (direct.first()?, handed.first()?.status);
    // If the status varies within either list, the application is unsteady, and nothing can be concluded.
    if handed.iter().any(|page| page.status != status)
        || direct.iter().any(|page| page.status != first.status)
    {
        return None;
    }
    if status != first.status {
        return Some(format!("has the status {status} instead of {}", first.status));
    }

    let names = BTreeSet::from_iter(first.headers.iter().map(|(name, _)| name.as_str()));
    let mut faults = Vec::new();
    for name in names.into_iter().filter(|name| !TRANSPORT.contains(name)) {
        if let Some(fault) = fault(name, direct, handed) {
            faults.push(format!("{fault} {}", visible(name)));
        }
    }
    if faults.is_empty() { None } else { Some(faults.join(", and ")) }
}

/// The words for what the hand-over does to this header, if anything. The header's name follows them.
fn fault(name: &str, direct: &[Page], handed: &[Page]) -> Option<&'static str> {
    let expected = values(&direct[0], name);
    let is_always_sent = direct.iter().all(|page| page.header(name).is_some());
    let is_steady = !CHANGING.contains(&name) && direct.iter().all(|page| values(page, name) == expected);

    if is_always_sent && handed.iter().all(|page| page.header(name).is_none()) {
        Some("lacks")
    } else if is_steady && handed.iter().all(|page| values(page, name) != expected) {
        Some("has another or a second")
    } else {
        None
    }
}

/// The sorted values of a header. Duplicates are dropped, unless browsers reject them.
fn values<'a>(page: &'a Page, name: &str) -> Vec<&'a str> {
    let fields = page.headers.iter().filter(|(known, _)| known == name);
    let mut values = Vec::from_iter(fields.flat_map(|(_, value)| value.split(',')).map(str::trim));

    values.sort_unstable();
    if !SINGLE.iter().any(|start| name.starts_with(start)) {
        values.dedup();
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_steady_difference_counts() {
        let page = |text: &str| {
            Page::parse(format!("HTTP/1.1 {}\r\n\r\n", text.replace('|', "\r\n")).as_bytes()).unwrap()
        };
        let cors = "200 OK|Access-Control-Allow-Origin: *";

        for (direct, handed, expected) in [
            (["200 OK|Date: a|Server: a"; 2], "200 OK|Date: b", None),
            (["200 OK|Nonce: a", "200 OK|Nonce: b"], "200 OK|Nonce: c", None),
            (["200 OK|Nonce: a", "200 OK|Nonce: b"], "200 OK", Some("lacks nonce")),
            (["200 OK|Set-Cookie: a", "200 OK"], "200 OK", None),
            (["200 OK|A: a"; 2], "200 OK|A: a|A: a", None),
            (["200 OK|A: a"; 2], "200 OK|A: b", Some("has another or a second a")),
            ([cors; 2], &format!("{cors}, *"), Some("has another or a second access-control-allow-origin")),
            (["200 OK"; 2], "403 No", Some("has the status 403 instead of 200")),
            (["200 OK", "302 No"], "302 No", None),
        ] {
            assert_eq!(difference(&direct.map(page), &[page(handed)]).as_deref(), expected, "{handed}");
        }
    }
}
