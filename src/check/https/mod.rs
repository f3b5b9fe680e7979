//! The messages between the daemon and the child that makes an HTTPS request for it.
//!
//! The daemon writes a `request` to the child's standard input, and reads a `reply` from its output. During an upgrade
//! the two programs have different versions, so names and words may be added but not changed.

mod reply;
mod request;

pub use reply::{outcome, reply};
pub use request::{parse_request, request};

/// The name under which picored makes such a request.
pub const PROGRAM: &str = "picored-https";

/// The system's trust store on Debian, Alpine and Arch; on Fedora and RHEL; on openSUSE; and elsewhere.
pub const BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The hashes of the certificate chains that were verified before, newest first. Verifying is half of a check's cost, so
/// the daemon passes them to each new child, which need not verify such a chain again.
///
/// A hash also covers the trust store's file and whether each certificate is in date, so it stops matching when either
/// changes. Each entry ends with the period in which the chain's roots are valid.
#[derive(Debug, Default, PartialEq)]
pub struct Trusted(pub Vec<Box<str>>);

impl Trusted {
    /// Remembers the hash in a child's reply, if there is one.
    pub fn note(&mut self, output: &[u8]) {
        let text = String::from_utf8_lossy(output);
        if let Some(hash) = text.lines().find_map(|line| line.strip_prefix("trusted ")) {
            self.0.truncate(TRUSTED_MAX - 1);
            self.0.insert(0, hash.into());
        }
    }
}

/// The most hashes that are remembered. With more sites than this, some are verified at every check.
const TRUSTED_MAX: usize = 32;

#[cfg(test)]
mod tests;
