//! The messages between the daemon and the child that makes an HTTPS request for it.
//!
//! The daemon writes a `request` to the child's standard input, and reads a `reply` from its output. During an upgrade
//! the two programs have different versions. So a message may gain new fields, but the existing ones must not change.

pub mod reply;
mod request;

pub use reply::{outcome, reply};
pub use request::{parse_request, request};

/// The name under which picored makes such a request.
pub const PROGRAM: &str = "picored-https";

/// The paths at which Linux distributions keep their bundle of trusted CA certificates. The first is that of Debian,
/// Alpine and Arch, the next two are Fedora's and RHEL's, and the fourth is openSUSE's.
pub const BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The certificate chains that earlier children have verified, newest first. Verifying is half of a check's cost. So
/// the daemon passes this list to each new child, which need not verify these chains again.
///
/// Each entry has a hash of the chain, followed by the period in which the chain's root certificates are valid. The
/// hash also covers the trust store's file, and whether each certificate is in date. If either changes, the hash no
/// longer matches, and the chain is verified again.
#[derive(Debug, Default, PartialEq)]
pub struct Trusted(pub Vec<Box<str>>);

impl Trusted {
    /// Remembers the entry in a child's reply, if the child has verified a new chain. The oldest entry makes room.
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
