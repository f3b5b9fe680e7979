//! Carries the outcome of a refused certificate through rustls.
//!
//! rustls calls our verifier, and can return only its own type of error. So the verifier wraps the check's outcome in
//! one, and the code that gets the error from the handshake unwraps it.

use core::fmt;
use std::sync::Arc;

use crate::check::attempt::Outcome;
use rustls::{CertificateError, Error, OtherError};

#[derive(Debug)]
struct RefusedCertificate(Outcome);

impl fmt::Display for RefusedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.text())
    }
}

impl core::error::Error for RefusedCertificate {}

/// Wraps the outcome for a refused certificate in an error of rustls.
pub fn refusal_error(outcome: Outcome) -> Error {
    CertificateError::Other(OtherError(Arc::new(RefusedCertificate(outcome)))).into()
}

/// The outcome, if this error means that the certificate was refused.
pub fn refusal(error: &Error) -> Option<Outcome> {
    let Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) = error else { return None };
    inner.downcast_ref::<RefusedCertificate>().map(|refusal| refusal.0.clone())
}
