//! Adds to the outcome of an HTTPS request what the operator should know: where a redirect leads, when the certificate
//! expires, and that the server wants a client certificate.
//!
//! A request checks the local app, or is a *probe* of another server. The texts of failed probes are compared between
//! servers, so no advice is added to those.

use super::certificate::Certificate;
use super::client_cert::ClientCert;
use crate::check::attempt::{Expiry, HttpTarget, Outcome, Remarks, Tls};
use crate::text::passwords::hidden;
use ring::digest;
use rustls::ClientConnection;
use rustls::pki_types::UnixTime;

/// Adds what the operator should know about certificates: when the server's expires, or that the server has asked for a
/// client certificate and none is configured.
pub(super) fn with_certificate_advice(
    outcome: Outcome,
    tls: &Tls,
    session: &ClientConnection,
    client_cert: &ClientCert,
) -> Outcome {
    let text = outcome.text();
    let lacks_client_cert = client_cert.is_missed() && !tls.is_probe;
    match &outcome {
        // The check has passed, or only the body was not as expected. With the setting `any_certificate`, the expiry
        // does not matter.
        Outcome::Pass(_) | Outcome::PassWith(..) | Outcome::Mismatch(..) if !tls.any_certificate => {
            with_expiry(outcome, session)
        }
        // The request has failed, and the missing client certificate may be why.
        Outcome::Fail(_) | Outcome::Wrong(_) | Outcome::NoStatus(_) if lacks_client_cert => {
            let kind = if matches!(outcome, Outcome::Wrong(_)) { Outcome::Wrong } else { Outcome::Fail };
            kind(format!("{text}; the server asks for a client certificate: set \"client_cert\"").into())
        }
        _ => outcome,
    }
}

/// Adds the expiry and the hash of the server's certificate to the outcome's `Remarks`, the facts that a check reports
/// beside its text. If the check has passed, the text mentions the expiry too.
fn with_expiry(outcome: Outcome, session: &ClientConnection) -> Outcome {
    let Some([der, ..]) = session.peer_certificates() else { return outcome };
    let Some(certificate) = Certificate::parse(der) else { return outcome };
    let (text, now) = (outcome.text(), UnixTime::now().as_secs());
    let end = Expiry::new(certificate.not_before, certificate.not_after, now);

    let hash = digest::digest(&digest::SHA256, der);
    let certificate_hash = hash.as_ref().first_chunk().copied().map_or(0, u32::from_be_bytes);
    let remarks = Remarks { certificate: Some(end), certificate_hash, ..outcome.remarks() };
    if !outcome.passed() {
        return outcome.with_remarks(remarks);
    }

    let expiry = match end.at.saturating_sub(now) / 3_600 {
        hours @ ..48 => format!("the certificate expires in {hours} hours"),
        hours => format!("the certificate expires in {} days", hours / 24),
    };
    let text = match end.is_near {
        true => format!("WARNING: {expiry}; check its renewal. {text}"),
        false => format!("{text}, {expiry}"),
    };
    Outcome::PassWith(text.into(), remarks)
}

/// Adds the target of a redirect to the text of a failure.
pub(super) fn with_location(outcome: Outcome, target: &HttpTarget, location: Option<&str>) -> Outcome {
    let is_probe = target.tls.as_ref().is_some_and(|tls| tls.is_probe);
    if is_probe {
        return outcome;
    }
    match (outcome, location) {
        // The redirect's target is not shown if the check sends headers. They may hold a secret, and a login page may
        // repeat it in its address.
        (Outcome::Wrong(text), Some(_)) if !target.extras.headers.is_empty() => {
            Outcome::Wrong(format!("{text}, a redirect; check the URL and \"headers\"").into())
        }
        (Outcome::Wrong(text), Some(to)) => Outcome::Wrong(
            format!("{text}, a redirect to {}; check a page that does not redirect", hidden(to)).into(),
        ),
        (outcome, _) => outcome,
    }
}
