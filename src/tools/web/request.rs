//! The requests with which the hand-over is tested.
//!
//! picored's line answers the paths below `/.picored-web/test/` itself, with a text that names the server. So the answer
//! shows which server a request has reached. A *peer* is a server that visitors can be handed over to.

use core::time::Duration;

use super::facts::plan::{SharedSite, answer_of};
use crate::check::attempt::{HttpTarget, Tls};
use crate::tools::host::page::Page;

/// The time limit for one test request.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The test path that names no peer. It is answered by the server that would serve any other page for the same client.
pub const TEST_PATH: &str = "/.picored-web/test/0";

/// An HTTPS request to this server's own web server, for the host `name`. `headers` has further header lines, each
/// ending in CRLF.
///
/// It accepts any certificate, because the health checks verify this server's, and the web server verifies the peer's.
pub fn request(site: &SharedSite, name: &str, path: &str, headers: &str) -> HttpTarget {
    let mut request = HttpTarget {
        // Behind NAT, this sends the request to localhost instead of the public address.
        is_published: true,
        // This keeps a redirect from being followed.
        is_redirected: true,
        tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()),
        ..HttpTarget::new((site.addr, 443).into(), name, path)
    };
    request.extras.headers = headers.into();
    request
}

/// The path of the test that the web server hands over to the peer with this number.
pub fn peer_test_path(number: usize) -> String {
    format!("/.picored-web/test/{number}")
}

/// Sends the HTTPS request. If that fails, it tries plain HTTP at port 80, because a site without TLS has picored's
/// line there. If both fail, it returns the first error.
pub fn fetch_at_any_port(secure: &HttpTarget) -> Result<Page, String> {
    let plain = HttpTarget { addr: (secure.addr.ip(), 80).into(), tls: None, ..secure.clone() };
    Page::fetch(secure, TIMEOUT).or_else(|why| Page::fetch(&plain, TIMEOUT).map_err(|_| why))
}

/// Whether the page is this node's answer to a test. A web server that cannot send a fixed body answers with a header.
pub fn is_from(page: &Page, node: &str) -> bool {
    let answer = page.header("picored-answer").map_or(page.body.trim_ascii(), str::as_bytes);
    page.status == 200 && answer == answer_of(node).as_bytes()
}
