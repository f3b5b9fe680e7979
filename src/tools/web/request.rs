//! The requests of the tests.

use core::time::Duration;

use super::facts::plan::{Site, answer_of};
use crate::check::attempt::{HttpTarget, Tls};
use crate::tools::host::page::Page;

pub const TIMEOUT: Duration = Duration::from_secs(5);

/// To this server's web server. The checks judge its certificate, and it judges the peer's.
pub fn request(site: &Site, name: &str, path: &str, headers: &str) -> HttpTarget {
    let mut request = HttpTarget {
        is_published: true,
        is_redirected: true,
        tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()),
        ..HttpTarget::new((site.addr, 443).into(), name, path)
    };
    request.extras.headers = headers.into();
    request
}

/// `number` is that of a peer, or 0 for whichever server would serve the request.
pub fn test_path(number: usize) -> String {
    format!("/.picored-web/test/{number}")
}

/// A site without TLS has the line at port 80.
pub fn fetch_at_any_port(secure: &HttpTarget) -> Result<Page, String> {
    let plain = HttpTarget { addr: (secure.addr.ip(), 80).into(), tls: None, ..secure.clone() };
    Page::fetch(secure, TIMEOUT).or_else(|why| Page::fetch(&plain, TIMEOUT).map_err(|_| why))
}

/// Whether this server has answered a test. A web server that cannot send a text answers with a header.
pub fn is_from(page: &Page, node: &str) -> bool {
    let answer = page.header("picored-answer").map_or(page.body.trim_ascii(), str::as_bytes);
    page.status == 200 && answer == answer_of(node).as_bytes()
}
