//! Says why a server's certificate is refused, and what the operator can do about it.
//!
//! Each text follows `certificate: ` in the outcome of a check, so "it" is the server's certificate. Some texts advise
//! `checks/https`. That is a check script that comes with picored, for the servers that the built-in TLS cannot check.

use core::time::Duration;

use super::certificate::Certificate;
use crate::text::{rfc3339, shortened};
use rustls::pki_types::ServerName;
use rustls::{CertificateError, Error, OtherError};

/// The length in bytes at which a name in a message is cut, so that the advice still fits.
const NAME_MAX: usize = 50;

/// Checks that the certificate is valid at the Unix time `now`. The error is a sentence without its subject, such as
/// `expired on …; renew it`.
pub fn check_dates(certificate: &Certificate<'_>, now: u64) -> Result<(), String> {
    let &Certificate { not_before, not_after, .. } = certificate;
    if now > not_after {
        return Err(format!("expired on {}; renew it", date(not_after)));
    }
    if now < not_before {
        return Err(format!("is not valid before {}; check this machine's clock", date(not_before)));
    }
    Ok(())
}

/// Says that no trusted root has issued the `last` certificate of a chain. `is_system` is true if the roots are the
/// system's, and false if they come from the setting `ca_file`.
pub(super) fn unknown_issuer(last: &Certificate<'_>, is_system: bool) -> String {
    let name = last.issuer_name();
    let issuer = shortened(&name, NAME_MAX);
    if !is_system {
        format!("its issuer \"{issuer}\" is not in \"ca_file\"; or must the server send the whole chain?")
    } else if name.to_ascii_lowercase().starts_with("cloudflare origin") {
        "only Cloudflare trusts an origin certificate; name it, or Cloudflare's origin CA, in \"ca_file\""
            .into()
    } else {
        format!(
            "its issuer \"{issuer}\" is unknown; the server must send the whole chain (fullchain.pem), and a CA of \
             your own needs \"ca_file\""
        )
    }
}

/// Says why rustls refuses a certificate or its chain.
pub(super) fn flaw(error: &Error) -> String {
    use CertificateError::*;
    const OTHER: &str =
        "its chain is not valid; `openssl verify` tells why. If that accepts it, use checks/https";
    let Error::InvalidCertificate(error) = error else { return OTHER.into() };
    let text = match error {
        ExpiredContext { not_after, .. } => {
            &format!("an intermediate expired on {}; renew the chain", date(not_after.as_secs()))
        }
        NotValidYetContext { .. } => "an intermediate is not valid yet; check this machine's clock",
        BadSignature => {
            "its chain is not valid: it is signed by another CA of the same name, or with RSA below 2048 bits; \
             check the server's chain and \"ca_file\""
        }
        UnsupportedSignatureAlgorithmContext { .. }
        | UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its chain has an unsupported signature, such as P-521, SHA-1 or ECDSA with SHA-512; name the \
             certificate itself in \"ca_file\", or use checks/https"
        }
        InvalidPurposeContext { .. } => "it is not for servers; issue it with extendedKeyUsage=serverAuth",
        // rustls does not export the type of these errors, so they are recognised by their text.
        Other(OtherError(inner)) => match &*inner.to_string() {
            "UnsupportedCertVersion" => {
                "it or an intermediate is X.509 version 1; issue it with subjectAltName, or use checks/https"
            }
            "CaUsedAsEndEntity" => {
                "it is a CA's certificate; issue one with CA:FALSE, or name it in \"ca_file\""
            }
            _ => OTHER,
        },
        _ => OTHER,
    };
    text.into()
}

/// Says for which names the certificate is, when it is not for `name`.
pub fn wrong_name(error: &Error, name: &ServerName<'_>) -> String {
    let name = name.to_str();
    let Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) = error else {
        return format!("it is not for {name}");
    };
    let names: Vec<_> = presented.iter().filter_map(|entry| server_name_in(entry)).collect();
    if names.is_empty() {
        return format!("it has no name as subjectAltName; issue it with one for {name}");
    }
    format!("it is for {}, not for {name}", shortened(&names.join(", "), NAME_MAX))
}

/// Reads `DnsName("example.com")` or `IpAddress(192.0.2.1)`, as rustls writes them. Other kinds do not name a server.
fn server_name_in(entry: &str) -> Option<&str> {
    let rest = entry.strip_prefix("DnsName").or(entry.strip_prefix("IpAddress"))?;
    Some(rest.trim_matches(['(', '"', ')']))
}

/// Formats a Unix time as in `2026-11-23 at 02:41 UTC`.
fn date(unix: u64) -> String {
    let text = rfc3339(Duration::from_secs(unix));
    format!("{} at {} UTC", &text[..10], &text[11..16])
}
