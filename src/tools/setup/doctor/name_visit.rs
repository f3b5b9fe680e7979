//! Visits one DNS name of a site at one server, as a browser would, for `doctor`'s test of the names.
//!
//! The `request` is that of the app's health check. It gives the server's address, the port and the TLS settings.

use crate::check::attempt::{Body, HttpTarget, Outcome, Target};
use crate::check::names;
use crate::driver::blocking;

/// Why a visit to a DNS name has failed, with the text of the error.
pub enum NameFault {
    /// The TLS handshake has failed, as with a certificate that lacks the name.
    Certificate(String),
    /// The server has answered, but not with a good home page.
    Page(String),
    NoAnswer(String),
}

/// Tries the TLS handshake and the home page of `name`, at the address of `request`.
pub fn visit(request: &HttpTarget, name: &str) -> Result<(), NameFault> {
    if request.tls.is_some() {
        match blocking::attempt(&names::handshake(request, name), names::TIMEOUT) {
            outcome if outcome.passed() => {}
            Outcome::Fail(why) => return Err(NameFault::Certificate(why.into())),
            outcome => return Err(NameFault::NoAnswer(outcome.text().into())),
        }
    }
    // A wildcard such as `*.example.com` has no home page to request.
    if name.starts_with('*') {
        return Ok(());
    }

    match blocking::attempt(&home_page(request, name), names::TIMEOUT) {
        outcome if outcome.passed() => Ok(()),
        Outcome::Wrong(why)
        | Outcome::Mismatch(why, _)
        | Outcome::ServerError(why)
        | Outcome::NoStatus(why) => Err(NameFault::Page(why.into())),
        outcome => Err(NameFault::NoAnswer(outcome.text().into())),
    }
}

/// The request that a visitor would send for the home page, without the check's secrets. A redirect, a request to log
/// in and a rate limit count as success.
fn home_page(request: &HttpTarget, name: &str) -> Target {
    let port = request.host.find(':').map_or("", |at| &request.host[at..]);
    let mut page = HttpTarget {
        host: format!("{name}{port}").into(),
        path: "/".into(),
        status: (200..400).chain([401, 429]).collect(),
        body: Body::Any,
        ..request.clone()
    };
    page.extras.headers = "".into();
    if let Some(tls) = &mut page.tls {
        tls.credentials = None;
    }
    Target::Http(page.into())
}
