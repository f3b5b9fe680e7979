//! The requests of the tests.

use core::time::Duration;

use super::plan::Site;
use crate::check::attempt::{HttpTarget, Tls};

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
